"""Sidecars of two releases obey the commands and the authority of either release."""

import pytest

from tests.campaigns.upgrade.operated_fleet import CONFIG, SIDECAR_TIMES
from tests.campaigns.upgrade.releases import CURRENT
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.redis, pytest.mark.slow]


def test_halts_clears_drills_and_epochs_of_either_release_reach_all_sidecars(operated, earlier):
    fleet = operated
    fleet.add_sidecar("chat", SIDECAR_TIMES).start()
    fleet.expect_answer("")
    halts = []
    for authority, other in (earlier, CURRENT), (CURRENT, earlier):
        fleet.expect_epoch(fleet.issue(other, "--keep"))
        fleet.check_halt(authority)
        fleet.check_halt(other)
        halts.append(fleet.halt(other))
        fleet.expect_answer("EG901")
        fleet.clear(authority, halts[-1])
        fleet.expect_answer("")

        halts.append(fleet.halt(authority))
        fleet.expect_answer("EG901")
        fleet.replace(fleet.authority, other)
        wait_until(lambda: fleet.authority.get("/readyz")[0] == 200, "the next authority is ready")
        assert {fleet.request(one).denial for one in fleet.sidecars} == {"EG901"}
        fleet.clear(other, halts[-1])
        fleet.expect_answer("")

    for release in (earlier, CURRENT):
        listed = fleet.use(release, "halts", *CONFIG, "-o", "json")
        assert all(halt_id in listed for halt_id in halts)
        fleet.use(release, "governance", "verify", "--url", fleet.authority.url, *CONFIG)
    for sidecar in fleet.sidecars:
        assert sidecar.stop() == 0
        for release in (earlier, CURRENT):
            found = fleet.read(release, "audit", "verify", sidecar.state / "audit")
            assert found["result"] == "verified"
