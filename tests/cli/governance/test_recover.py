"""`epochgate governance recover`, `verify` and `check`, against a real authority."""

import json
import shutil
import signal

import pytest
from click.testing import CliRunner

from sidecar.cli.check import commands as checks
from sidecar.cli.check import governance_checks
from sidecar.cli.check.deployment import Deployment, Files
from sidecar.cli.check.observation import Observation
from sidecar.cli.governance import recover
from sidecar.cli.governance.commands import governance
from sidecar.cli.options.peer_options import PeerOptions
from sidecar.core.objects import beat
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from tests.authority.test_run import Authority
from tests.support import builders
from tests.support.valkey import HOST
from tests.support.waiting import wait_until
from tests.system.integration.harness import LIMIT_S, Hand

pytestmark = [pytest.mark.campaign, pytest.mark.redis, pytest.mark.slow]


class Site:
    """An authority with a log key, and its peers."""

    def __init__(self, folder, peers):
        self.hand = Hand(peers, roles={**builders.ROLES, Role.WITNESS: (1, 1)})
        self.folder = folder
        self.authority = Authority(
            folder / "authority", self.hand, 1, state={"dir": "state"},
            keys={role: f"{role}.key" for role in ("beat", "log", "witness")},
            listen={"status": f"{HOST}:0", "public": f"{HOST}:0"},
        )  # fmt: skip
        for role in (Role.LOG, Role.WITNESS):
            builders.signer(role).save(self.authority.folder / f"{role.value}.key")
        self.config = self.authority.folder / "authority.yaml"
        self.state = self.authority.folder / "state"

    def issue_epoch(self):
        """Publish an epoch, and wait until a beat names it and the public files have it."""
        epoch = self.hand.put_epoch()
        self.hand.put(redis_keys.head_key("test"), epoch.sha256.encode())
        head = wait_until(
            lambda: (one := self.beat()) and one.epoch.seq == epoch.seq and one.gov_log
        )
        file = self.state / "governance/tiles/checkpoint"
        wait_until(lambda: file.exists() and int(file.read_text().split("\n")[1]) >= head.size)

    def beat(self):
        raw = self.hand.clients[0].get(self.hand.beat_key)
        return raw and beat.parse_unverified(raw)

    def copy(self, name):
        ignore = shutil.ignore_patterns("*.new", "authority.*")
        return shutil.copytree(self.state, self.folder / name, ignore=ignore)

    def lose_records(self, backup):
        """Go back to a backup, and remove the copies on the peers."""
        self.authority.end(signal.SIGKILL)
        shutil.rmtree(self.state)
        shutil.copytree(backup, self.state)
        for client in self.hand.clients:
            client.delete(*client.keys("*:governance:*"))

    def start_and_fail(self):
        before = len(list(self.authority.facts()))
        self.authority.start()

        def errors():
            lines = list(self.authority.facts())[before:]
            return [one for one in lines if one.get("fact") == "governance-lost"]

        return wait_until(errors)[0]

    def run(self, *words):
        return CliRunner().invoke(governance, [*map(str, words), "--config", str(self.config)])

    def finding(self):
        target = PeerOptions(None, self.config, ()).resolve()
        fleet = Observation(target.trust, servers={"p1": {}})
        with checks.check.make_context("check", []):
            (found,) = governance_checks.governance_logs(Deployment(Files(target), fleet, None, 0))
        return found


@pytest.fixture
def site(tmp_path, valkeys, monkeypatch):
    """Epoch 1 is in the folder `old`, and epochs 1 and 2 are in the folder `new`."""
    monkeypatch.setattr(recover, "WAIT_MS", LIMIT_S * 1000)
    site = Site(tmp_path, valkeys)
    try:
        site.authority.start()
        site.issue_epoch()
        site.copy("old")
        site.issue_epoch()
        site.copy("new")
        yield site
    finally:
        site.authority.end(signal.SIGKILL)
        site.hand.close()


def test_lost_records_are_taken_from_another_copy_even_if_the_loss_is_accepted(site, tmp_path):
    assert site.run("recover", "--accept-loss").stdout.startswith("intact: ")
    assert site.finding().text.startswith("3 peers have a complete copy")
    last = site.beat().gov_log
    site.lose_records(tmp_path / "old")
    line = site.start_and_fail()
    assert line["level"] == "error"
    assert "signed 4 records" in line["detail"]
    assert site.finding().result == "failed"
    assert "epochgate governance recover" in site.finding().advice

    refused = site.run("recover", "--from", tmp_path / "old")
    assert refused.exit_code == 1
    assert "(the longest has 3)" in refused.stdout
    assert site.beat().gov_log == last

    done = site.run("recover", "--accept-loss", "--from", tmp_path / "new/governance/tiles")
    assert (done.exit_code, done.stdout[:10]) == (0, "restored: "), done.output
    assert "signs beats again" in done.stdout
    assert site.beat().gov_log.origin == last.origin
    assert site.run("verify", "--dir", site.state, "--dir", tmp_path / "new").exit_code == 0


def test_an_accepted_loss_begins_a_log_with_a_new_origin_that_names_the_lost_one(site, tmp_path):
    last = site.beat().gov_log
    site.lose_records(tmp_path / "old")
    site.start_and_fail()
    builders.signer(Role.LOG, 9).save(tmp_path / "other.key")
    refused = site.run("recover", "--accept-loss", "--key", tmp_path / "other.key")
    assert (refused.exit_code, "--key of the log key" in refused.stdout) == (1, True)

    done = site.run("recover", "--accept-loss", "--reason", "ticket 42", "-o", "json")
    (outcome,) = json.loads(done.stdout)["logs"]
    assert (done.exit_code, outcome["result"], outcome["signing"]) == (0, "continued", True)
    assert site.beat().gov_log.origin == last.origin.replace("/governance/", "/governance-2/")
    gap, *rest = json.loads(site.run("log", "--dir", site.state, "-o", "json").stdout)["entries"]
    assert (gap["type"], gap["origin"], gap["number"], gap["sha256"]) == (
        "gap", last.origin, last.size, last.root,
    )  # fmt: skip
    assert [one["type"] for one in rest] == ["recovered", "trust", "epoch"]
    assert "given up as lost: ticket 42" in site.run("verify", "--dir", site.state).stdout
    assert "is continued as" in site.run("verify", "--dir", tmp_path / "new").stdout
    assert site.run("recover", "--accept-loss").stdout.startswith("intact: ")


def test_a_second_history_fails_against_every_trace_of_the_first(site, tmp_path):
    """The peers have forgotten everything, so the authority itself cannot notice the restore."""

    def witness():
        lines = [one for one in site.authority.facts() if one["event"] == "public_listening"]
        return "--witness-url", f"http://{lines[-1]['address']}"

    old, new = tmp_path / "old", tmp_path / "new"
    assert "has cosigned" in site.run("verify", "--dir", site.state, *witness()).stdout
    assert "begins with the 3 records" in site.run("verify", "--dir", new, "--dir", old).stdout
    shutil.copytree(site.state / "witness", old / "witness", dirs_exist_ok=True)
    site.lose_records(old)
    for client in site.hand.clients:
        client.delete(site.hand.beat_key)
    site.authority.start()
    site.issue_epoch()
    assert site.run("verify", "--dir", site.state).exit_code == 0
    for options in (("--dir", new), ("--checkpoint", new / "governance/checkpoint"), witness()):
        done = site.run("verify", "--dir", site.state, *options)
        assert (done.exit_code, "two histories" in done.stdout) == (80, True), done.output
    assert "two histories" in site.run("recover", "--from", new).stdout
