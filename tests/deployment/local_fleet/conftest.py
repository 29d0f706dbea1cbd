"""A fleet whose files are written and whose processes are not started."""

import pytest

from sidecar.deployment.local_fleet.configuration import Timing
from sidecar.deployment.local_fleet.fleet import Fleet

TIMING = Timing(ttl=60_000, skew=100, interval=200, publish=100, poll=50, timeout=3000)


@pytest.fixture(scope="package")
def fleet(tmp_path_factory):
    fleet = Fleet(tmp_path_factory.mktemp("fleet"), "test", TIMING)
    fleet.add_sidecar("first")
    fleet.add_sidecar("second", {"sync": {"freshness": "both"}, "region": "there"})
    fleet.prepare()
    yield fleet
    fleet.close()
