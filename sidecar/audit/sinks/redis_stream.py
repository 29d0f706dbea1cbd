"""Sink of kind redis: adds the records of each log to a stream of its own.

The stream is `eg:{domain}:audit:<log>`, and its entries have the fields `seq` and `line`.

Each batch is one transaction, so a server that refuses one record adds none. If the response to a
batch is lost, the batch is sent again, although the server may have added it already. Readers
therefore skip entries whose `seq` is not higher than the last one they read.

With `maxLen`, the stream is trimmed to about that length, whether its entries were read or not.

Source: Redis XADD; MULTI.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from redis.asyncio import Connection, ConnectionPool, Redis
from redis.asyncio.retry import Retry
from redis.backoff import NoBackoff
from redis.exceptions import (
    AskError,
    BusyLoadingError,
    ClusterDownError,
    MovedError,
    NoPermissionError,
    RedisError,
    ResponseError,
)
from redis.exceptions import AuthenticationError as NoEntryError
from redis.exceptions import ConnectionError as LostError

from sidecar.audit.sinks.exporter import RefusedError, SinkError, credential_failure
from sidecar.audit.sinks.feed import Entry
from sidecar.core.peers import redis_keys
from sidecar.runtime.config import sections, units
from sidecar.runtime.host import credentials

_SHOWN = 120  # characters of a server's error message


class _Connection(Connection):
    """A redis-py connection that reads the credentials each time it connects.

    Args:
        login: Returns the current credentials.
        user: ACL user, or None.
        settings: Settings of redis-py.
    """

    def __init__(self, login: credentials.Login, user: str | None, **settings: object) -> None:
        super().__init__(**settings)  # type: ignore[arg-type]
        self._login = login
        self._access = credentials.Access(secret=None, tls=None)
        self.username = user

    async def on_connect_check_health(self, check_health: bool = True) -> None:  # noqa: FBT001, FBT002
        """Log in with the password as it is written, or else without the spaces around it."""
        try:
            await super().on_connect_check_health(check_health)
        except NoEntryError:
            trimmed = self._access.trimmed()
            if trimmed is None:
                raise
            await self.disconnect()
            self.password = trimmed.secret
            await super()._connect()  # type: ignore[no-untyped-call]
            await super().on_connect_check_health(check_health)

    async def _connect(self) -> None:
        self._access = await self._login.current()
        self.password = self._access.secret
        await super()._connect()  # type: ignore[no-untyped-call]

    def _connection_arguments(self) -> Mapping[str, Any]:
        # redis-py would create a TLS context for each connection, and trust the system's
        # certificates too.
        return {**super()._connection_arguments(), "ssl": self._access.tls}


class RedisStream:
    """Adds records to Redis streams."""

    def __init__(self, settings: sections.Sink, domain: str) -> None:
        assert settings.url is not None, "the configuration requires a URL for this kind"
        url = units.peer_url(settings.url)
        self._domain = domain
        self._max_len = settings.max_len or None
        # Only the shipper sets a timeout. A second one here would make it unclear which of them
        # expired.
        self._pool = ConnectionPool(
            _Connection,
            login=credentials.Login(settings),
            user=settings.username,
            host=url.host,
            port=url.port,
            db=url.db,
            socket_timeout=None,
            socket_connect_timeout=None,
            retry=Retry(NoBackoff(), 0),
            protocol=2,
            driver_info=None,
        )
        self._tls = url.tls
        self._client = Redis.from_pool(self._pool)

    async def send(self, log: str, entries: Sequence[Entry]) -> int:
        """Add all records or none; see `Exporter.send`."""
        key = redis_keys.audit_key(self._domain, log)
        try:
            async with self._client.pipeline(transaction=True) as pipeline:
                for entry in entries:
                    queued = pipeline.xadd(
                        key, {"seq": entry.seq, "line": entry.line}, maxlen=self._max_len
                    )
                    assert queued is pipeline, "nothing is sent before `execute`"
                await pipeline.execute()
        except (NoPermissionError, NoEntryError) as error:
            await self._pool.disconnect()  # new connections read the password again
            raise RefusedError(f"has no permission: {_answer(error)}") from None
        except BusyLoadingError:  # redis-py counts it as a lost connection
            raise SinkError("is still loading its data") from None
        except LostError as error:
            why = (
                credential_failure(error, tls=self._tls)
                or "cannot be reached, or closed the connection"
            )
            raise SinkError(why) from None
        except (AskError, ClusterDownError, MovedError):
            raise RefusedError("is part of a cluster; use a single server") from None
        except ResponseError as error:
            raise SinkError(f"answered: {_answer(error)}") from None
        except RedisError as error:
            raise SinkError(type(error).__name__) from None
        return 0

    async def close(self) -> None:
        """Close the connections."""
        await self._client.aclose()


def _answer(error: RedisError) -> str:
    """Return the message of the server. redis-py puts the command, and so the record, before it."""
    return str(error).rpartition(" of pipeline caused error: ")[2][:_SHOWN]
