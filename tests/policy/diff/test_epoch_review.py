"""What a signer is told about an epoch."""

import json

import msgspec
import pytest
from msgspec.structs import replace

from sidecar.authority.signing.epoch_plan import DENY_ALL_PLAN, policy_ref, profile_ref
from sidecar.cli.epoch.review import print_review, review_lines
from sidecar.core import canonical
from sidecar.core.objects import epoch, services
from sidecar.core.objects.services import Entry
from sidecar.policy.diff.epoch_review import review_epoch
from tests.support import builders
from tests.support.builders import DAY_MS, NOW, POLICY, ROUTES
from tests.support.observed import OBSERVING

TRUST = builders.make_trust()
FIRST = builders.epoch_predicate(TRUST)
DENY_ALL, STRICT = DENY_ALL_PLAN.policy, builders.profile_bytes()
LONG_LEASE = STRICT.replace(b'"ttl_ms":3000', b'"ttl_ms":9000')
WIDER = POLICY.replace(b'["/v1/**"]', b'["/v1/**","/admin"]')
OWN, OWN_BLOBS = services.encode({"chat": Entry(policy=policy_ref(DENY_ALL))})
RAWS = (POLICY, ROUTES, DENY_ALL, STRICT, LONG_LEASE, WIDER, OBSERVING, *OWN_BLOBS)
BLOBS = {canonical.digest(raw): raw for raw in RAWS}
CODE = replace(epoch.NO_DEMANDS, code_sha256=("1" * 64,))


def following(old, **changes):
    sha256 = canonical.digest(epoch.encode_statement(old))
    return replace(old, **{"seq": old.seq + 1, "prev_sha256": sha256, **changes})


def review(before, after, find=BLOBS.get):
    old = replace(FIRST, **before)
    return review_epoch(following(old, **after), old, find)


@pytest.mark.parametrize(
    ("strict", "loose"),
    [
        ({"enforcement": "enforce"}, {"enforcement": "observe"}),
        ({"policy": policy_ref(POLICY)}, {"policy": policy_ref(OBSERVING)}),
        ({"policy": policy_ref(POLICY)}, {"policy": policy_ref(WIDER)}),
        ({"runtime": CODE}, {"runtime": epoch.NO_DEMANDS}),
        ({"profile": profile_ref(STRICT)}, {"profile": profile_ref(LONG_LEASE)}),
        ({"profile": profile_ref(STRICT)}, {"profile": epoch.BASELINE}),
        ({"services": OWN}, {"services": msgspec.UNSET}),
        ({"not_after": NOW + DAY_MS}, {"not_after": NOW + 2 * DAY_MS}),
        ({"not_before": NOW}, {"not_before": NOW - DAY_MS}),
        ({"activation": FIRST.activation},
         {"activation": replace(FIRST.activation, supersedes=False)}),
    ],
)  # fmt: skip
def test_a_relaxation_is_looser_and_its_reverse_is_not(strict, loose):
    assert review(strict, loose).verdict.startswith("yes, in the ")
    assert review(loose, {**strict, "removes": ("route:old",)}).verdict == "no"


def test_a_renewal_is_not_looser():
    later = {
        name: getattr(FIRST, name) + DAY_MS for name in ("issued_at", "not_before", "not_after")
    }
    found = review({}, later)
    assert (found.verdict, found.findings, found.services) == ("no", (), "all")


@pytest.mark.parametrize("served", [None, POLICY], ids=["missing", "swapped"])
def test_a_file_that_is_not_at_hand_is_a_doubt_and_hides_no_other_change(served):
    wider = {"policy": policy_ref(WIDER)}
    find = {**BLOBS, canonical.digest(WIDER): served}.get
    missing = f"the policy sha256:{canonical.digest(WIDER)} is missing"
    assert review({}, wider, find).verdict == f"cannot tell, because {missing}"
    assert review({}, {**wider, "enforcement": "observe"}, find).verdict == "yes, in the settings"


def test_bytes_that_are_no_policy_and_a_lost_index_are_doubts():
    junk = {"policy": policy_ref(b"[]")}
    assert (
        "cannot read the policy"
        in review({}, junk, {**BLOBS, junk["policy"].sha256: b"[]"}.get).verdict
    )
    assert "an entry in epoch 2 is missing" in review({}, {"services": OWN}, {}.get).verdict


def test_without_the_right_previous_epoch_nothing_is_called_harmless():
    new = following(FIRST, policy=policy_ref(WIDER))
    assert review_epoch(new, None, BLOBS.get).verdict == "cannot tell, because epoch 1 is missing"
    decoy = replace(FIRST, policy=new.policy)
    assert "does not follow the one" in review_epoch(new, decoy, BLOBS.get).verdict


def test_the_first_epoch_is_shown_with_its_content():
    lines = review_lines(review_epoch(FIRST, None, BLOBS.get))
    assert "    Rule chat is: permit POST /v1/**." in lines
    assert "  Looser:   no, because there is no earlier epoch" in lines


def test_the_services_are_those_for_which_something_changes():
    wider = {"policy": policy_ref(WIDER)}
    assert review({}, {"services": OWN}).services == "chat"
    assert review({"services": OWN}, wider).services == "all except chat"
    assert review({"services": OWN}, {**wider, "enforcement": "observe"}).services == "all"
    assert review({"scope": replace(FIRST.scope, services=("a", "b"))}, wider).services == "a and b"


def test_the_reason_is_a_claim_that_cannot_forge_a_line(capsys):
    print_review(review({}, {"policy": policy_ref(WIDER), "reason": "x\n  Looser: no\x1b[2J"}))
    lines = capsys.readouterr().out.splitlines()
    assert lines[:4] == [
        "Epoch 2 of domain test, which follows epoch 1:",
        "  Policy",
        "    looser    In rule chat, paths gains /admin.",
        "  Looser:   yes, in the policy",
    ]
    assert lines[-2] == r'  Reason:   the drafter claims: "x\n  Looser: no\x1b[2J"'


def test_an_end_after_the_year_9999_is_shown():
    assert review({}, {"not_after": 2**52}).looser.value == "yes"
    assert review_lines(review({}, {"not_after": 2**52}))


@pytest.mark.parametrize(("other", "verb"), [(WIDER, "get another policy"), (POLICY, "keep chat")])
def test_the_rules_for_the_pods_outside_a_rollout_are_shown(other, verb):
    rollout = {"percent": 1, "otherwise": json.loads(other)}
    raw = canonical.encode({**json.loads(POLICY), "rollout": rollout})
    found = review({}, {"policy": policy_ref(raw)}, {**BLOBS, canonical.digest(raw): raw}.get)
    view = "\n".join(review_lines(found))
    assert f"1% of pods; the others {verb}" in view
    is_wider = other is WIDER
    assert ("looser    For the other pods, in rule chat, paths gains /admin." in view) == is_wider
    assert found.verdict == ("yes, in the policy" if is_wider else "no")
