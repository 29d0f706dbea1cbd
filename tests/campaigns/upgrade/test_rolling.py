"""A fleet is upgraded and downgraded, one process after the other, while it serves requests."""

import json

import pytest

from tests.campaigns.upgrade.releases import CURRENT

pytestmark = [pytest.mark.redis, pytest.mark.slow, pytest.mark.short_lease]


async def replace_all(fleet, members, release):
    for member in members:
        await fleet.replace(member, release)


async def test_no_request_is_denied_while_a_fleet_is_upgraded_and_downgraded(fleet, earlier):
    """Both orders are tested, so that each old process works with each new one."""
    await replace_all(fleet, fleet.authorities, CURRENT)
    await fleet.expect_control(earlier)
    await replace_all(fleet, fleet.sidecars, CURRENT)
    await fleet.issue(CURRENT, "--keep")
    await fleet.expect_control(CURRENT)
    assert {sidecar.release.name for sidecar in fleet.sidecars} == {"current"}
    await replace_all(fleet, fleet.authorities, earlier)
    await fleet.expect_control(CURRENT)  # the last short beats are still on the peers
    await replace_all(fleet, fleet.sidecars, earlier)
    await fleet.load.stop()
    total = sum(fleet.load.answers.values())
    assert fleet.load.answers == {"200": total}
    assert total > 300

    for sidecar in fleet.sidecars:
        await sidecar.end()
        for release in (earlier, CURRENT):
            output = await fleet.run(
                release, "audit", "verify", f"{sidecar.name}/audit", "-o", "json"
            )
            assert json.loads(output)["result"] == "verified"
