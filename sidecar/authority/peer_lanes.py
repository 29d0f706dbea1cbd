"""Run the commands of an issuer on its connections to one peer.

Batches whose replies a pod can make large have connections of their own. If one of them times out
or the peer closes it, the connection that carries beats and orders is not affected.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from typing import Protocol

from sidecar.core.follower.events import PeerFailed, PeerReplied, ReadPeer, WriteCommand
from sidecar.core.issuer.events import AskPeer, Event, Lane, PeerAnswered, PeerWrote, WritePeer
from sidecar.core.peers.fault import PeerError
from sidecar.core.peers.replies import BatchReply

PeerCommand = ReadPeer | AskPeer | WritePeer

SPARE_LANES = (Lane.HASH, Lane.POD_SEARCH, Lane.HASH_SEARCH)


class PeerLike(Protocol):
    """The interface of a peer."""

    @property
    def id(self) -> str:
        """Short name of the peer."""

    async def read(
        self, strings: tuple[str, ...], hashes: tuple[str, ...], max_bytes: int, tag: bytes
    ) -> Mapping[str, tuple[bytes, ...]]:
        """Read keys with a reply bound to `tag`.

        Raises PeerError, and does not block beyond its timeout.
        """

    async def execute(
        self, want: ReadPeer, tag: bytes
    ) -> tuple[Mapping[str, tuple[bytes, ...]], bool]:
        """Write, then read. The result of the read is valid even if the write was denied.

        Returns:
            The values, and whether the write succeeded.

        Raises:
            PeerError: the peer did not answer.
        """

    async def run(
        self,
        commands: Sequence[WriteCommand],
        max_bytes: int,
        tag: bytes,
        value_max_bytes: int | None = None,
    ) -> list[BatchReply]:
        """Run commands and return each reply, also errors. Raises PeerError if there are none."""

    async def write(self, commands: Sequence[WriteCommand], tag: bytes) -> bytes | None:
        """Run commands, and return the value that a SET with the option GET replaced, or None.

        Raises PeerError unless the peer acknowledged all of them.
        """

    def close(self) -> None:
        """Close the connection."""


class PeerLanes:
    """The connections to one peer. Each has one outstanding command at most.

    Args:
        main: The connection for beats, and for the lanes without one of their own.
        spares: Connections for `SPARE_LANES`, in that order.
        on_result: Called with each command, the event that answers it, and its error or None.
    """

    def __init__(
        self,
        main: PeerLike,
        spares: Sequence[PeerLike],
        on_result: Callable[[PeerCommand, Event, PeerError | None], None],
    ) -> None:
        self._connections: dict[Lane | None, PeerLike] = {None: main}
        self._connections.update(zip(SPARE_LANES, spares, strict=False))
        self._work: dict[Lane | None, asyncio.Queue[PeerCommand]] = {
            lane: asyncio.Queue() for lane in self._connections
        }
        self._on_result = on_result
        self._tag = 0

    def put(self, command: PeerCommand) -> None:
        """Run a command after the earlier ones on its connection."""
        lane = command.lane if isinstance(command, AskPeer) else None
        self._work.get(lane, self._work[None]).put_nowait(command)

    def start(self, tasks: asyncio.TaskGroup) -> None:
        """Run commands until the tasks are cancelled."""
        for lane, connection in self._connections.items():
            tasks.create_task(self._run(connection, self._work[lane]))

    def close(self) -> None:
        """Close all connections."""
        for connection in self._connections.values():
            connection.close()

    async def _run(self, connection: PeerLike, work: asyncio.Queue[PeerCommand]) -> None:
        while True:
            command = await work.get()
            self._tag += 1
            try:
                event = await _send(connection, command, b"%d" % self._tag)
            except PeerError as error:
                self._on_result(command, PeerFailed(command.peer, command.round, error.kind), error)
            else:
                self._on_result(command, event, None)


async def _send(peer: PeerLike, command: PeerCommand, tag: bytes) -> Event:
    if isinstance(command, WritePeer):
        return PeerWrote(command.peer, command.round, await peer.write(command.commands, tag))
    if isinstance(command, AskPeer) and not command.commands:
        await asyncio.sleep(0)
        return PeerAnswered(command.peer, command.round, ())
    if isinstance(command, AskPeer):
        replies = await peer.run(command.commands, command.max_bytes, tag, command.value_max_bytes)
        return PeerAnswered(command.peer, command.round, replies)
    values, wrote = await peer.execute(command, tag)
    return PeerReplied(command.peer, command.round, values, wrote)
