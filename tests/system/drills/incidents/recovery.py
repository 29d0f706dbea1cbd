"""Drills with lost disks, restored backups and lost keys."""

import json
import shutil

from sidecar.deployment.local_fleet import configuration
from tests.support.waiting import wait_until
from tests.system.drills.harness.members import Member
from tests.system.drills.harness.scripts import drill


def verified(fleet, *options):
    return json.loads(fleet.command("governance", "verify", "-o", "json", *options).out)


def entries(fleet):
    listed = json.loads(fleet.command("governance", "log", "-o", "json").out)["entries"]
    return [(one["type"], one["number"]) for one in listed]


def issue_epochs(fleet, count):
    for _ in range(count):
        fleet.command("epoch", "renew", "--yes", "--watch")


def lose_disk(fleet, backup):
    """Kill the authority, and return a copy of the log that it had published."""
    verified(fleet)  # waits until the public files have the newest records
    fleet.authority.kill()
    published = fleet.authority.copy_state("published")
    fleet.authority.replace_state(backup)
    return published


def restore(fleet, backup):
    issue_epochs(fleet, 2)
    published = lose_disk(fleet, backup)
    fleet.expect_closed(reason="EG102")
    fleet.follow_runbook(fleet.authority.start)
    fleet.authority.expect_event("authority", fact="governance-restored", level="warning")
    verified(fleet, "--url", fleet.authority.url, "--dir", published)
    assert [number for kind, number in entries(fleet) if kind == "epoch"] == [1, 2, 3]


@drill("restore-an-authority/hot-backup")
def the_backup_was_taken_while_the_authority_ran(fleet):
    fleet.start()
    restore(fleet, fleet.authority.copy_state("backup"))


@drill("restore-an-authority/cold-backup")
def the_backup_was_taken_after_a_stop(fleet):
    fleet.prepare()
    fleet.launch()
    wait_until(lambda: fleet.authority.status().get("committed"), "the first beat")
    fleet.authority.stop()
    backup = fleet.authority.copy_state("backup")
    fleet.authority.start()
    fleet.add_load(fleet.sidecar)
    restore(fleet, backup)


@drill("restore-an-authority/no-backup")
def only_the_keys_are_left(fleet):
    fleet.start()
    restore(fleet, None)


def lose_the_copies_on_the_peers(fleet):
    for peer in fleet.peers:
        peer.client.delete(*peer.client.keys("*:governance:*"))


def start_without_the_log(fleet):
    lose_the_copies_on_the_peers(fleet)
    fleet.authority.start()
    line = fleet.authority.expect_event("authority", fact="governance-lost", level="error")
    assert "epochgate governance recover" in line["detail"]
    fleet.expect_closed(reason="EG102")


@drill("authority-lost-its-log")
def no_copy_of_the_log_is_left(fleet):
    fleet.start()
    published = lose_disk(fleet, None)
    start_without_the_log(fleet)
    assert "continued: " in fleet.follow_runbook(REASON="ticket 42")
    assert [kind for kind, _ in entries(fleet)] == ["gap", "recovered", "trust", "epoch"]
    (warning,) = verified(fleet, "--url", fleet.authority.url, "--dir", published)["warnings"]
    assert "ticket 42" in warning


@drill("authority-lost-its-log/another-copy")
def a_newer_copy_is_in_the_state_folder(fleet):
    fleet.start()
    backup = fleet.authority.copy_state("backup")
    issue_epochs(fleet, 1)
    published = lose_disk(fleet, backup)
    start_without_the_log(fleet)
    shutil.copytree(published / "governance", fleet.authority.state / "governance-copy")
    assert "restored: " in fleet.follow_runbook(REASON="ticket 42")
    assert not verified(fleet, "--url", fleet.authority.url, "--dir", published)["warnings"]


@drill("authority-lost-its-log/first-release")
def the_first_release_has_stored_no_copy(fleet):
    fleet.prepare()
    fleet.authority.configure({"beat": {"ttl": "4s"}})
    fleet.authority.release = fleet.first_release()
    fleet.start()
    assert "signs beats, so" in fleet.command("governance", "recover", "--accept-loss").out
    lose_disk(fleet, None)
    fleet.authority.release = None
    fleet.authority.start()
    fleet.expect_closed(reason="EG102")
    assert "continued: " in fleet.follow_runbook(REASON="ticket 42")


@drill("authority-and-peers-lost")
def the_beat_numbers_have_grown_since_the_backup(fleet):
    fleet.prepare()
    fleet.launch()
    wait_until(lambda: fleet.authority.status().get("committed"), "the first beat")
    fleet.wait_for_copies()
    backup = fleet.authority.copy_state("backup")
    for _ in range(2):
        fleet.authority.restart()
        wait_until(lambda: fleet.authority.status().get("committed"), "a beat")
    fleet.add_load(fleet.sidecar)
    lose_disk(fleet, backup)
    for peer in fleet.peers:
        peer.client.flushall()
    fleet.expect_closed(reason="EG102")

    def start_with_the_new_keys():
        for role in ("beat", "log"):
            (new,) = (fleet.folder / "new-keys").glob(f"{role}-*.key")
            new.replace(fleet.folder / f"keys/{role}-1.key")
        fleet.authority.start()

    fleet.follow_runbook(start_with_the_new_keys, NEW_KEYS="new-keys", DRAFT="trust-2.draft.json")


@drill("two-governance-histories")
def a_backup_is_started_against_other_peers(fleet):
    """A restore test with the real keys, whose log later reaches a peer of the fleet."""
    fleet.start()
    backup = fleet.authority.copy_state("backup")
    issue_epochs(fleet, 1)
    elsewhere = [{**peer.entry, "url": peer.entry["url"][:-1] + "1"} for peer in fleet.peers]
    twin = fleet.add_authority({"peers": elsewhere}, keys=1)
    twin.replace_state(backup)
    twin.start()
    copy = twin.state / "governance"
    old = (backup / "governance/checkpoint").read_bytes()
    wait_until(lambda: (copy / "checkpoint").read_bytes() != old, "the twin writes its log")
    twin.stop()
    client = fleet.peers[0].client
    client.set(min(client.keys("*:governance:*"), key=len), (copy / "checkpoint").read_bytes())
    fleet.authority.expect_event("authority", fact="governance-forked")
    wait_until(lambda: verified_or_none(fleet), "the conflict is on record")
    output = fleet.follow_runbook(None, AUTHORITY_URL=fleet.authority.url, OTHER_COPY=copy)
    assert "differ from record 3 on" in output
    assert "has also signed another history" in output


def verified_or_none(fleet):
    return fleet.run("governance", "verify").status == 0


def replace_the_log_key(fleet, after):
    fleet.start()
    old = verified(fleet)["log"]

    def put_the_key_in_place():
        (new,) = (fleet.folder / "new-keys").glob("log-*.key")
        after(lambda: new.replace(fleet.folder / "keys/log-1.key"))
        checkpoint = fleet.authority.state / "governance/tiles/checkpoint"
        wait_until(
            lambda: checkpoint.exists() and old["origin"] not in checkpoint.read_text(),
            "the new log",
        )

    fleet.follow_runbook(put_the_key_in_place, NEW_KEYS="new-keys", DRAFT="trust-2.draft.json")
    first = (fleet.authority.state / "governance/00000000.jsonl").read_text().splitlines()[0]
    earlier = fleet.authority.state / f"governance-{old['origin'].rpartition('/')[2]}"
    assert json.loads(first)["detail"]["previous"] == {
        name: value
        for name, value in verified(fleet, "--dir", earlier)["log"].items()
        if name != "vkey"
    }


@drill("replace-a-log-key")
def the_running_authority_takes_the_key(fleet):
    replace_the_log_key(fleet, lambda replace: replace())


@drill("replace-a-log-key/restart")
def the_authority_is_restarted_with_the_key(fleet):
    def restart(replace):
        fleet.authority.stop()
        replace()
        fleet.authority.start()

    fleet.prepare(authorities=2)  # a restart on a busy machine can take longer than a lease
    replace_the_log_key(fleet, restart)


@drill("root-keys-lost", is_new_root=True)
def the_fleet_moves_to_a_new_domain(fleet):
    fleet.start()
    for number in (2, 3):
        (fleet.folder / f"keys/root-{number}.key").unlink()
    old, new_trust = fleet.sidecar, {"trust": {"file": str(fleet.folder / "new/trust.json")}}

    def start_the_authority():
        ports = {"status": fleet.free_address(), "public": fleet.free_address()}
        keys = {role: f"keys/{role}-1.key" for role in ("beat", "log")}
        spec = configuration.merge(
            fleet.authority.spec, {**new_trust, "listen": ports, "keys": keys}
        )
        file = fleet.folder / "new/authority.yaml"
        fleet.authorities.append(Member("authority", "authority", file, spec, fleet.starter))
        fleet.authorities[-1].start()

    def replace_the_sidecar():
        # The new file alone changes nothing, and the sidecar says why.
        shutil.copy(fleet.folder / "trust.json", fleet.folder / "old-trust.json")
        shutil.copy(fleet.folder / "new/trust.json", fleet.folder / "trust.json")
        new = fleet.add_sidecar("chat", new_trust)
        new.start()
        fleet.add_load(new)
        problem = wait_until(lambda: old.events("trust_file"), "the sidecar says why")[-1][
            "problem"
        ]
        assert "epochgate explain root-keys-lost" in problem
        fleet.remove_load(old)
        old.stop()

    fleet.follow_runbook(
        start_the_authority, replace_the_sidecar,
        NEW_DOMAIN="prod-2", NEW_FOLDER="new", POLICY="policy.yaml", ROUTES="routes.yaml",
    )  # fmt: skip
    fleet.authority.stop()
