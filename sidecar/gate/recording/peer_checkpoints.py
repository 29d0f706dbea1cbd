"""Stores the checkpoints of this sidecar's logs on every peer, and compares them at start.

* A peer is read before it is written, so that an older checkpoint is never overwritten unread.
* A remembered checkpoint counts if this instance's own key signed it for the log of that name.
  Anything else in its place is logged and written over, whatever its size.
* At the start, the shared hash and the keys of this pod are both read, because the account may have
  changed since the last run. The account decides which of them is written, as it does for reports.
* The written checkpoints are read back with each new one, and at least every `QUIET_PERIODS`.
  What a peer has lost is written again.
* If a log has fewer records than a peer remembers, or other ones, the gate is latched (EG707,
  EG706). From then on, no peer is written, because the remembered checkpoints are the evidence.
* Files are read in a thread, so that a disk that hangs does not stop the event loop. A read error
  is logged once and retried. The journal closes the gate if necessary.

Someone who controls the folder and all peers can still delete all of this; see the limits in the
documentation.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from sidecar.audit.format import checkpoints
from sidecar.audit.news import News
from sidecar.audit.read import rollback_check
from sidecar.core.decision.snapshot import Hold, HoldKind
from sidecar.core.envelope import PublicKey
from sidecar.core.follower.delivery.report_writer import Way
from sidecar.core.follower.events import WriteCommand
from sidecar.core.lease.quorum import PeerId
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.note import MAX_BYTES as NOTE_MAX_BYTES
from sidecar.core.log.note import NoteKey
from sidecar.core.peers import pod_keys, redis_keys
from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.core.peers.pod_keys import PodKeys
from sidecar.core.peers.replies import BatchReply, Refusal
from sidecar.core.reason import ProtocolError
from sidecar.runtime.sync.redis_client import Peer
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.logs import Log

RENEW_S = 24 * 3600  # an unchanged checkpoint is written again after this time, as its key expires
QUIET_PERIODS, QUIET_MAX_S = 30, 30.0  # longest further wait while all peers have everything
REPLY_BYTES = 256  # allowed for each reply that is no checkpoint


@dataclass(slots=True)
class _PeerState:
    """What is known about one peer.

    Attributes:
        keys: The keys of this pod on the peer.
        way: Where checkpoints are written.
        compared: The ways whose checkpoints have been compared with the logs.
        is_query_due: Whether a way that the account may read has yet to be compared.
        is_answering: Whether the last exchange succeeded. If not, the peer may be restarting.
        written: The checkpoint of each log that the peer has accepted in this way.
        replaced: The logs whose foreign value has been logged, until it is gone.
    """

    keys: PodKeys
    way: Way = Way.SHARED
    compared: set[Way] = field(default_factory=set)
    is_query_due: bool = True
    is_answering: bool = True
    written: dict[NoteKey, bytes] = field(default_factory=dict)
    replaced: set[NoteKey] = field(default_factory=set)

    @property
    def is_writable(self) -> bool:
        return self.way in self.compared and not self.is_query_due

    def change_way(self) -> None:
        self.way, self.written = self.way.other, {}


class PeerCheckpoints:
    """Writes checkpoints to peers, and holds the gate if a peer remembers a newer or different log.

    Args:
        logs: Folder of each log by the name of the log. Their order gives them their numbers.
        public: Public half of the key that signs the logs.
        domain: Trust domain of the fleet.
        peers: Peers by ID. The follower uses the same connections.
        keys_on: Returns the keys of this pod on a peer.
        place_hold: Places a hold at the gate.
        log: Gets the reason.
        draw: Returns the requested number of random bytes.
        period_s: Time between two writes, seconds.
    """

    def __init__(
        self,
        logs: Mapping[str, Path],
        public: PublicKey,
        domain: str,
        peers: Mapping[PeerId, Peer],
        *,
        keys_on: Callable[[PeerId], PodKeys],
        place_hold: Callable[[Hold], None],
        log: Log,
        draw: Callable[[int], bytes],
        period_s: float,
    ) -> None:
        self._logs = {NoteKey(name, public): folder for name, folder in logs.items()}
        self._key = redis_keys.heads_key(domain)
        self._peers = peers
        self._place_hold = place_hold
        self._log = log
        self._draw = draw
        self._period_s = period_s
        self._numbers = {key: number for number, key in enumerate(self._logs)}
        self._states = {peer: _PeerState(keys_on(peer)) for peer in peers}
        self._checked: set[tuple[NoteKey, Checkpoint]] = set()
        # peers usually remember the same checkpoint, so the first check serves them all
        self._check_lock = asyncio.Lock()
        self._found_rollback = False
        self._last_read_error = ""  # last error while reading a log

    async def query_peers(self) -> None:
        """Read all peers once, in parallel. `run` repeats this for peers that do not answer."""
        await asyncio.gather(*(self._query_peer(peer) for peer in self._peers))

    async def run(self, news: News | None = None) -> None:
        """Write new checkpoints until cancelled.

        Args:
            news: Announces new checkpoints. Without it, the files are read in each period.
        """
        now = asyncio.get_running_loop().time
        renewed = now()
        while not self._found_rollback:
            seen = 0 if news is None else news.count
            newest = await asyncio.to_thread(self._read_newest)
            await asyncio.gather(*(self._update_peer(peer, newest) for peer in self._peers))
            await asyncio.sleep(self._period_s)
            if news is not None and self._is_delivered(newest):
                await news.wait(seen, min(QUIET_PERIODS * self._period_s, QUIET_MAX_S))
            if now() - renewed >= RENEW_S:
                renewed = now()
                for state in self._states.values():
                    state.written.clear()

    def _is_delivered(self, newest: Mapping[NoteKey, bytes]) -> bool:
        return len(newest) == len(self._logs) and all(
            state.is_writable and state.is_answering and state.written == newest
            for state in self._states.values()
        )

    async def finish(self) -> None:
        """Write the last checkpoints when the sidecar ends."""
        newest = await asyncio.to_thread(self._read_newest)
        compared = [peer for peer, state in self._states.items() if state.is_writable]
        await asyncio.gather(*(self._update_peer(peer, newest) for peer in compared))

    def close(self) -> None:
        """Close the connections."""
        for peer in self._peers.values():
            peer.close()

    async def _update_peer(self, peer: PeerId, newest: Mapping[NoteKey, bytes]) -> None:
        state = self._states[peer]
        for _ in Way:  # a second pass follows a denial, or finds a checkpoint missing
            if not state.is_writable:
                await self._query_peer(peer)
            if not state.is_writable or self._found_rollback:
                return
            if not await self._write_peer(peer, newest):
                return

    async def _query_peer(self, peer: PeerId) -> None:
        state = self._states[peer]
        ways = [way for way in Way if way not in state.compared]
        reads = [self._read_command(state, way, key) for way in ways for key in self._logs]
        replies = await self._exchange(peer, reads)
        if replies is None:
            return
        count, is_query_due = len(self._logs), False
        async with self._check_lock:
            for at, way in enumerate(ways):
                part = replies[at * count : (at + 1) * count]
                checked = [
                    await self._check_reply(peer, key, reply)
                    for key, reply in zip(self._logs, part, strict=True)
                ]
                if all(checked):
                    state.compared.add(way)
                elif not any(map(_is_denied, part)):
                    is_query_due = True
                elif way is state.way:
                    state.change_way()
        state.is_query_due = is_query_due

    async def _check_reply(self, peer: PeerId, key: NoteKey, reply: BatchReply) -> bool:
        """Compare a peer's reply with a log; return False if either could not be read."""
        if _is_unread(reply):
            return False
        remembered = self._open(peer, key, reply)
        return remembered is None or await self._check_remembered(peer, key, remembered)

    def _open(self, peer: PeerId, key: NoteKey, reply: BatchReply) -> Checkpoint | None:
        """Return the checkpoint in a reply if this instance signed it; log any other value."""
        if reply is None or _is_unread(reply):
            return None
        if isinstance(reply, bytes):
            with suppress(ProtocolError):
                return checkpoints.verify(reply, key)
        replaced = self._states[peer].replaced
        if key not in replaced:
            replaced.add(key)
            self._log.warning(logs.CHECKPOINT_REPLACED, log=key.name, peer=str(peer))
        return None

    async def _check_remembered(self, peer: PeerId, key: NoteKey, remembered: Checkpoint) -> bool:
        """Compare a remembered checkpoint with its log; return False if the log cannot be read."""
        folder = self._logs[key]
        if (key, remembered) in self._checked:
            return True
        try:
            if not await asyncio.to_thread(rollback_check.check_extends, folder, remembered, key):
                # The checkpoint is from before the pruned records, so it cannot be compared.
                fields = {"log": key.name, "peer": str(peer), "records": remembered.size}
                self._log.warning(logs.AUDIT_UNCOMPARED, **fields)
        except ProtocolError as error:
            self._found_rollback = True
            self._log.complain(f"audit log, compared with peer {peer}", folder, error)
            self._place_hold(Hold(error.reason, HoldKind.LATCHED))
        except OSError as error:
            self._log_read_error(folder, error)
            return False
        else:
            self._checked.add((key, remembered))
        return True

    def _read_newest(self) -> dict[NoteKey, bytes]:
        newest = {}
        for key, folder in self._logs.items():
            try:
                raw = checkpoints.read_raw(folder)
            except OSError as error:
                self._log_read_error(folder, error)
                continue
            if raw is not None:
                newest[key] = raw
        return newest

    def _log_read_error(self, folder: Path, error: OSError) -> None:
        if str(error) != self._last_read_error:
            self._last_read_error = str(error)
            self._log.complain("audit log", folder, error)

    async def _write_peer(self, peer: PeerId, newest: Mapping[NoteKey, bytes]) -> bool:
        """Read back what was written, and write what is new; return whether more is to do."""
        state = self._states[peer]
        due = {key: raw for key, raw in newest.items() if state.written.get(key) != raw}
        reads = [self._read_command(state, state.way, key) for key in newest]
        writes = [self._write_command(state, key, raw) for key, raw in due.items()]
        replies = await self._exchange(peer, [*reads, *writes]) if newest else None
        state.is_answering = replies is not None
        if replies is None:
            return False
        for key, reply in zip(newest, replies, strict=False):
            if key in state.written and reply == state.written[key]:
                state.replaced.discard(key)
            else:
                self._open(peer, key, reply)
                state.written.pop(key, None)
        for (key, raw), reply in zip(due.items(), replies[len(reads) :], strict=True):
            if not isinstance(reply, Refusal):
                state.written[key] = raw
        if any(map(_is_denied, replies)):
            state.change_way()
            return True
        return any(key not in state.written and key not in due for key in newest)

    def _read_command(self, state: _PeerState, way: Way, key: NoteKey) -> WriteCommand:
        if way is Way.SHARED:
            return ("HGET", self._key, key.name)
        return ("GET", state.keys.log(self._numbers[key]))

    def _write_command(self, state: _PeerState, key: NoteKey, raw: bytes) -> WriteCommand:
        if state.way is Way.SHARED:
            return ("HSET", self._key, key.name, raw)
        return ("PSETEX", state.keys.log(self._numbers[key]), str(pod_keys.LOG_LIFETIME_MS), raw)

    async def _exchange(
        self, peer: PeerId, commands: Sequence[WriteCommand]
    ) -> list[BatchReply] | None:
        limit = (NOTE_MAX_BYTES + REPLY_BYTES) * len(commands)
        try:
            return await self._peers[peer].run(commands, limit, self._draw(16), NOTE_MAX_BYTES)
        except PeerError:
            return None


def _is_denied(reply: BatchReply) -> bool:
    return isinstance(reply, Refusal) and reply.fault is PeerFault.DENIED


def _is_unread(reply: BatchReply) -> bool:
    """Return whether the peer refused a read, so that a checkpoint may be there all the same."""
    return isinstance(reply, Refusal) and reply.fault is not PeerFault.WRONG_TYPE
