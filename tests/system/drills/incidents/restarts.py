"""Drills in which a process ends, or does not serve after its restart."""

from tests.support.waiting import wait_until
from tests.system.drills.harness.drill import LEASE_S
from tests.system.drills.harness.scripts import drill


@drill("only-authority-down")
def the_only_authority_is_killed(fleet):
    fleet.start()
    fleet.authority.kill()
    fleet.expect_closed(reason="EG102", within_s=LEASE_S + 1)
    fleet.follow_runbook(fleet.authority.start)
    fleet.command("governance", "verify")


@drill("only-authority-down/restarted-at-once")
def a_supervisor_restarts_the_only_authority_before_the_leases_end(fleet):
    fleet.start()
    fleet.authority.kill()
    fleet.repair(fleet.authority.start)


def cut_in_half(file):
    content = file.read_bytes()
    file.write_bytes(content[: len(content) // 2])


@drill("damaged-authority-state")
def the_only_authority_restarts_with_half_of_its_state_file(fleet):
    fleet.start()
    authority = fleet.authority
    authority.kill()
    cut_in_half(authority.state / "authority.json")
    authority.start()
    wait_until(lambda: authority.has_ended, "the authority ends")
    assert "authority.json: damaged" in authority.lines()[-1]
    fleet.expect_closed(reason="EG102")
    fleet.follow_runbook(authority.start, STATE_DIR=authority.state)
    fleet.command("governance", "verify")


@drill("damaged-sidecar-state")
def a_sidecar_restarts_with_half_of_its_state_file(fleet):
    fleet.start(services=("chat", "chat"))
    sidecar = fleet.sidecar
    instance = sidecar.status()["instance"]
    fleet.remove_load(sidecar)
    sidecar.stop()
    cut_in_half(sidecar.state / "marks.json")
    sidecar.start()
    fleet.add_load(sidecar, denial="EG405")
    fleet.expect_closed(sidecar, reason="EG405")
    fleet.expect_output("marks.json .* cannot be used.*explain damaged-sidecar-state", "status")
    fleet.follow_runbook(sidecar.restart, STATE_DIR=sidecar.state)
    assert sidecar.status()["instance"] == instance
    fleet.command("audit", "verify")
