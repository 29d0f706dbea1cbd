"""Read the checkpoints that sidecars store on the peers, for the list of instances.

A report names only one log, and a sidecar signs its last checkpoints after its last report. So the
checkpoints of an instance are read when it is new, from time to time, and once more after it has
left the fleet. Each round reads a limited number, however large the fleet is.
"""

import asyncio
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from sidecar.authority.instances.day_list import ListedLog
from sidecar.authority.instances.tracker import DayTracker
from sidecar.authority.issuer_driver import PeerLike
from sidecar.core import canonical
from sidecar.core.envelope import PublicKey
from sidecar.core.follower.events import ReadPeer
from sidecar.core.lease.quorum import PeerId
from sidecar.core.log import checkpoint, note
from sidecar.core.log.note import NoteKey
from sidecar.core.objects.report import ReportBody
from sidecar.core.peers import redis_keys
from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.core.reason import ProtocolError
from sidecar.randomness import fresh_bytes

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
    """

    body: ReportBody
    seen_ms: int
    is_urgent: bool = True
    is_gone: bool = False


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
        fields = tuple((self._key, origin) for origins in wanted.values() for origin in origins)
        answers = await asyncio.gather(*(self._read_peer(peer, fields) for peer in self._peers))
        if all(reply is None for reply in answers):
            return
        replies = list(filter(None, answers))
        if not replies and len(wanted) > 1:
            # One instance may have stored a huge value. Smaller reads get past it.
            self._limit = len(fields) // 2
            return
        self._limit = min(URGENT_MAX, 2 * self._limit + 1)
        found = await asyncio.to_thread(self._verify, wanted, keys, replies, now_ms)
        for name, logs in found.items():
            has_new_log = sum(tracker().add_log(name, log) for log in logs) > 0
            watch = self.watches.pop(name)
            watch.is_urgent = has_new_log or (watch.is_gone and name not in gone)
            if watch.is_urgent or not watch.is_gone:
                self.watches[name] = watch

    def _choose(self, tracker: DayTracker) -> dict[str, list[str]]:
        wanted: dict[str, list[str]] = {}
        count = 0
        for is_urgent, limit in ((True, self._limit), (False, min(self._limit, ROUTINE_MAX))):
            for name, watch in self.watches.items():
                if wanted and count >= limit:
                    break
                if watch.is_urgent is is_urgent:
                    wanted[name] = tracker.origins_to_read(name)
                    count += len(wanted[name])
        return wanted

    async def _read_peer(
        self, peer: PeerLike, fields: tuple[tuple[str, str], ...]
    ) -> Mapping[str, tuple[bytes, ...]] | None:
        """Return the values; nothing if they are too long, and None if the peer has failed."""
        request = ReadPeer(PeerId(peer.id), 0, (), (), NOTE_BYTES * (len(fields) + 1), fields, ())
        try:
            return (await peer.execute(request, fresh_bytes(16)))[0]
        except PeerError as error:
            return {} if error.fault is PeerFault.OVERSIZE else None

    def _verify(
        self, wanted: Mapping[str, Iterable[str]], keys: Mapping[str, bytes],
        replies: Sequence[Mapping[str, tuple[bytes, ...]]], now_ms: int,
    ) -> dict[str, list[ListedLog]]:  # fmt: skip
        found: dict[str, list[ListedLog]] = {name: [] for name in wanted}
        for name, origins in wanted.items():
            for origin in origins:
                field = redis_keys.field_name(self._key, origin)
                for raw in {raw for reply in replies for raw in reply.get(field, ())}:
                    with suppress(ProtocolError):
                        found[name].append(_open(raw, origin, PublicKey(keys[name]), now_ms))
        return found


def _open(raw: bytes, origin: str, public: PublicKey, now_ms: int) -> ListedLog:
    signed = checkpoint.parse(note.open_note(raw, {origin: NoteKey(origin, public)}))
    fields: dict[str, canonical.Json] = {
        "origin": signed.origin, "size": signed.size, "root": signed.root.hex(), "seen_ms": now_ms,
    }  # fmt: skip
    # A size that JSON cannot hold would make the whole list unreadable.
    return canonical.convert(fields, ListedLog)
