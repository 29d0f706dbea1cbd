"""The fields of a beat, and the reasons against one."""

import msgspec
import pytest

from sidecar.core.instant import WallMs
from sidecar.core.issuer import beat_builder
from sidecar.core.issuer.beat_builder import IssuerConfig
from sidecar.core.issuer.events import Condition
from sidecar.core.issuer.state import IssuerState
from sidecar.core.objects import beat, halt, trust
from sidecar.core.objects.trust import Role, Trust
from tests.support import builders, rotation
from tests.support.builders import NOW

TRUST = builders.make_trust()
KEY = builders.signer(Role.BEAT)
EPOCH = builders.make_epoch(TRUST)


def build(issued: IssuerState, ttl_ms: int = 3000) -> beat.BeatBody:
    config = IssuerConfig(KEY.key_id, KEY.public, (), ttl_ms, 250)
    return beat_builder.build_beat(
        TRUST, config, issued, EPOCH, builders.beat_body(TRUST, EPOCH).fleet, NOW
    )


def test_a_beat_has_all_fields_of_the_protocol() -> None:
    issued = IssuerState(TRUST, KEY.key_id, None)
    assert build(issued) == builders.beat_body(TRUST, EPOCH, ttl_ms=3000, interval_ms=250)


@pytest.mark.parametrize(("asked", "said"), [(3000, 3000), (4000, 4000), (90_000, 4000)])
def test_the_signed_limit_shortens_the_ttl_of_a_beat(asked: int, said: int) -> None:
    assert build(IssuerState(TRUST, KEY.key_id, None), asked).ttl_ms == said


@pytest.mark.parametrize(
    ("kind", "state"), [("global", "halt"), ("drill", "run"), ("service", "run")]
)
def test_only_global_halts_set_the_state_halt(kind: str, state: str) -> None:
    issued = IssuerState(TRUST, KEY.key_id, None)
    scope = msgspec.convert({"kind": kind, "value": "x"}, halt.Scope)
    issued.add_orders([builders.make_order(TRUST, scope=scope)])
    said = build(issued)
    assert (said.state, said.halts.seq, said.halts.sha256) == (state, 1, issued.halts.sha256)


# --- when there is none


SETTING = IssuerConfig(KEY.key_id, KEY.public, (), 3000, 250)


def refusals(under: Trust = TRUST, at: int = NOW, *, answered: int = 2) -> set[Condition]:
    issued = IssuerState(TRUST, KEY.key_id, None)
    issued.adopt_epoch(EPOCH, builders.epoch_bytes(TRUST))
    found = beat_builder.refusal_conditions(under, SETTING, issued, answered, WallMs(at))
    return {fact for fact, detail in found.items() if detail}


def trust_with_key_end(not_after: int) -> Trust:
    """Return a trust document in which the beat key expires at a given time."""
    keys = {Role.BEAT: [KEY]}
    return rotation.make_successor(TRUST, keys, not_after=not_after, issued_at=NOW)


def test_there_is_no_refusal_without_a_fault() -> None:
    assert refusals() == set()


def test_a_retired_or_revoked_key_issues_no_beat() -> None:
    retired = rotation.make_successor(TRUST, {Role.BEAT: rotation.other_keys(Role.BEAT, 2)})
    gone = trust.Revoked(keyid=KEY.key_id, reason="stolen", at=NOW)
    revoked = rotation.make_successor(TRUST, revoked=(gone,))
    assert refusals(retired) == refusals(revoked) == {Condition.KEY_RETIRED}


def test_a_key_issues_no_beat_from_five_beats_before_it_expires() -> None:
    """The clocks of sidecars may differ."""
    ends = NOW + builders.DAY_MS
    early = ends - beat_builder.LAST_BEATS * SETTING.interval_ms
    assert refusals(trust_with_key_end(ends), early - 1) == set()
    assert refusals(trust_with_key_end(ends), early) == {Condition.KEY_EXPIRED}
    assert refusals(trust_with_key_end(ends), ends + 1) == {Condition.KEY_EXPIRED}


@pytest.mark.parametrize(
    ("life_ms", "warned_ms"),
    [(builders.DAY_MS, builders.DAY_MS // 10), (100 * builders.DAY_MS, builders.DAY_MS)],
)
def test_there_is_a_warning_a_day_or_a_tenth_of_its_lifetime_before_a_key_expires(
    life_ms: int, warned_ms: int
) -> None:
    under = trust_with_key_end(NOW + life_ms)
    assert beat_builder.expiry_warning(under, SETTING, WallMs(NOW + life_ms - warned_ms - 1)) == ""
    said = beat_builder.expiry_warning(under, SETTING, WallMs(NOW + life_ms - warned_ms))
    assert KEY.key_id[:16] in said
    assert beat_builder.expiry_warning(under, SETTING, WallMs(NOW + life_ms - 5)) == said, (
        "told once"
    )
    assert beat_builder.expiry_warning(TRUST, SETTING, NOW) == ""


def test_too_few_replies_do_not_mean_that_there_is_no_epoch() -> None:
    assert refusals(answered=1) == {Condition.TOO_FEW_PEERS}
    empty = IssuerState(TRUST, KEY.key_id, None)
    for answered, fact in ((1, Condition.TOO_FEW_PEERS), (2, Condition.NO_EPOCH)):
        found = beat_builder.refusal_conditions(TRUST, SETTING, empty, answered, NOW)
        assert {one for one, detail in found.items() if detail} == {fact}
