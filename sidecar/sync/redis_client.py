"""A client for one Redis peer: one connection, one batch of commands at a time.

* Each batch ends with ECHO and a tag that was never used before. The replies count only if the last
  one is this tag, so the late reply to an earlier batch can't be mistaken for a new one.
* A cancellation, an error or an unexpected reply closes the connection. The next batch connects
  anew. Only `run`, and writes before a read, return an error reply as a value.
* After a timeout, the connection is reused only if the late replies arrive completely. They are
  dropped (`redis_connector.py`).
* A batch waits for a new connection within its own timeout. The attempt to connect has longer
  timeouts, and continues after the batch has failed (`redis_connector.py`).
* The size of replies is limited before they are buffered (`resp.py`).
* Values are returned as bytes. This module neither parses nor trusts them.
"""

import asyncio
import re
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from typing import TypeAlias, TypeVar

from sidecar.config.sections import PeerAddress
from sidecar.core.follower.events import PeerReplied, ReadPeer, WriteCommand
from sidecar.core.peers import redis_keys
from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.core.peers.replies import BatchReply, Refusal
from sidecar.sync.peer_diagnosis import describe_error
from sidecar.sync.redis_connection import Connection
from sidecar.sync.redis_connector import Connector
from sidecar.sync.reply_timeout import answered_within
from sidecar.sync.resolver import Resolver
from sidecar.sync.resp import Reply, Scalar

__all__ = ["Peer", "PeerError", "PeerFault"]

T = TypeVar("T")
CommandLine: TypeAlias = WriteCommand
_WrittenAndRead: TypeAlias = tuple[dict[str, tuple[bytes, ...]], tuple[PeerFault | None, ...]]

REPLY_BYTES = 4096  # maximum size of replies to writes, and of one hint
TIME_MAX_BYTES = 256


def _no_jitter() -> float:
    return 0.0


class Peer:
    """A Redis or Valkey server. It is not trusted.

    Args:
        address: The address and the credentials.
        timeout_ms: Timeout of a batch, including the time to connect.
        jitter: Returns random numbers from 0 to 1. They spread the connections of many clients to a
            peer that has restarted.
        resolver: Looks up the host name; by default with the resolver of the system.
    """

    def __init__(
        self,
        address: PeerAddress,
        timeout_ms: int,
        jitter: Callable[[], float] = _no_jitter,
        resolver: Resolver | None = None,
    ) -> None:
        self.address = address
        self._timeout_ms = timeout_ms
        self._connector = Connector(address, timeout_ms, jitter, resolver)
        self._connection: Connection | None = None
        self._subscription: Connection | None = None
        self._busy = False
        self._connections = 0

    @property
    def id(self) -> str:
        """The short name of the peer in metrics, logs and votes."""
        return self.address.id

    @property
    def connected(self) -> bool:
        """Whether a connection is open for the next batch."""
        return self._connection is not None

    async def read(
        self, strings: tuple[str, ...], hashes: tuple[str, ...], max_bytes: int, tag: bytes
    ) -> dict[str, tuple[bytes, ...]]:
        """Read keys in one round trip.

        Args:
            strings: Keys that hold at most one value.
            hashes: Keys that hold any number of values.
            max_bytes: Maximum size of all values together.
            tag: Bytes that were never used in a batch for this peer.

        Returns:
            The values by key, for each requested key. They are not verified.

        Raises:
            PeerError: The batch failed, and the connection was closed.
        """
        commands: list[CommandLine] = [("GET", key) for key in strings]
        commands += [("HVALS", key) for key in hashes]
        return await self._batch(
            commands, max_bytes, tag, lambda replies: _values_by_key(strings, hashes, replies)
        )

    async def execute(
        self, command: ReadPeer, tag: bytes
    ) -> tuple[dict[str, tuple[bytes, ...]], bool]:
        """Write and then read, in one round trip.

        Args:
            command: The keys to write and to read.
            tag: Bytes that were never used in a batch for this peer.

        Returns:
            The values by key, for each requested key; and whether the peer accepted all writes.
            The values are valid even if a write was denied.

        Raises:
            PeerError: The batch failed, and the connection was closed.
        """
        values, faults = await self.write_and_read(command, tag)
        return values, not any(faults)

    async def write_and_read(self, command: ReadPeer, tag: bytes) -> _WrittenAndRead:
        """Like `execute`, but return for each write why it was refused, or None if it was accepted.

        The fault is DENIED if the account lacks the permission.
        """
        return await self._write_and_read(command, tag, {})

    async def exchange(self, command: ReadPeer, tag: bytes) -> PeerReplied:
        """Like `execute`, but return the event for the follower."""
        lengths: dict[str, int] = {}
        values, faults = await self._write_and_read(command, tag, lengths)
        return PeerReplied(
            command.peer, command.round, values, not any(faults), PeerFault.DENIED in faults,
            lengths, self._connections,
        )  # fmt: skip

    async def _write_and_read(
        self, command: ReadPeer, tag: bytes, lengths: dict[str, int]
    ) -> _WrittenAndRead:
        reads: list[CommandLine] = [("GET", key) for key in command.strings]
        reads += [("HGET", key, field) for key, field in command.fields]
        reads += [("HVALS", key) for key in command.hashes]
        single = (
            *command.before_writes,
            *command.strings,
            *(redis_keys.field_name(key, field) for key, field in command.fields),
        )

        async def talk(connection: Connection) -> _WrittenAndRead:
            first: list[CommandLine] = [("GET", key) for key in command.before_writes]
            counts: list[CommandLine] = [("HLEN", key) for key in command.lengths]
            await connection.send([*first, *command.writes, *counts, *reads, ("ECHO", tag)])
            connection.limit(command.max_bytes + len(tag))
            replies = [await connection.reply() for _ in first]
            faults = tuple([await _write_fault(connection) for _ in command.writes])
            for key in command.lengths:
                if isinstance(length := await connection.any_reply(0), int):
                    lengths[key] = length
            replies += [await connection.reply() for _ in reads]
            await _expect_tag(connection, tag)
            return _values_by_key(single, command.hashes, replies), faults

        return await self._talk(talk, tag)

    async def run(
        self,
        commands: Sequence[CommandLine],
        max_bytes: int,
        tag: bytes,
        value_max_bytes: int | None = None,
    ) -> list[BatchReply]:
        """Run any commands in one round trip, in this order.

        Args:
            commands: The name and the arguments of each command.
            max_bytes: Maximum size of all values together; each element of an array adds 16 bytes.
            tag: Bytes that were never used in a batch for this peer.
            value_max_bytes: Maximum size of one value; by default `max_bytes`.

        Returns:
            One reply for each command. An error is a `Refusal`, and what exceeds the limits is
            `TooLong` or `LeftOut`. None of them closes the connection.

        Raises:
            PeerError: The batch failed, and the connection was closed. Some commands may have run.
        """
        each_bytes = max_bytes if value_max_bytes is None else value_max_bytes

        async def talk(connection: Connection) -> list[BatchReply]:
            await connection.send([*commands, ("ECHO", tag)])
            connection.limit(max_bytes)
            replies = [await connection.any_reply(each_bytes) for _ in commands]
            connection.limit(len(tag))
            await _expect_tag(connection, tag)
            return replies

        return await self._talk(talk, tag)

    async def write(self, commands: Sequence[CommandLine], tag: bytes) -> None:
        """Run SET, PSETEX, HSET and PUBLISH commands in one round trip, in this order.

        Args:
            commands: The name and the arguments of each command.
            tag: Bytes that were never used in a batch for this peer.

        Raises:
            PeerError: The batch failed, and the connection was closed. Some commands may have run.
        """
        await self._batch(
            commands, REPLY_BYTES, tag, lambda replies: _check_written(commands, replies)
        )

    async def read_time_ms(self, tag: bytes) -> int:
        """Return the wall clock of the peer, in milliseconds since 1970.

        Raises:
            PeerError: The batch failed, and the connection was closed.
        """
        return await self._batch([("TIME",)], TIME_MAX_BYTES, tag, _as_time_ms)

    async def hints(self, channel: str) -> AsyncGenerator[None, None]:
        """Yield at each message on a channel. The content of the messages is ignored.

        This uses a connection of its own. It ends only with PeerError; then the caller can
        subscribe again.
        """
        if self._connector.is_failing:
            raise PeerError(
                PeerFault.CLOSED, "no subscription while the peer does not answer batches"
            )
        connection = self._subscription = await self._connector.open()
        try:
            async with asyncio.timeout(self._timeout_ms / 1000):
                await connection.send([("SUBSCRIBE", channel)])
                connection.limit(REPLY_BYTES)
                _expect_push(await connection.reply(), b"subscribe")
            while True:
                connection.limit(REPLY_BYTES)
                _expect_push(await connection.reply(), b"message")
                yield
        except TimeoutError:
            raise PeerError(
                PeerFault.TIMEOUT, f"no subscription in {self._timeout_ms} ms"
            ) from None
        except OSError as error:
            raise PeerError(PeerFault.CLOSED, describe_error(error)) from None
        finally:
            self._subscription = None
            connection.abort()

    def close(self) -> None:
        """Close the connection. The next batch opens a new one."""
        self._connector.close()
        self._close_connection()

    async def _batch(
        self,
        commands: Sequence[CommandLine],
        max_bytes: int,
        tag: bytes,
        accept: Callable[[list[Reply]], T],
    ) -> T:
        async def talk(connection: Connection) -> T:
            await connection.send([*commands, ("ECHO", tag)])
            connection.limit(max_bytes + len(tag))
            replies = [await connection.reply() for _ in commands]
            await _expect_tag(connection, tag)
            return accept(replies)

        return await self._talk(talk, tag)

    async def _talk(self, talk: Callable[[Connection], Awaitable[T]], tag: bytes) -> T:
        assert not self._busy, "one batch at a time: replies are matched to requests by order"
        self._busy = True
        try:
            async with answered_within(self._timeout_ms / 1000):
                result = await talk(await self._get_connection())
        except TimeoutError:
            raise self._on_timeout(tag) from None
        except (PeerError, OSError) as error:
            raise self._on_failure(error) from None
        except BaseException:  # after a cancellation, the next batch would read this one's replies
            self.close()
            raise
        finally:
            self._busy = False
        self._connector.on_success()
        return result

    async def _get_connection(self) -> Connection:
        if self._connection is not None and self._connector.has_moved(self._connection):
            self._close_connection()
            if self._subscription is not None:
                self._subscription.abort()  # the caller of `hints` then subscribes again
        if self._connection is None:
            self._connection = await self._connector.connect()
            self._connections += 1
        return self._connection

    def _on_timeout(self, tag: bytes) -> PeerError:
        connection, self._connection = self._connection, None
        if connection is not None:
            self._connector.recover(connection, tag)
        return self._connector.timeout_error()  # a running attempt to connect continues

    def _on_failure(self, error: PeerError | OSError) -> PeerError:
        connection = self._connection
        if connection is None:
            assert isinstance(error, PeerError), "the connector raises no other"
            return error
        explained = connection.explain(error)
        self._close_connection()
        self._connector.on_failure(explained)
        return explained

    def _close_connection(self) -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.abort()


async def _expect_tag(connection: Connection, tag: bytes) -> None:
    if await connection.reply() != tag:
        raise PeerError(PeerFault.PROTOCOL, "the reply belongs to another request")


async def _write_fault(connection: Connection) -> PeerFault | None:
    reply = await connection.any_reply(0)
    if isinstance(reply, Refusal):
        return reply.fault
    return PeerFault.REFUSED if reply is None else None


def _values_by_key(
    strings: tuple[str, ...], hashes: tuple[str, ...], replies: list[Reply]
) -> dict[str, tuple[bytes, ...]]:
    split = len(strings)
    one: list[list[Scalar]] = [
        [] if reply is None else [_as_value(reply)] for reply in replies[:split]
    ]
    many = [_as_array(reply) for reply in replies[split:]]
    return dict(zip((*strings, *hashes), map(_as_strings, one + many), strict=True))


def _as_value(reply: Reply) -> Scalar:
    if isinstance(reply, list):
        raise PeerError(PeerFault.PROTOCOL, "the peer sent an array instead of a value")
    return reply


def _as_array(reply: Reply) -> list[Scalar]:
    if not isinstance(reply, list):
        raise PeerError(PeerFault.PROTOCOL, "the peer sent a value instead of an array")
    return reply


def _as_time_ms(replies: list[Reply]) -> int:
    time = re.fullmatch(rb"(\d{1,11}) (\d{1,6})", b" ".join(_as_strings(_as_array(replies[0]))))
    if time is None:
        raise PeerError(PeerFault.PROTOCOL, "the peer sent no time")
    return int(time[1]) * 1000 + int(time[2]) // 1000


def _as_strings(values: list[Scalar]) -> tuple[bytes, ...]:
    strings = tuple(value for value in values if isinstance(value, bytes))
    if len(strings) != len(values):
        raise PeerError(PeerFault.PROTOCOL, "the peer sent a value that is not a string")
    return strings


def _check_written(commands: Sequence[CommandLine], replies: list[Reply]) -> None:
    for command, reply in zip(commands, replies, strict=True):
        if not (reply == "OK" if command[0] in ("SET", "PSETEX") else isinstance(reply, int)):
            raise PeerError(PeerFault.PROTOCOL, f"unexpected reply to {command[0]!r}")


def _expect_push(reply: Reply, kind: bytes) -> None:
    if not isinstance(reply, list) or reply[:1] != [kind]:
        raise PeerError(PeerFault.PROTOCOL, "unexpected reply on the subscription")
