"""Drills of the audit log: no space, a log of another key, and the review of a halt."""

import json
import re
import shutil

from tests.support import mounted
from tests.support.waiting import wait_until
from tests.system.drills.harness import load
from tests.system.drills.harness.scripts import drill

SMALL = {"segmentSize": "64KiB"}


def send_until_denied(fleet):
    """Send requests in addition to the load, so that the log grows faster."""
    for _ in range(5000):
        if fleet.request(fleet.sidecar).denial:
            return


@drill("used-up-audit-budget")
def the_log_reaches_its_budget_without_a_sink(fleet):
    fleet.prepare()
    fleet.sidecar.configure({"audit": {**SMALL, "diskBudget": "1MiB"}})
    fleet.start()
    send_until_denied(fleet)
    fleet.expect_closed(reason="EG708")
    fleet.expect_finding("disk", "audit prune --archive.*add a sink")
    fleet.follow_runbook(None, ARCHIVE="archive")
    fleet.expect_serving()
    fleet.command("audit", "verify")
    archived = json.loads(fleet.command("audit", "verify", "archive", "-o", "json").out)
    assert archived["pruned"] == 0, "the archive has every record from the first one"
    counted = json.loads(fleet.command("audit", "stats", "--reason", "EG708", "-o", "json").out)
    assert counted["records"]["gap"] == 1


@drill("full-audit-disk")
def the_log_fills_its_disk(fleet):
    fleet.prepare()
    fleet.sidecar.configure({"audit": {**SMALL, "diskBudget": "0"}})
    fleet.small_disk(fleet.sidecar.state, "1500k")
    fleet.start()
    send_until_denied(fleet)
    fleet.expect_closed(reason="EG702")
    fleet.follow_runbook(None, None, ARCHIVE="archive")
    fleet.expect_serving()
    fleet.command("audit", "verify")


@drill("full-audit-disk/other-files")
def other_files_fill_the_disk(fleet):
    fleet.prepare()
    fleet.sidecar.configure({"audit": SMALL})
    disk = fleet.small_disk(fleet.sidecar.state)
    fleet.start()
    ballast = mounted.fill(disk)
    send_until_denied(fleet)
    fleet.expect_closed(reason="EG702")

    def make_room():
        ballast.unlink()
        wait_until(lambda: not fleet.request(fleet.sidecar).denial, "the gate opens by itself", 5)

    fleet.follow_runbook(make_room, None, ARCHIVE="archive")
    fleet.expect_serving()


@drill("audit-log-of-another-key")
def the_state_folder_is_new_and_the_audit_folder_is_not(fleet):
    fleet.prepare()
    sidecar, folder = fleet.sidecar, fleet.folder / "audit"
    sidecar.configure({"audit": {"dir": str(folder)}, "drain": {"delay": "0ms"}})
    fleet.start()
    fleet.remove_load(sidecar)
    sidecar.stop()
    shutil.rmtree(sidecar.state)
    sidecar.start()
    fleet.add_load(sidecar, denial="EG701")
    fleet.expect_closed(reason="EG701")
    fleet.expect_finding("disk", "belongs to another instance key.*move")
    fleet.expect_output("belongs to another instance key", "status")
    fleet.follow_runbook(sidecar.restart, AUDIT_DIR=folder, OLD_LOG="old-log")
    fleet.expect_serving()
    fleet.command("audit", "verify", "old-log")


@drill("review-after-a-halt")
def a_halt_is_cleared_and_reviewed(fleet):
    fleet.start()
    with load.connect(fleet.sidecar.url) as connection:
        connection.request("POST", "/v1/chat/completions", '{"stream": true, "max_tokens": 5000}')
        stream = connection.getresponse()
        halted = fleet.command("halt", "--reason", "bad model", "--by", "ada", "-o", "json")
        fleet.expect_closed(reason="EG901")
        stream.close()
    halt_id = json.loads(halted.out)["halt_id"]
    fleet.repair(lambda: fleet.command("clear", halt_id, "--reason", "replaced", "--by", "bob"))
    fleet.expect_serving()
    output = fleet.follow_runbook(HALT_ID=halt_id)
    assert re.search(rf'clear of {halt_id} .*says it is: "bob"', output), output
    cut = stream.getheader("x-epochgate-decision-id")
    assert re.search(rf"outcome abort EG901 .* id={cut}\n", output), output
