"""Drills with a sidecar of the first release."""

from tests.system.drills.harness.scripts import drill


@drill("sidecar-too-old")
def entries_are_forced_on_an_old_sidecar(fleet):
    fleet.prepare(services=("embed", "chat"))
    old = fleet.sidecars[1]
    old.configure({"sync": {"quorum": 2, "ttl": "4s", "skew": "500ms", "drift": "2000ppm"}})
    old.release = fleet.first_release()
    fleet.start()
    fleet.command("epoch", "issue", "--for", "embed", "--policy", "policy.yaml", "--force")
    fleet.expect_closed(old, reason="EG102")
    fleet.expect_finding("entries", "too old to read an epoch with entries: chat-")

    def upgrade():
        old.release = None
        old.restart()

    fleet.follow_runbook(upgrade)
