"""New fields of signed objects in a fleet in which processes of the first release run."""

import json

import pytest

from sidecar.terminal import BAD_DATA
from tests.campaigns.services.domain import running_fleet, write_policy
from tests.support.waiting import wait_until

pytestmark = pytest.mark.short_lease


def replace(fleet, sidecar, release):
    fleet.remove_load(sidecar)
    sidecar.release = release
    sidecar.restart()
    fleet.add_load(sidecar)


def test_entries_are_refused_until_the_upgrade_and_removed_before_a_downgrade(tmp_path, first):
    with running_fleet(tmp_path) as fleet:
        fleet.prepare(services=("chat", "embed"), authorities=2)
        chat, old_authority = fleet.sidecar, fleet.authorities[1]
        # The first release has no defaults for these.
        chat.configure({"sync": {"quorum": 2, "ttl": "4s", "skew": "500ms", "drift": "2000ppm"}})
        old_authority.configure({"beat": {"ttl": "4s"}})
        chat.release = old_authority.release = first
        fleet.start()
        wait_until(lambda: len(fleet.peers[0].beats("prod")) == 2, "both authorities sign")
        issue = ("epoch", "issue", "--for", "embed", "--policy", write_policy(fleet, "embed"))

        refused = fleet.run(*issue)
        assert refused.status == BAD_DATA
        assert "2 running processes are older: authority " in refused.err
        assert f"{chat.status()['instance']} (version 0.1.0)" in refused.err
        assert "embed-" not in refused.err

        replace(fleet, chat, None)
        assert "1 running process is older: authority " in fleet.run(*issue).err
        old_authority.release = None
        old_authority.restart()
        wait_until(lambda: fleet.run(*issue).status == 0, "the upgraded fleet takes entries")
        fleet.command("wait", "--epoch", 2)

        fleet.command("epoch", "issue", "--remove", "entry:*")
        fleet.command("wait", "--epoch", 3)
        replace(fleet, chat, first)
        fleet.command("epoch", "renew")
        fleet.command("wait", "--epoch", 4)
        fleet.expect_serving()
        first.run(
            "audit",
            "verify",
            chat.state / "audit",
            "--key-file",
            chat.state / "audit/log.vkey",
            cwd=tmp_path,
        )


def test_names_of_key_holders_are_refused_until_the_upgrade(tmp_path, first):
    with running_fleet(tmp_path) as fleet:
        fleet.prepare(services=("chat",), authorities=2)
        chat, old_authority = fleet.sidecar, fleet.authorities[1]
        chat.configure({"sync": {"quorum": 2, "ttl": "4s", "skew": "500ms", "drift": "2000ppm"}})
        old_authority.configure({"beat": {"ttl": "4s"}})
        chat.release = old_authority.release = first
        fleet.start()
        wait_until(lambda: len(fleet.peers[0].beats("prod")) == 2, "both authorities sign")
        key = json.loads(fleet.command("trust", "show", "-o", "json").out)["signers"][0]
        fleet.command("trust", "set-holder", key, "--name", "Ada", "--out", "named.json")

        refused = fleet.run("trust", "sign", "named.json")
        assert refused.status == BAD_DATA
        assert "2 running processes are older: authority " in refused.err
        fleet.command("trust", "sign", "named.json", "--force")
        assert fleet.run("trust", "publish", "named.json").status == BAD_DATA
        fleet.expect_serving()

        old_authority.release = None
        old_authority.restart()
        fleet.remove_load(chat)
        fleet.command("trust", "publish", "named.json", "--force", "--no-update-file")
        wait_until(lambda: chat.status()["state"] != "running", "the old sidecar denies")
        chat.release = None
        chat.restart()
        wait_until(
            lambda: chat.status().get("trust_version") == 2, "the upgraded sidecar has the names"
        )
        fleet.add_load(chat)
        fleet.expect_serving()
