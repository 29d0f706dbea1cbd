"""Fixtures that run earlier releases together with the current code."""

import compileall
import functools
from contextlib import closing

import pytest

from tests.campaigns.upgrade.fleet import RollingFleet
from tests.campaigns.upgrade.operated_fleet import OperatedFleet
from tests.campaigns.upgrade.releases import FIRST, VERSIONS, released
from tests.system.drills.harness.runner import start_forks


@pytest.fixture(scope="session")
def unpack(tmp_path_factory):
    """Return a function that unpacks each release once."""

    @functools.cache
    def run(commit):
        release = released(commit, tmp_path_factory.mktemp("releases"))
        # With PYTHONDONTWRITEBYTECODE, each of its commands would compile its modules again.
        compileall.compile_dir(release.folder, quiet=2)
        return release

    return run


@pytest.fixture(scope="session")
def first(unpack):
    """Return the first release."""
    return unpack(FIRST)


@pytest.fixture(scope="session", params=VERSIONS)
def earlier(request, unpack):
    """Return each earlier release in turn."""
    return unpack(request.param)


@pytest.fixture
async def fleet(earlier, tmp_path):
    """Run a fleet that an earlier release has set up."""
    fleet = RollingFleet(tmp_path, earlier)
    try:
        await fleet.start()
        yield fleet
    finally:
        await fleet.close()


@pytest.fixture
def operated(earlier, tmp_path):
    """Run a fleet of an earlier release without load, with one authority and one sidecar."""
    with closing(start_forks()) as forks, closing(OperatedFleet(tmp_path, forks)) as fleet:
        fleet.set_up(earlier)
        yield fleet
