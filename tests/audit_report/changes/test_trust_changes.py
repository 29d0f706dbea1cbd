"""New versions of the trust document in the report."""

import pytest

from sidecar.core.objects.trust import Role
from tests.audit_report.builders import Authority
from tests.audit_report.changes.test_weakening import sections_of
from tests.support import builders
from tests.support.rotation import with_holders

LOWERED = {**builders.ROLES, Role.EPOCH: (builders.ROLES[Role.EPOCH][0], 1)}
CLAUSE = "needs 1 epoch key instead of 2 for an epoch"


@pytest.fixture
def authority(tmp_path):
    first = builders.make_trust(keys=with_holders({(Role.ROOT, 1): "Then"}))
    authority = Authority(tmp_path / "authority", first)
    authority.next_trust(at=100, roles=LOWERED, keys=with_holders({(Role.ROOT, 1): "Later"}))
    return authority


def test_a_lower_threshold_is_looser_and_names_the_root_keys_as_the_version_before(authority):
    (change,) = sections_of(authority)[2].changes
    assert (change.looser, change.loosened) == ("yes", (CLAUSE,))
    assert ("epoch threshold", "2", "1") in [(one.name, one.old, one.new) for one in change.values]
    assert ("Then" in str(change.signed_by), "Later" in str(change.signed_by)) == (True, False)


def test_later_reports_name_it_until_a_version_restores_the_threshold(authority):
    authority.next_trust(at=200, roles=LOWERED)
    authority.next_trust(at=300)
    assert [one.loosened for one in sections_of(authority, since=250)[2].earlier] == [(CLAUSE,)]
    assert sections_of(authority, since=350)[2].earlier == ()
