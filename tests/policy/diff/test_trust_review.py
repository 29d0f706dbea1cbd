"""Which changes of a trust document are looser."""

import pytest
from msgspec.structs import replace

from sidecar.authority.signing import trust_edits
from sidecar.core.objects.trust import Mark, Quorum, Role
from sidecar.policy.diff.trust_review import review_trust, still_loosened
from tests.support import builders, rotation
from tests.support.builders import DAY_MS, NOW, ROLES

BODY = builders.trust_body()
EPOCH_KEY = builders.signer(Role.EPOCH).key_id


def with_role(role, count, threshold):
    return builders.trust_body(roles={**ROLES, role: (count, threshold)})


def with_limits(**changes):
    return replace(BODY, limits=replace(BODY.limits, **changes))


@pytest.mark.parametrize(
    ("strict", "loose", "clause"),
    [
        (BODY, with_role(Role.EPOCH, 3, 1), "needs 1 epoch key instead of 2 for an epoch"),
        (BODY, with_role(Role.ROOT, 3, 1), "needs 1 root key instead of 2"),
        (BODY, with_role(Role.RESUME, 3, 1), "for the end of a halt"),
        (with_role(Role.HALT, 2, 1), with_role(Role.HALT, 2, 2), "needs 2 halt keys instead of 1"),
        (BODY, with_role(Role.EPOCH, 4, 2), "lets the further key"),
        (with_limits(ttl_max_ms=30_000), with_limits(ttl_max_ms=600_000), "of 10m instead of 30s"),
        (with_limits(skew_max_ms=500), with_limits(skew_max_ms=0), "clock skew"),
        (replace(BODY, quorum=Quorum(n=3, r=3, w=2)), BODY, "if 2 instead of 3 peers agree"),
        (replace(BODY, floors=rotation.floors(Mark(seq=5, sha256="a" * 64))), BODY, "below 5"),
        (BODY, replace(BODY, expires=BODY.expires + DAY_MS), "is valid for"),
        (builders.trust_body(not_after={Role.EPOCH: NOW}), BODY, "without an end"),
        (trust_edits.revoke_key(BODY, EPOCH_KEY, "stolen", NOW), BODY, "no longer refuses"),
    ],
)
def test_a_relaxation_is_looser_and_its_reverse_is_not(strict, loose, clause):
    verdict = review_trust(strict, loose).verdict
    assert (verdict.startswith("yes, it "), clause in verdict) == (True, True), verdict
    assert review_trust(loose, strict).verdict == "no"


def test_a_renewal_is_not_looser_and_other_keys_cannot_be_told():
    renewed = replace(BODY, issued_at=BODY.issued_at + DAY_MS, expires=BODY.expires + DAY_MS)
    assert review_trust(BODY, renewed).verdict == "no"
    keys = {Role.EPOCH: rotation.other_keys(Role.EPOCH)}
    replaced = rotation.make_successor(builders.make_trust(), keys).body
    assert "who holds a new epoch key" in review_trust(BODY, replaced).verdict


def test_a_stricter_part_of_a_field_does_not_hide_a_looser_one():
    (change,) = review_trust(BODY, with_limits(ttl_max_ms=600_000, drift_ppm=9000)).changes
    assert (change.name, change.mark) == ("limits", "looser")


def test_a_loosening_ends_when_a_later_version_takes_it_back():
    lowered = with_role(Role.EPOCH, 3, 1)
    review = review_trust(BODY, replace(lowered, limits=with_limits(ttl_max_ms=600_000).limits))
    assert [len(still_loosened(review, BODY, later)) for later in (lowered, BODY)] == [1, 0]
