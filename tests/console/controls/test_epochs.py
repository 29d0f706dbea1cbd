"""What the header says about observe mode and about looser epochs."""

import json

from msgspec.structs import replace

from sidecar.console.controls import epochs, trust_documents
from sidecar.console.controls.epochs import Modes
from sidecar.console.server.hidden import Hidden
from sidecar.core import canonical
from sidecar.core.objects.epoch import NO_DEMANDS
from sidecar.core.objects.trust import Role
from tests.support import builders, rotation

TRUST = builders.make_trust()
FILES = {canonical.digest(raw): raw for raw in (builders.POLICY, builders.ROUTES)}
REQUIRED = {"runtime": replace(NO_DEMANDS, model_digests={"weights": "a" * 64})}
ENFORCED, OBSERVED = Modes("enforced", "enforced", {}), Modes("observed", "observed", {})


def chain_of(*changes):
    """Return epochs with these fields, the newest first."""
    chain = [None]
    for one in changes:
        chain.append(builders.make_epoch(TRUST, chain[-1], **one))
    return [one.predicate for one in chain[:0:-1]]


def lines(*changes):
    return epochs.loosenings(chain_of(*changes), FILES.get, Hidden())


def test_a_dropped_requirement_stays_after_a_renewal_and_ends_when_it_is_restored():
    (dropped,) = lines(REQUIRED, {}, {})
    assert (dropped.answer, dropped.compare) == ("weaker", (1, 2))
    assert dropped.text == "Epoch 2 no longer requires the digest of the model files weights."
    assert lines(REQUIRED, {}, REQUIRED) == lines({}, REQUIRED) == lines({}) == []


def test_a_missing_policy_is_neither_enforced_nor_unchanged():
    chain = chain_of({}, {"policy_blob": b"lost"})
    found = [
        *epochs.observe_mode(epochs.modes_of(chain[0], FILES.get)),
        *epochs.loosenings(chain, FILES.get, Hidden()),
    ]
    assert [one.answer for one in found] == ["cannot tell"] * 2


def test_observe_mode_is_said_once():
    chain = chain_of({}, {"enforcement": "observe"})
    assert epochs.modes_of(chain[0], FILES.get) == OBSERVED
    assert epochs.loosenings(chain, FILES.get, Hidden()) == []


def test_a_sidecar_that_still_serves_under_an_observed_epoch_is_named():
    modes = epochs.with_sidecars(ENFORCED, [("chat", OBSERVED), ("embed", ENFORCED)])
    assert modes == Modes("partly observed", "enforced", {"chat": "partly observed"})
    (line,) = epochs.observe_mode(modes)
    assert (line.answer, "for chat," in line.text) == ("weaker", True)


def with_policy(**fields):
    raw = canonical.encode({**json.loads(builders.POLICY), **fields})
    FILES[canonical.digest(raw)] = raw
    return {"policy_blob": raw}


def test_a_new_permit_is_no_warning_and_a_doubt_ends_with_its_change():
    rules = json.loads(builders.POLICY)["rules"]
    wider = {"rules": [*rules, {**rules[0], "name": "mcp", "paths": ["/mcp"]}]}
    unclear = with_policy(rules=[{**rules[0], "stream_timeout_ms": 5}])
    assert [one.answer for one in lines({}, unclear)] == ["cannot tell"]
    (permit,) = (one for one in lines({}, unclear, {}, with_policy(**wider)) if one.compare[0] != 2)
    assert (permit.answer, permit.compare) == ("permits", (3, 4))


def test_a_lower_threshold_is_a_warning_until_it_is_restored_and_a_further_key_is_none():
    def following(before, count, threshold):
        body = builders.trust_body(roles={**builders.ROLES, Role.EPOCH: (count, threshold)})
        return (
            rotation.make_successor(before, roles=body.roles)
            if count == 3
            else (
                rotation.make_successor(before, {Role.EPOCH: builders.signers(Role.EPOCH, count)})
            )
        )

    def said(*chain):
        return [one[:2] for one in trust_documents.loosenings(chain, builders.NOW)]

    lowered = following(TRUST, 3, 1)
    text = "Trust document 2 needs 1 epoch key instead of 2 for an epoch."
    assert said(TRUST, lowered) == [("weaker", text)]
    assert said(TRUST, lowered, following(lowered, 3, 2)) == []
    assert [answer for answer, _ in said(TRUST, following(TRUST, 4, 2))] == ["permits"]
    assert [answer for answer, _ in said(lowered)] == ["cannot tell"]
