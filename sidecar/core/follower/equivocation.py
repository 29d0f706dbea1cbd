"""Find signed objects that contradict each other, and keep both as evidence.

Two beats of one issuer with one number and different content prove that the issuer, or a thief with
its key, signed both. An honest issuer uses each number once. The same holds for two epochs or trust
documents with one number.
"""

import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import lru_cache
from typing import TypeVar

from sidecar.core import canonical
from sidecar.core.follower.events import Conflict
from sidecar.core.objects.beat import Beat, BeatBody, parse_unverified
from sidecar.core.peers.high_water_marks import Latch, ObjectMark
from sidecar.core.peers.redis_keys import KEY_ID_LETTERS
from sidecar.core.reason import ProtocolError, Reason

K = TypeVar("K")
V = TypeVar("V")

BEATS_MAX = 1024  # beats remembered: those of several minutes, a few megabytes

_COUNTER = re.compile(r"evidence\.([0-9a-f]{32})(?:\.([0-9a-f]{16}))?")


class SeenBeats:
    """Remembers verified beats, to notice two with one number.

    Args:
        marks: Issuer -> its beat that was stored before the restart.
    """

    def __init__(self, marks: Mapping[str, ObjectMark]) -> None:
        self._by_number: dict[tuple[str, int], tuple[str, bytes]] = {
            (issuer, mark.seq): (mark.sha256, mark.envelope.encode())
            for issuer, mark in marks.items()
        }
        self._envelopes: dict[str, bytes] = {}  # by digest of the beat: two may share a number

    def add(self, beat: Beat, raw: bytes) -> Conflict | None:
        """Remember a verified beat, and return a conflict if a different one has its number."""
        number = (str(beat.issuer), beat.seq)
        sha256, envelope = self._by_number.get(number, (beat.sha256, raw))
        # Each peer's reply has a copy of its own; one is kept.
        _remember(self._envelopes, beat.sha256, envelope if envelope == raw else raw)
        _remember(self._by_number, number, (sha256, envelope))
        if sha256 == beat.sha256:
            return None
        return make_conflict(Reason.EQUIVOCATION, (sha256, beat.sha256), (envelope, raw))

    def envelope(self, beat: Beat) -> bytes:
        """Return the envelope that carried a beat."""
        return self._envelopes[beat.sha256]


def make_conflict(
    reason: Reason, digests: tuple[str, str], envelopes: tuple[bytes, bytes]
) -> Conflict:
    """Return the conflict between two objects with one number.

    Its evidence ID is made of the digests of the signed objects, not of the envelopes: anybody can
    wrap the same objects in other envelopes, which would latch a conflict again after its clear.
    For two epochs with one number it is made of the digests of the epochs, because each new beat
    proves the same conflict again.
    """
    return Conflict(reason, evidence_id(sha256.encode() for sha256 in digests), envelopes)


def evidence_id(objects: Iterable[bytes]) -> str:
    """Return the ID of a conflict: 16 bytes, in hex, of a digest of the sorted digests."""
    digests = sorted(canonical.digest(raw) for raw in objects)
    return canonical.digest("\n".join(digests).encode())[:32]


def cause_of(latch: Latch) -> str:
    """Return what conflicts with one cause have in common.

    For two beats with one number, that is the beginning of their key ID, because a key that is used
    twice leaves many such pairs. Any other conflict is a cause of its own, named by its ID.
    """
    with suppress(ProtocolError):
        numbers = {(body.issuer, body.seq) for body in map(_parse_beat, latch.envelopes)}
        if len(numbers) == 1 and latch.reason == Reason.EQUIVOCATION.code:
            return numbers.pop()[0][:KEY_ID_LETTERS]
    return latch.evidence


def to_counters(latches: Iterable[Latch]) -> dict[str, int]:
    """Return the counters that name evidence in a report: `evidence.ID` or `evidence.ID.KEY`."""
    names = (dict.fromkeys(("evidence", latch.evidence, cause_of(latch))) for latch in latches)
    return {".".join(parts): 1 for parts in names}


def read_counters(counters: Iterable[str]) -> list[tuple[str, str]]:
    """Return the ID and the cause of each piece of evidence that a report names."""
    return [
        (found[1], found[2] or found[1]) for found in map(_COUNTER.fullmatch, counters) if found
    ]


@lru_cache(maxsize=64)  # called for each report of a quarantined sidecar
def _parse_beat(raw: str) -> BeatBody:
    return parse_unverified(raw.encode())


def _remember(memory: dict[K, V], key: K, value: V) -> None:
    """Insert an entry as the latest one, and drop the oldest above `BEATS_MAX`."""
    memory.pop(key, None)
    memory[key] = value
    if len(memory) > BEATS_MAX:
        del memory[next(iter(memory))]
