"""Run a Redis peer on this machine, and read and write what it stores."""

import contextlib
from collections.abc import Mapping
from pathlib import Path

from redis import Redis
from redis.backoff import NoBackoff
from redis.exceptions import RedisError
from redis.retry import Retry

from sidecar.deployment.local_fleet import processes
from sidecar.deployment.local_fleet.peer_accounts import PeerAccounts
from sidecar.deployment.local_fleet.processes import HOST, Process
from sidecar.deployment.scaffold import specs
from sidecar.runtime.host import bundled_files


class Peer(Process):
    """A Valkey server that keeps nothing on disk, and a client that reports the first failure.

    Args:
        number: Number of the peer, from 1.
        port: Loopback port for the server.
        folder: Folder of the fleet.
        accounts: With these, the server also has the settings of `deploy/redis/redis.conf`, and
            the client logs in as their administrator.
    """

    def __init__(
        self, number: int, port: int, folder: Path, accounts: PeerAccounts | None = None
    ) -> None:
        acl_file = None if accounts is None else accounts.file.absolute()
        options = [*specs.peer_options(port, folder, acl_file), "--save", "", "--appendonly", "no"]
        if accounts is not None:
            options.insert(0, str(bundled_files.path("deploy/redis/redis.conf")))
        command = [str(processes.valkey_server()), *options]
        super().__init__(f"peer p{number}", command, folder / f"valkey-{number}.log")
        self.id, self.port = f"p{number}", port
        username, password = (None, None) if accounts is None else accounts.administrator
        self.client = Redis(
            HOST,
            port,
            username=username,
            password=password,
            protocol=2,
            socket_timeout=1,
            retry=Retry(NoBackoff(), 0),
        )

    @property
    def entry(self) -> dict[str, str]:
        """The peer as configurations name it."""
        return {"id": self.id, "url": f"redis://{HOST}:{self.port}/0"}

    def start(self) -> None:
        """Start the server and wait until it listens."""
        super().start()
        self.wait_for(f"port {self.port}", lambda: processes.listens(self.port))

    def set_account(self, rule: str) -> None:
        """Create or replace an account, from its name and its rules."""
        self.client.execute_command("ACL", "SETUSER", *rule.split())  # type: ignore[no-untyped-call]

    def get(self, key: str) -> bytes | None:
        """Return the value of a key, or None if it is missing or the peer does not reply."""
        with contextlib.suppress(RedisError):
            value = self.client.get(key)
            return value if isinstance(value, bytes) else None
        return None

    def hash(self, key: str) -> dict[str, bytes]:
        """Return the fields of a hash; none if it is missing or the peer does not reply."""
        with contextlib.suppress(RedisError):
            return {
                name.decode(): value
                for name, value in self.client.hgetall(key).items()
                if isinstance(name, bytes) and isinstance(value, bytes)
            }
        return {}

    def beats(self, domain: str) -> dict[str, bytes]:
        """Return the newest beat of each authority, by key; none if the peer does not reply."""
        with contextlib.suppress(RedisError):
            keys = self.client.keys(f"eg:{{{domain}}}:beat:*")
            names = [key.decode() for key in keys if isinstance(key, bytes)]
            return {name: value for name in names if (value := self.get(name)) is not None}
        return {}

    def put(
        self,
        key: str,
        value: bytes | str,
        table: str = "",
        fields: Mapping[str, bytes] | None = None,
    ) -> None:
        """Write a value, and fields of the hash `table` in the same transaction."""
        with self.client.pipeline() as batch:
            for field, content in (fields or {}).items():
                batch.hset(table, field, content)
            batch.set(key, value)
            batch.execute()

    def delete(self, *keys: str) -> None:
        """Remove keys."""
        self.client.delete(*keys)
