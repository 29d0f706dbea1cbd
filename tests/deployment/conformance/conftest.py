"""A deployment whose sidecars ignore every fault, shared by all tests of this folder."""

import asyncio

import pytest

from sidecar.deployment.conformance.check import BrokenError
from sidecar.deployment.local_fleet.fleet import running
from tests.deployment.conformance.deaf import DeafDeployment
from tests.system.integration.forks import forked_fleets


@pytest.fixture(scope="package")
def deaf(tmp_path_factory):
    deployment = DeafDeployment(tmp_path_factory.mktemp("deaf"))
    with forked_fleets(), running(deployment):
        deployment.prepare()
        asyncio.run(deployment.launch())
        yield deployment


@pytest.fixture
def complaint_of(deaf):
    """Run a check that has to break on the deaf deployment, and return its complaint."""

    def run(check):
        async def run_connected():
            await deaf.restore()
            async with deaf.connected():
                await check.run(deaf)

        with pytest.raises((BrokenError, BaseExceptionGroup)) as caught:
            asyncio.run(run_connected())
        error = caught.value
        while isinstance(error, BaseExceptionGroup):
            (error,) = error.exceptions
        assert isinstance(error, BrokenError)
        return str(error)

    return run
