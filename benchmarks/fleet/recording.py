"""Record what one real sidecar sends to its peers, so that a replay sends the same commands.

The sidecar connects through a relay, which notes each batch of commands with its time.
"""

import asyncio
import contextlib
import itertools
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial

from benchmarks.fleet import deployment
from benchmarks.fleet.deployment import Deployment
from sidecar.core.peers import pod_keys
from sidecar.core.peers.pod_keys import Kind
from sidecar.deployment.local_fleet.processes import HOST
from sidecar.deployment.local_fleet.sidecar import Sidecar

STEADY_ROUNDS = 6  # A sidecar asks the three peers in turn for some values.
EARLY_ROUNDS = 2  # The first rounds after the first permit may still differ from later ones.
READ_BYTES = 256 * 1024

Command = tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class Batch:
    """Commands that were sent together, and the seconds since the sidecar's first connection."""

    at_s: float
    commands: tuple[Command, ...]

    def written(self, kind: Kind) -> bytes | None:
        """Return the value that the batch writes to one of the pod's keys, or None."""
        return next((one[-1] for one in self.commands if kind_written(one) is kind), None)


@dataclass(slots=True)
class Connection:
    """All that a sidecar sent on one connection. `peer` is the position of the peer, from 0."""

    peer: int
    batches: list[Batch] = field(default_factory=list)
    closed_s: float = 0

    @property
    def rounds(self) -> list[list[Batch]]:
        """The complete rounds. Each has a new nonce entry and all that follows until the next."""
        starts = [at for at, batch in enumerate(self.batches) if batch.written(Kind.NONCE)]
        return [self.batches[begin:end] for begin, end in itertools.pairwise(starts)]


def kind_written(command: Command) -> Kind | None:
    """Return which key of a pod a command writes, or None for any other command."""
    key = pod_keys.parse_key(deployment.DOMAIN, command[1]) if command[0] == b"PSETEX" else None
    return None if key is None else key.kind


def main_connection(connections: Sequence[Connection], peer: int) -> Connection:
    """Return the connection that carries the rounds of a peer."""
    return max((one for one in connections if one.peer == peer), key=lambda one: len(one.rounds))


def record(fleet: Deployment) -> list[Connection]:
    """Start a new sidecar and record its first seconds. It then runs on without the relay."""
    sidecar = fleet.new_sidecar()
    connections = asyncio.run(_record(fleet, sidecar))
    sidecar.configure()
    sidecar.log.unlink()
    deployment.first_permit(sidecar)
    return connections


async def _record(fleet: Deployment, sidecar: Sidecar) -> list[Connection]:
    relay = _Relay()
    async with contextlib.AsyncExitStack() as stack:
        entries = []
        for number, (peer, entry) in enumerate(
            zip(fleet.peers, sidecar.spec["sync"]["peers"], strict=True)
        ):
            server = await asyncio.start_server(partial(relay.serve, number, peer.port), HOST, 0)
            stack.callback(server.close)
            plain = {key: value for key, value in entry.items() if key != "caFile"}
            entries.append(
                {**plain, "url": f"redis://{HOST}:{server.sockets[0].getsockname()[1]}/0"}
            )
        sidecar.configure(peers=entries)
        await asyncio.to_thread(deployment.first_permit, sidecar)
        wanted = relay.round_count(len(entries)) + EARLY_ROUNDS + STEADY_ROUNDS
        async with asyncio.timeout(deployment.START_S):
            while relay.round_count(len(entries)) < wanted:
                await relay.has_news.wait()
                relay.has_news.clear()
        sidecar.end()
        await asyncio.wait(relay.tasks)
    return relay.connections


class _Relay:
    def __init__(self) -> None:
        self.connections: list[Connection] = []
        self.tasks: list[asyncio.Task] = []
        self.has_news = asyncio.Event()
        self._began_s = 0.0

    def round_count(self, peers: int) -> int:
        return min(len(main_connection(self.connections, peer).rounds) for peer in range(peers))

    async def serve(
        self, peer: int, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self._began_s = self._began_s or time.monotonic()
        self.tasks.append(asyncio.current_task())
        connection = Connection(peer)
        self.connections.append(connection)
        from_peer, to_peer = await asyncio.open_connection(HOST, port)
        replies = asyncio.create_task(_copy(from_peer, writer))
        rest = b""
        with contextlib.closing(writer), contextlib.closing(to_peer), contextlib.suppress(OSError):
            while data := await reader.read(READ_BYTES):
                to_peer.write(data)
                commands, rest = split_commands(rest + data)
                if commands:
                    connection.batches.append(Batch(time.monotonic() - self._began_s, commands))
                    self.has_news.set()
        connection.closed_s = time.monotonic() - self._began_s
        await replies


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(OSError):
        while data := await reader.read(READ_BYTES):
            writer.write(data)


def split_commands(data: bytes) -> tuple[tuple[Command, ...], bytes]:
    """Return the complete commands at the start of a client's bytes, and the remaining bytes."""
    commands, done = [], 0
    with contextlib.suppress(ValueError):  # The rest has not arrived yet.
        while done < len(data):
            count, at = _number(data, done)
            words = []
            for _ in range(count):
                size, at = _number(data, at)
                words.append(data[at : at + size])
                at = data.index(b"\r\n", at + size) + 2
            commands.append(tuple(words))
            done = at
    return tuple(commands), data[done:]


def _number(data: bytes, at: int) -> tuple[int, int]:
    end = data.index(b"\r\n", at)
    return int(data[at + 1 : end]), end + 2
