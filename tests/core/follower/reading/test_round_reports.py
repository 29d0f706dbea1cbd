"""A change of state starts a round that reports it."""

from sidecar.core.objects import report
from tests.core.follower.delivery.pod_rig import WHO
from tests.core.follower.reading.timed_rig import TimedRig
from tests.core.follower.rig import A


def test_the_first_lease_is_reported_at_once() -> None:
    rig = TimedRig()
    rig.run(30)
    raw = rig.peers[A].values[WHO.pod_keys("test", A).report]
    assert report.open_report(raw, "test").body.state == "running"
