"""Run the commands of an issuer on its connections to one peer.

Batches whose replies a pod can make large have connections of their own. If one of them times out
or the peer closes it, the connection that carries beats and orders is not affected.
"""

import asyncio
from collections.abc import Callable, Sequence

from sidecar.core.follower.events import PeerFailed, PeerReplied, ReadPeer
from sidecar.core.issuer.events import AskPeer, Event, Lane, PeerAnswered, PeerWrote, WritePeer
from sidecar.core.peers.fault import PeerError
from sidecar.runtime.sync.peer_reads import PeerLike

PeerCommand = ReadPeer | AskPeer | WritePeer

SPARE_LANES = (Lane.HASH, Lane.POD_SEARCH, Lane.HASH_SEARCH)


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
