"""Two beats with one number are noticed, and both are kept as evidence."""

import pytest

from sidecar.core.follower import equivocation
from sidecar.core.follower.equivocation import SeenBeats, evidence_id
from sidecar.core.objects.beat import Beat
from sidecar.core.peers.high_water_marks import Latch
from tests.support import builders

TRUST = builders.make_trust()
EPOCH = builders.make_epoch(TRUST)


def make_beat(seq: int, **changes: object) -> tuple[Beat, bytes]:
    raw = builders.beat_bytes(TRUST, EPOCH, seq=seq, **changes)
    return builders.open_beat(raw, TRUST), raw


def test_the_number_of_remembered_beats_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(equivocation, "BEATS_MAX", 4)
    seen = SeenBeats({})
    for seq in range(1, 10):
        seen.add(*make_beat(seq))
    assert seen.add(*make_beat(6, interval_ms=501)) is not None
    assert seen.add(*make_beat(1, interval_ms=501)) is None
    with pytest.raises(KeyError):
        seen.envelope(make_beat(1)[0])


def test_a_beat_that_peers_keep_serving_is_not_forgotten(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(equivocation, "BEATS_MAX", 4)
    seen = SeenBeats({})
    for seq in range(1, 10):
        seen.add(*make_beat(99))
        seen.add(*make_beat(seq))
    assert seen.add(*make_beat(99, interval_ms=501)) is not None


def test_each_of_two_beats_with_one_number_has_its_own_envelope() -> None:
    seen = SeenBeats({})
    pair = (make_beat(5), make_beat(5, interval_ms=501))
    for beat, raw in pair:
        seen.add(beat, raw)
    assert [seen.envelope(beat) for beat, _ in pair] == [raw for _, raw in pair]


def test_the_evidence_id_does_not_depend_on_the_order_of_the_objects() -> None:
    assert evidence_id((b"one", b"other")) == evidence_id((b"other", b"one"))
    assert evidence_id((b"one", b"other")) != evidence_id((b"one", b"one"))


def test_reports_give_only_beats_of_one_key_and_number_a_common_cause() -> None:
    (beat, one), (_, twin), (_, later) = make_beat(1), make_beat(1, ttl_ms=1), make_beat(2)
    pairs = [
        ("EG803", one, twin),
        ("EG803", one, later),
        ("EG808", one, twin),
        ("EG803", builders.epoch_bytes(TRUST), one),
    ]
    latches = [
        Latch(reason=code, evidence=f"{number:032x}", envelopes=(first.decode(), second.decode()))
        for number, (code, first, second) in enumerate(pairs)
    ]
    told = equivocation.read_counters(["permit", "evidence.x", *equivocation.to_counters(latches)])
    assert told == [
        (latches[0].evidence, beat.issuer[:16]),
        *((latch.evidence, latch.evidence) for latch in latches[1:]),
    ]
