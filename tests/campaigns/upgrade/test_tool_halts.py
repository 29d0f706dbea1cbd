"""Earlier releases cannot read a halt of a tool, and do what the command says about them."""

import pytest

from sidecar.terminal import BAD_DATA
from tests.campaigns.upgrade.operated_fleet import CONFIG, keys
from tests.campaigns.upgrade.releases import CURRENT, VERSIONS, before_third
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.redis, pytest.mark.slow]

HALT = ("halt", *CONFIG, "--reason=test", "--scope=tool:wipe", *keys("halt", 1))


@before_third
def test_the_halt_is_refused_and_after_a_forced_one_an_upgrade_opens_the_gate(operated, earlier):
    fleet = operated
    name = fleet.sidecar.status()["instance"]
    wait_until(lambda: name in fleet.use(CURRENT, "status", *CONFIG), "the sidecar reports")
    refused = fleet.run(*HALT)
    assert refused.status == BAD_DATA
    assert "2 running processes are older: authority" in refused.err
    assert f"{name} (version {VERSIONS[earlier.name]})" in refused.err

    halt_id = fleet.read(CURRENT, *HALT, "--force")["halt_id"]
    wait_until(lambda: "EG609" in "".join(fleet.sidecar.lines()), "the sidecar sees the halt")
    fleet.expect_answer("")
    fleet.replace(fleet.authority, CURRENT)
    fleet.expect_answer("EG907")

    cleared = fleet.run("clear", halt_id, *CONFIG, *keys("resume"))
    assert (cleared.status, name in cleared.err.partition("warning")[2]) == (0, True)
    fleet.replace(fleet.sidecar, CURRENT)
    fleet.expect_answer("")
