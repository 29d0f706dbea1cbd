"""Measured digests are compared with those in the epoch."""

from dataclasses import replace
from typing import Any

import msgspec
import pytest

from sidecar.core.decision.snapshot import CLOSED, Hold, HoldKind
from sidecar.core.follower.runtime_integrity import Measurement, RuntimeIntegrity, check_measurement
from sidecar.core.instant import Now
from sidecar.core.objects import epoch, report
from sidecar.core.objects.epoch import NO_DEMANDS, Runtime
from sidecar.core.reason import Reason
from sidecar.runtime.config.keys import FILES_MAX
from tests.support.builders import make_epoch, make_trust, now

MAX_AGE_MS = 5_000
ONE, TWO = "1" * 64, "2" * 64
FOUND = Measurement(ONE, ONE, "sha256:one", {"weights": ONE, "gone": None}, now(0), 7)
CODE, CONFIG, MODEL, STALE = (
    Reason.CODE_DIGEST_MISMATCH,
    Reason.CONFIG_DIGEST_MISMATCH,
    Reason.MODEL_DIGEST_MISMATCH,
    Reason.INTEGRITY_STALE,
)


def demands(**changes: Any) -> Runtime:
    return msgspec.structs.replace(NO_DEMANDS, **changes)


@pytest.mark.parametrize(
    ("says", "expected"),
    [
        (demands(), ()),
        (demands(code_sha256=(ONE,)), ()),
        (demands(code_sha256=(TWO, ONE)), ()),
        (demands(code_sha256=(TWO,)), (CODE,)),
        (demands(image_digests=("sha256:one",)), ()),
        (demands(image_digests=("sha256:two",)), (CODE,)),
        (demands(code_sha256=(TWO,), image_digests=("sha256:two",)), (CODE,)),
        (demands(config_sha256=(ONE,)), ()),
        (demands(config_sha256=(TWO,)), (CONFIG,)),
        (demands(model_digests={"weights": ONE}), ()),
        (demands(model_digests={"weights": TWO}), (MODEL,)),
        (demands(model_digests={"weights": ONE, "undeclared": ONE}), (MODEL,)),
        (demands(model_digests={"gone": ONE}), (MODEL,)),
        (
            demands(code_sha256=(TWO,), config_sha256=(TWO,), model_digests={"weights": TWO}),
            (CODE, CONFIG, MODEL),
        ),
    ],
)
def test_a_digest_that_the_epoch_requires_must_match_the_measurement(
    says: Runtime, expected: tuple[Reason, ...]
) -> None:
    assert check_measurement(says, FOUND, now(0), MAX_AGE_MS) == expected


@pytest.mark.parametrize(
    ("says", "expected"),
    [
        (demands(code_sha256=(ONE,)), (CODE,)),
        (demands(image_digests=("sha256:one",)), (CODE,)),
        (demands(config_sha256=(ONE,)), (CONFIG,)),
    ],
)
def test_an_unknown_digest_is_a_mismatch(says: Runtime, expected: tuple[Reason, ...]) -> None:
    unknown = replace(FOUND, code_sha256=None, config_sha256=None, image_digest=None)
    assert check_measurement(says, unknown, now(0), MAX_AGE_MS) == expected


@pytest.mark.parametrize(
    ("at", "expected"),
    [
        (now(0), ()),
        (now(MAX_AGE_MS), ()),
        (now(MAX_AGE_MS + 1), (STALE,)),
        (now(-1), (STALE,)),
        (Now(now(0).boot, now(10 * MAX_AGE_MS).wall), ()),  # the wall clock has no say
    ],
)
def test_a_measurement_ages_by_the_boot_clock(at: Now, expected: tuple[Reason, ...]) -> None:
    assert check_measurement(demands(code_sha256=(ONE,)), FOUND, at, MAX_AGE_MS) == expected


def test_a_missing_measurement_is_stale_only_if_the_epoch_requires_one() -> None:
    assert check_measurement(demands(code_sha256=(ONE,)), None, now(0), MAX_AGE_MS) == (STALE,)
    assert check_measurement(NO_DEMANDS, None, now(0), MAX_AGE_MS) == ()
    assert check_measurement(NO_DEMANDS, FOUND, now(MAX_AGE_MS * 2), MAX_AGE_MS) == ()


def test_an_old_mismatch_has_both_reasons() -> None:
    says = demands(code_sha256=(TWO,))
    assert check_measurement(says, FOUND, now(MAX_AGE_MS + 1), MAX_AGE_MS) == (CODE, STALE)


def test_there_are_no_holds_without_a_lease() -> None:
    """The reason why there is no lease is more useful."""
    demanding = make_epoch(make_trust(), runtime=demands(code_sha256=(TWO,)))
    integrity = RuntimeIntegrity(MAX_AGE_MS)
    integrity.latest = FOUND
    assert integrity.check(demanding.predicate.runtime, now(0)) == (CODE,)
    assert integrity.holds(CLOSED, now(0)) == ()
    assert integrity.holds(replace(CLOSED, epoch=demanding), now(0)) == ()
    assert Hold(CODE, HoldKind.PASSING) not in CLOSED.holds


def test_each_required_digest_is_checked() -> None:
    """A new field in the epoch must not be ignored."""
    assert set(Runtime.__struct_fields__) == {
        "image_digests", "code_sha256", "config_sha256", "model_digests",
    }  # fmt: skip
    assert demands() == epoch.NO_DEMANDS


def test_the_largest_measurement_fits_into_a_report() -> None:
    integrity = RuntimeIntegrity(MAX_AGE_MS)
    assert (integrity.evidence, integrity.for_report) == ({}, report.NOT_MEASURED)
    integrity.latest = FOUND
    assert set(integrity.evidence) == {"code", "config", "models"}
    integrity.latest = replace(FOUND, code_sha256=None)
    assert "code" not in integrity.evidence
    names = [f"{number:063}" for number in range(FILES_MAX)]
    integrity.latest = Measurement(ONE, ONE, "x" * 512, dict.fromkeys(names, ONE), now(0), 1)
    said = integrity.for_report
    assert said == msgspec.convert(msgspec.to_builtins(said), report.Measured)
    assert len(msgspec.json.encode(said)) * 4 // 3 < report.MAX_BYTES // 2
