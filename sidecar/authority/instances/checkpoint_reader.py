"""Read the checkpoints that sidecars store on the peers, for the list of instances.

A report names only one log, and a sidecar signs its last checkpoints after its last report. So the
checkpoints of an instance are read when it is new, from time to time, and once more after it has
left the fleet. Each round reads a limited number, however large the fleet is, and the services take
turns. On each peer, the checkpoints of an instance are in its own keys or in the shared hash.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import chain

from sidecar.authority.instances.day_list import ListedLog
from sidecar.authority.instances.tracker import DayTracker
from sidecar.core import canonical
from sidecar.core.envelope import PublicKey
from sidecar.core.issuer.instances.turns import in_turn
from sidecar.core.lease.quorum import PeerId
from sidecar.core.log import checkpoint, note
from sidecar.core.log.note import NoteKey
from sidecar.core.objects.report import ReportBody
from sidecar.core.peers import redis_keys
from sidecar.core.peers.fault import PeerError
from sidecar.core.peers.pod_keys import PodKeys
from sidecar.core.reason import ProtocolError
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.sync.peer_reads import PeerLike

URGENT_MAX = 512  # logs in one round, of instances that are new or gone
ROUTINE_MAX = 64  # and of the others
NOTE_BYTES = 1024  # a checkpoint has about 300


@dataclass(slots=True)
class Watch:
    """An instance whose checkpoints are read.

    Attributes:
        body: Its newest report.
        seen_ms: When the authority read this report.
        is_urgent: Whether its checkpoints are read before those of others.
        is_gone: Whether it has left the fleet.
        pods: Peer -> its keys there, if it writes with the account of its service.
        alive_ms: When the authority last saw a new report or nonce entry of it.
    """

    body: ReportBody
    seen_ms: int
    is_urgent: bool = True
    is_gone: bool = False
    pods: dict[PeerId, PodKeys] = field(default_factory=dict)
    alive_ms: int = 0


class CheckpointReader:
    """Reads the checkpoints of the instances in `watches`, and removes those that are gone.

    Args:
        peers: Connections that the issuer does not use.
        domain: Name of the domain.

    Attributes:
        watches: The instances by name; the first ones have waited longest.
    """

    def __init__(self, peers: Sequence[PeerLike], domain: str) -> None:
        self.watches: dict[str, Watch] = {}
        self._peers, self._key = peers, redis_keys.heads_key(domain)
        self._limit = URGENT_MAX

    async def read(self, tracker: Callable[[], DayTracker], now_ms: int) -> None:
        """Read the checkpoints that are due, and add them to the list of the current day."""
        wanted = self._choose(tracker())
        if not wanted:
            return
        gone = {name for name in wanted if self.watches[name].is_gone}
        keys = {name: bytes.fromhex(self.watches[name].body.public) for name in wanted}
        alive = {name: self.watches[name].alive_ms for name in wanted}
        answers = await asyncio.gather(*(self._read_peer(peer, wanted) for peer in self._peers))
        replies = [reply for reply in answers if reply is not None]
        if not replies:
            # Huge values in the shared hash can take too long. Smaller reads get past them.
            self._limit //= 2
            for name in wanted:
                self.watches[name] = self.watches.pop(name)
            return
        self._limit = URGENT_MAX
        found = await asyncio.to_thread(_verify, wanted, keys, replies, now_ms)
        for name, logs in found.items():
            has_new_log = sum(tracker().add_log(name, log) for log in logs) > 0
            watch = self.watches.pop(name)
            # Readers take the listed checkpoints for current at the last listed time.
            if alive[name] > watch.seen_ms:
                tracker().add_report(watch.body, alive[name], alive[name])
            watch.is_urgent = has_new_log or (watch.is_gone and name not in gone)
            if watch.is_urgent or not watch.is_gone:
                self.watches[name] = watch

    def _choose(self, tracker: DayTracker) -> dict[str, list[str]]:
        wanted: dict[str, list[str]] = {}
        count = 0
        for is_urgent, limit in ((True, self._limit), (False, min(self._limit, ROUTINE_MAX))):
            for name in self._in_turn(is_urgent=is_urgent):
                if wanted and count >= limit:
                    break
                wanted[name] = tracker.origins_to_read(name)
                count += len(wanted[name])
        return wanted

    def _in_turn(self, *, is_urgent: bool) -> list[str]:
        by_service: dict[str, list[str]] = {}
        for name, watch in self.watches.items():
            if watch.is_urgent is is_urgent:
                by_service.setdefault(watch.body.service, []).append(name)
        return in_turn(by_service.values())

    async def _read_peer(
        self, peer: PeerLike, wanted: Mapping[str, Sequence[str]]
    ) -> list[tuple[str, bytes]] | None:
        """Return each value with the name of its instance, or None if the peer has failed."""
        names = [name for name, origins in wanted.items() for _ in origins]
        commands = [
            ("GETRANGE", pod.log(number), "0", str(NOTE_BYTES))
            if (pod := self.watches[name].pods.get(PeerId(peer.id)))
            else ("HGET", self._key, origin)
            for name, origins in wanted.items()
            for number, origin in enumerate(origins)
        ]
        try:
            replies = await peer.run(commands, NOTE_BYTES * len(names), fresh_bytes(16), NOTE_BYTES)
        except PeerError:
            return None
        pairs = zip(names, replies, strict=True)
        return [(name, raw) for name, raw in pairs if isinstance(raw, bytes)]


def _verify(
    wanted: Mapping[str, Sequence[str]],
    keys: Mapping[str, bytes],
    replies: Sequence[Sequence[tuple[str, bytes]]],
    now_ms: int,
) -> dict[str, list[ListedLog]]:
    found: dict[str, list[ListedLog]] = {name: [] for name in wanted}
    for name, raw in dict.fromkeys(chain.from_iterable(replies)):
        origin = raw.partition(b"\n")[0].decode(errors="replace")
        if origin in wanted[name]:
            with suppress(ProtocolError):
                found[name].append(_open(raw, origin, PublicKey(keys[name]), now_ms))
    return found


def _open(raw: bytes, origin: str, public: PublicKey, now_ms: int) -> ListedLog:
    signed = checkpoint.parse(note.open_note(raw, {origin: NoteKey(origin, public)}))
    fields: dict[str, canonical.Json] = {
        "origin": signed.origin,
        "size": signed.size,
        "root": signed.root.hex(),
        "seen_ms": now_ms,
    }
    # A size that JSON cannot hold would make the whole list unreadable.
    return canonical.convert(fields, ListedLog)
