"""What the lists of several days and authorities show for a period."""

import pytest

from sidecar.audit_report import governance
from sidecar.audit_report.period import Period
from tests.audit_report.builders import Authority, Pod, listed
from tests.support.builders import DAY_MS, NOW


@pytest.fixture
def authority(tmp_path):
    """Three days, each with a pod of its own."""
    authority = Authority(tmp_path / "state")
    authority.files = [
        authority.write_list([listed(Pod(tmp_path, number, at=at))], [(at, at + 1000)])
        for number, at in enumerate((0, DAY_MS, 2 * DAY_MS))
    ]
    return authority


def read(authority, day, *others):
    period = Period(NOW + day * DAY_MS, NOW + day * DAY_MS + 5000)
    folders = [authority.folder, *others]
    return governance.load(folders, authority.trust_file, period=period).instances, period


def test_a_period_has_only_its_instances_and_another_authority_fills_a_gap(authority, tmp_path):
    other = Authority(tmp_path / "other")
    pod = Pod(tmp_path, 0)
    pod.add("stop", at=3000)
    lists, period = read(authority, 0, other.write([pod], since=500, until=4000))
    assert lists.during(period) == [listed(pod)]
    assert [(one.since_ms, one.until_ms) for one in lists.gaps(period)] == [
        (NOW + 4000, NOW + 5000)
    ]


def test_a_removed_day_is_a_fault_of_this_day_only(authority):
    authority.files[1].unlink()
    faults = [
        lists.faults_during(period) for lists, period in (read(authority, n) for n in range(3))
    ]
    assert [len(one) for one in faults] == [0, 1, 0]


def test_an_older_version_of_a_day_is_a_fault(authority):
    authority.write_list([], [(DAY_MS, DAY_MS + 1)])
    lists, period = read(authority, 1)
    assert "is not the one that" in lists.faults_during(period)[0]


def test_the_list_of_one_day_does_not_pass_as_that_of_another(authority):
    authority.files[2].write_bytes(authority.files[1].read_bytes())
    lists, period = read(authority, 2)
    assert "does not verify" in lists.faults_during(period)[0]
