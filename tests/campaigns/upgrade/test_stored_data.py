"""The current code opens all that an earlier release has stored, and continues with it.

The earlier release writes the data anew in each run, because signed objects expire. State folders
and peers are then opened apart from each other, so that neither can make up for the other.
"""

import json
from types import SimpleNamespace

import pytest

from tests.campaigns.services.domain import write_policy
from tests.campaigns.upgrade.operated_fleet import CONFIG
from tests.campaigns.upgrade.releases import CURRENT, FIRST
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.redis, pytest.mark.slow]


def write_history(fleet, release):
    """Use each kind of signed object. The last halt stays in force."""
    epoch = fleet.issue(release, "--keep")
    if release.name != FIRST:
        epoch = fleet.issue(release, "--for=chat", "--policy", write_policy(fleet, "own"))
    fleet.expect_epoch(epoch)
    fleet.add_witness_key(release)
    wait_for_second_trust_document(fleet)
    cleared = fleet.halt(release)
    fleet.expect_answer("EG901")
    fleet.clear(release, cleared)
    fleet.expect_answer("")
    fleet.check_halt(release)
    in_force = fleet.halt(release)
    fleet.expect_answer("EG901")
    wait_until(
        lambda: in_force in str(governance_log(fleet, release)), "the authority has logged it"
    )
    policy, entries = fleet.sidecar.status()["policy"], governance_log(fleet, release)
    return SimpleNamespace(epoch=epoch, halt_id=in_force, policy=policy, entries=entries)


def wait_for_second_trust_document(fleet):
    wait_until(
        lambda: fleet.sidecar.status().get("trust_version") == 2, "the sidecar has version 2"
    )


def governance_log(fleet, release):
    return fleet.read(release, "governance", "log", "--url", fleet.authority.url, *CONFIG)[
        "entries"
    ]


def audit_records(fleet, release):
    output = fleet.use(release, "audit", "query", fleet.sidecar.state / "audit", "-o", "json")
    return [json.loads(line) for line in output.splitlines()]


def contains(new, old):
    """Return whether JSON output has all of an earlier one; a later release may add fields."""
    if isinstance(old, dict):
        return all(key in new and contains(new[key], value) for key, value in old.items())
    if isinstance(old, list):
        return len(new) == len(old) and all(map(contains, new, old))
    return new == old


def expect_halt(fleet, halt_id):
    fleet.expect_answer("EG901")
    state = fleet.sidecar.status()
    assert ([one["id"] for one in state["halts"]], state["trust_version"]) == ([halt_id], 2)


def expect_longer_log(fleet, history):
    """Check that the governance log has gone on after its old entries."""

    def longer_log():
        entries = governance_log(fleet, CURRENT)
        return entries if len(entries) > len(history.entries) else None

    # A sidecar may obey an order before the authority has logged it.
    logged = wait_until(longer_log, "the governance log has a new entry")
    # What a listing adds from the envelopes may be missing, because they are saved a moment later.
    old = [
        {key: one[key] for key in ("index", "ts", "type", "sha256", "by")}
        for one in history.entries
    ]
    assert contains(logged[: len(old)], old)
    fleet.use(CURRENT, "governance", "verify", "--url", fleet.authority.url, *CONFIG)


def start_from_peers(fleet, history, earlier):
    """Start processes that have only the keys on the peers, and the first trust document."""
    # The first release keeps no copy of the governance log there, so a new log needs another key.
    has_copy = earlier.name != FIRST
    fleet.authority.configure({"keys": {"log": f"keys/log-{1 if has_copy else 2}.key"}})
    for member in (fleet.sidecar, fleet.authority):
        member.replace_state()
        fleet.replace(member, CURRENT)
    # A sidecar obeys a halt at once, but uses a newer trust document only after it has stored it.
    wait_for_second_trust_document(fleet)
    expect_halt(fleet, history.halt_id)
    fleet.clear(CURRENT, history.halt_id)
    fleet.expect_epoch(history.epoch)
    assert contains(fleet.sidecar.status()["policy"], history.policy)
    if has_copy:
        expect_longer_log(fleet, history)
    fleet.authority.configure({"keys": {"log": "keys/log-1.key"}})


def start_from_state_folders(fleet, history, states, earlier):
    """Start the sidecar without peers. Then let the authority fill empty peers for a new one."""
    for process in (fleet.sidecar, fleet.authority, *fleet.peers):
        process.kill()
    for member, state in states.items():
        member.replace_state(state)
    fleet.sidecar.start()
    expect_halt(fleet, history.halt_id)
    fleet.sidecar.stop()

    for process in (*fleet.peers, fleet.authority):
        process.start()
    wait_until(
        lambda: history.halt_id in fleet.run("halts", "-ojson").out, "the peers have the halt"
    )
    if earlier.name == FIRST:  # its state folder has the epoch, but not these files
        fleet.use(CURRENT, "policy", "publish", "policy.yaml", "routes.yaml")
    fleet.add_sidecar("chat").start()
    fleet.sidecar.start()
    fleet.expect_answer("EG901")
    fleet.clear(CURRENT, history.halt_id)
    fleet.expect_epoch(history.epoch)
    fleet.expect_epoch(fleet.issue(CURRENT, "--keep"))
    expect_longer_log(fleet, history)


def test_keys_on_the_peers_state_folders_and_logs_open_whole(operated, earlier):
    fleet, members = operated, (operated.sidecar, operated.authority)
    history = write_history(fleet, earlier)
    assert [member.stop() for member in members] == [0, 0]
    states = {member: member.copy_state(f"copy-of-{member.name}") for member in members}
    records = audit_records(fleet, earlier)
    assert {record.get("decision") for record in records} == {None, "permit", "deny"}

    assert audit_records(fleet, CURRENT) == records
    for command in (("halts", *CONFIG), ("epoch", "show", *CONFIG)):
        old, new = (fleet.read(release, *command) for release in (earlier, CURRENT))
        assert contains(new, old), (old, new)
    start_from_peers(fleet, history, earlier)
    start_from_state_folders(fleet, history, states, earlier)

    assert fleet.sidecar.stop() == 0
    continued = audit_records(fleet, CURRENT)
    assert continued[: len(records)] == records != continued
    found = fleet.read(CURRENT, "audit", "verify", fleet.sidecar.state / "audit")
    assert found["result"] == "verified"
