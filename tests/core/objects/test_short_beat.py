"""A short beat and a frame give the envelope of the whole beat, byte for byte."""

import pytest

from sidecar.core import envelope
from sidecar.core.objects import short_beat
from sidecar.core.objects.beat import FleetSummary, parse_unverified
from sidecar.core.objects.short_beat import Frame
from sidecar.core.objects.trust import LogHead
from tests.support import builders

TRUST = builders.make_trust()
EPOCH = builders.make_epoch(TRUST)
LOG = LogHead(origin='a "lög"\n', size=0, root="0" * 64)
FIRST = builders.beat_bytes(TRUST, EPOCH, gov_log=LOG)
LATER = builders.beat_bytes(
    TRUST, EPOCH, seq=2**53 - 1, issued_at=7, prev_sha256="a" * 64,
    fleet=FleetSummary(root="b" * 64, size=20_000, expected=20_001, diverged=3),
    gov_log=LogHead(origin=LOG.origin, size=9, root="c" * 64),
)  # fmt: skip
FRAME, SHORT = Frame(parse_unverified(FIRST)), short_beat.encode(LATER)


@pytest.mark.parametrize("whole", [FIRST, LATER], ids=["first", "later"])
def test_the_envelope_is_rebuilt_from_205_bytes(whole: bytes) -> None:
    short = short_beat.encode(whole)
    body, sealed = FRAME.rebuild(short)
    assert (len(short), body, envelope.encode(sealed)) == (205, parse_unverified(whole), whole)


@pytest.mark.parametrize(
    "short",
    [
        SHORT[:-1], SHORT + b"x", b"\x02" + SHORT[1:],
        SHORT[:9] + bytes(8) + SHORT[17:], SHORT[:9] + (2**53).to_bytes(8) + SHORT[17:],
        short_beat.encode(builders.beat_bytes(TRUST, EPOCH, gov_log=LOG, state="halt")),
    ],
    ids=["cut", "long", "form", "number-0", "number-too-high", "frame"],
)  # fmt: skip
def test_other_bytes_do_not_fit(short: bytes) -> None:
    assert FRAME.rebuild(short) is None
