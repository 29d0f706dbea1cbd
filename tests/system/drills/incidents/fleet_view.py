"""Faults that the fleet view has to show as clients see them."""

import re

from sidecar.gate.recording.audit_log import INSTANCE_KEY
from sidecar.runtime.host import signer
from tests.support import mounted
from tests.support.waiting import wait_until
from tests.system.drills.harness.scripts import drill

DENY_ALL = """\
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: demo}
spec:
  rules:
    - {name: chat, action: permit, methods: [POST], paths: [/v1/chat/completion]}
"""


def expect_waiting_fails(fleet, pattern):
    waited = fleet.run("wait", "--epoch", "1", "--timeout", "100ms")
    assert (waited.status, bool(re.search(pattern, waited.err))) == (124, True), waited.text


@drill("closed-sidecar")
def one_disk_is_full_and_no_divergence_is_permitted(fleet):
    fleet.prepare(services=("chat", "embed"))
    fleet.sidecar.configure({"audit": {"dir": "audit-disk/log"}})
    disk = fleet.small_disk(fleet.folder / "audit-disk", "4m")
    fleet.start()
    keys = [signer.load(one.state / INSTANCE_KEY).key_id for one in fleet.sidecars]
    listed = [word for key_id in keys for word in ("--instance", key_id)]
    fleet.command("epoch", "issue", "--keep", "--yes", "--max-diverged", "0", *listed)
    fleet.command("wait", "--epoch", "2")
    ballast = mounted.fill(disk)
    while not fleet.request(fleet.sidecar).denial:  # the log uses up the space it has reserved
        pass
    fleet.expect_closed(fleet.sidecar, reason="EG702")
    expect_waiting_fails(fleet, r"1 of 2 .* behind: chat-\w+ \(contained, epoch 2 EG702: disk\)")
    fleet.expect_finding("sidecars", "contained EG702")
    output = fleet.follow_runbook(ballast.unlink, CODE="EG702", EPOCH=2)
    assert re.search(r"chat-\w+ denies requests with EG702 .* at fault: disk", output), output


@drill("closed-sidecar/old-authority")
def a_sidecar_without_a_follower_closes_no_other(fleet):
    """The first release counts each report that names no epoch as diverged."""
    fleet.prepare(services=("chat", "embed"))
    fleet.authority.configure({"beat": {"ttl": "4s"}})
    fleet.authority.release = fleet.first_release()
    fleet.start(epoch=("--max-diverged", "0"))
    sidecar, marks = fleet.sidecar, fleet.sidecar.state / "marks.json"
    fleet.remove_load(sidecar)
    sidecar.stop()
    intact = marks.read_bytes()
    marks.write_bytes(intact[:-1])
    sidecar.start()
    fleet.add_load(sidecar, denial="EG405")
    fleet.expect_closed(sidecar, reason="EG405")
    expect_waiting_fails(fleet, r"1 of 2 .* behind: chat-\w+ \(quarantined.*: stored state\)")
    # The limit on divergence applies after 8 s, and the last lease would end 3.5 s later.
    other = fleet.sidecars[1]
    wait_until(lambda: span_s(fleet.requests(other)) > 12, "the other sidecar has served for 12 s")

    def restore():
        sidecar.stop()
        marks.write_bytes(intact)
        sidecar.start()

    fleet.follow_runbook(restore, CODE="EG405", EPOCH=1)


def span_s(requests):
    return requests[-1].sent - requests[0].sent


@drill("silent-sidecar")
def a_sidecar_is_killed(fleet):
    fleet.start(services=("chat", "embed"))
    fleet.sidecar.kill()
    fleet.expect_closed(fleet.sidecar, reason="no response")
    expect_waiting_fails(fleet, r"1 of 2 .* behind: chat-\w+ \(silent")
    fleet.expect_finding("sidecars", "no new report from chat-", result="warning")
    output = fleet.follow_runbook(fleet.sidecar.start, EPOCH=1)
    assert re.search(r"chat-\w+ +chat +silent", output), output


@drill("silent-authority")
def one_of_two_authorities_is_away(fleet):
    fleet.start(authorities=2)
    away, sidecar = fleet.authorities[1], fleet.sidecar
    name = wait_until(away.status, "the second authority runs")["beat_key"][:16]
    series = f'epochgate_authority_up{{authority="{name}"}}'
    wait_until(lambda: sidecar.metric(series) == 1, "the sidecar gets its beats")
    away.kill()
    sidecar.expect_event("authority_state", authority=name, state="silent")
    fleet.expect_finding("authorities", f"authority {name} is silent", result="warning")
    assert sidecar.metric(series) == 0
    assert not sidecar.events("peer", result="EG103")
    assert f"warning: authority {name} is silent" in fleet.command("status").out
    assert f"warning: authority {name} is silent" in fleet.follow_runbook(away.start, EPOCH=1)
    sidecar.expect_event("authority_state", authority=name, state="up")


@drill("silent-authority/the-only-one")
def the_only_authority_is_away(fleet):
    fleet.start()
    fleet.authority.kill()
    fleet.expect_closed(reason="EG102")
    fleet.expect_finding("authorities", "0 authorities sign beats")
    assert {peer["result"] for peer in fleet.sidecar.status()["peers"].values()} == {"ok"}
    output = fleet.follow_runbook(fleet.authority.start, EPOCH=1)
    assert re.search(r"denies requests with EG102 .* at fault: authority \w{16};", output), output


def shift_a_clock(fleet, ms, words):
    fleet.start(services=("chat", "embed"))
    sidecar = fleet.sidecar
    sidecar.shift_clock(ms)
    fleet.expect_denials(sidecar)
    sidecar.expect_event("clock", level="warning")
    wait_until(
        lambda: (
            abs(sidecar.metric("epochgate_clock_offset_seconds") - ms / 1000) < 0.4
        ),  # a round that was slow adds its delay to it
        "the metric shows the offset",
    )
    assert re.search(f"the clock of this machine is .* {words}", fleet.command("status").out)
    fleet.expect_finding("clocks", "sidecar chat-")
    output = fleet.follow_runbook(lambda: sidecar.shift_clock(0))
    assert re.search(rf"warning: the clock of chat-\w+ is [\d.]+ s {words}", output), output


@drill("wrong-clock")
def a_clock_is_three_seconds_ahead(fleet):
    shift_a_clock(fleet, 3000, "ahead of")


@drill("wrong-clock/behind")
def a_clock_is_three_seconds_behind(fleet):
    shift_a_clock(fleet, -3000, "behind")


@drill("denials-after-an-epoch")
def a_policy_that_denies_everything_is_rolled_out(fleet):
    fleet.start()
    wait_until(lambda: len(fleet.requests(fleet.sidecar)) > 20, "there is traffic")
    (fleet.folder / "typo.yaml").write_text(DENY_ALL)
    issued = fleet.run("epoch", "issue", "--policy", "typo.yaml", "--keep", "--yes", "--watch")
    assert issued.status == 1, issued.text
    assert re.search(r"chat +0% of \d+ +100% of \d+ +risen", issued.out), issued.text
    fleet.expect_closed(reason="EG204")
    output = fleet.follow_runbook(REASON="drill")
    assert re.search(r"chat +[\d.]+% of \d+ +0% of \d+ +ok", output), output
