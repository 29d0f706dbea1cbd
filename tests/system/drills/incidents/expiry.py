"""Drills in which a signed object expires."""

from tests.system.drills.harness.scripts import drill


@drill("expired-epoch")
def the_epoch_expires(fleet):
    fleet.start()
    # A renewed epoch lives as long as this one, and has to outlast the drill.
    fleet.command("epoch", "issue", "--keep", "--not-after", "12s")
    fleet.expect_closed(reason="EG102|EG109")
    fleet.expect_finding("expiry", "epoch 2 .*expired.*epochgate epoch renew")
    fleet.follow_runbook(REASON="drill")


def publish_next_version(fleet, *options):
    fleet.command("trust", "renew", *options)
    for verb in ("sign", "publish"):
        fleet.command("trust", verb, "trust-2.draft.json")


@drill("expired-trust-document")
def the_trust_document_expires(fleet):
    fleet.start()
    publish_next_version(fleet, "--expires", "8s")
    fleet.expect_closed()
    fleet.expect_finding("expiry", "trust document 2 expired")
    fleet.follow_runbook(LIFETIME="365d")


@drill("expired-trust-document/beat-keys")
def the_beat_keys_expire(fleet):
    fleet.start(trust=("--beat-not-after", "12s"))
    fleet.expect_closed()
    fleet.expect_finding("expiry", "beat key .* expired")
    fleet.follow_runbook(LIFETIME="365d")
