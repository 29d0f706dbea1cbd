"""Commands say what a trust document would stop."""

import json
from pathlib import Path

import pytest

from sidecar.cli.trust import fleet_view
from sidecar.core.instant import Now
from sidecar.core.issuer import governance
from sidecar.core.objects.trust import LogHead, Role
from sidecar.core.peers import redis_keys
from sidecar.runtime.host import clock
from sidecar.terminal import BAD_DATA
from tests.support.builders import beat_bytes, signer

pytestmark = pytest.mark.redis

NEW = "--generate 2 --out-keys new"


def key(role, *numbers):
    return " ".join(signer(role, number).key_id[:16] for number in numbers)


def test_only_changes_that_stop_instances_name_them(operator, monkeypatch):
    monkeypatch.setattr(fleet_view, "SETTLE_MAX_S", 0)
    name = operator.put_running_fleet()
    operator.fleet.servers[2].stop()
    for edit, text, denied in [
        (f"rotate --role beat {NEW}", None, []),
        (f"rotate --role epoch {NEW}", None, []),
        ("renew", None, []),
        (f"revoke {key(Role.BEAT, 2)} --reason unused", None, []),
        (f"revoke {key(Role.BEAT, 1)} --reason used", "would lose their beat keys", [name]),
        ("set --beat-not-after 0s", "would lose their beat keys", [name]),
        ("set --beat-not-after 30s", "all beat keys expire by", []),
        ("set-threshold --role beat 2", "beats of 2 authorities, but only 1", [name]),
        ("set --read-quorum 3", "3 peers would have to agree", [name]),
        ("set --write-quorum 3", "3 peers would have to store", []),
        ("set --ttl-max 1s", "leases could end between beats", [name]),
        ("set --skew-max 4s", "leases could end between beats", [name]),
        ("set --expires 0s", "has expired", [name]),
        ("set --expires 365s", "earlier than version 1", []),
        (f"revoke {key(Role.RESUME, 1, 2, 3)} --reason x", "no halt could be cleared", []),
    ]:
        said = json.loads(operator.run(f"trust {edit} PEERS -o json").stdout)
        assert said["denied"] == denied, edit
        assert text in said["warnings"][0] if text else not said["warnings"], (edit, said)
        Path(said["draft"]).unlink()


def test_an_epoch_that_was_issued_after_the_draft_is_noticed_at_publication(operator):
    """Sidecars fall back to the floor whenever epoch keys change, even if keys are only added."""
    name = operator.put_running_fleet()
    operator.run(f"trust rotate --role epoch {NEW} PEERS")
    operator.put_epoch()
    said = operator.enact(2).stderr
    assert "epoch 2 is in force, but the floor of version 2 is epoch 1" in said
    assert name in said


def test_one_of_two_authorities_that_would_lose_its_keys_is_warned_of(operator, monkeypatch):
    monkeypatch.setattr(fleet_view, "SETTLE_MAX_S", 0)
    name = operator.put_running_fleet()
    head = LogHead(origin=governance.origin("test", signer(Role.LOG).key_id), size=1, root="0" * 64)
    raw = beat_bytes(
        operator.fleet.trust, operator.epoch, number=2, issued_at=clock.now().wall, ttl_ms=60_000,
        gov_log=head,
    )  # fmt: skip
    operator.put("SET", redis_keys.beat_key("test", signer(Role.BEAT, 2).key_id), raw)
    keys = f"{key(Role.BEAT, 2)} {key(Role.LOG, 1)}"
    said = operator.run(f"trust revoke {keys} --reason x PEERS").stderr
    for text in ("still signs with beat key", "still uses log key", name):
        assert text in said


def test_witnesses_that_the_epoch_requires_are_counted(operator):
    witness = signer(Role.WITNESS)
    operator.run(f"trust add-key --role witness --new-key {witness.public.hex()} PEERS")
    operator.enact(2)
    operator.run(
        "epoch issue PEERS --key epoch-1.key --key epoch-2.key --policy policy.json "
        "--routes routes.json --max-audit-unacked 30s"
    )
    said = operator.run(f"trust revoke {witness.key_id} --reason x PEERS").stderr
    assert "requires 1 witnesses, the trust document lists 0" in said


def test_a_wrong_clock_does_not_put_an_expired_document_in_force(operator, monkeypatch):
    real = clock.now
    monkeypatch.setattr(clock, "now", lambda: Now(real().boot, 1_600_000_000_000))
    assert "this machine says 2020" in operator.run("trust renew PEERS", BAD_DATA).stderr
    assert "this machine says 2020" in operator.run("trust renew --trust trust.json").stderr
    operator.sign(2)
    assert "expired" in operator.run("trust publish trust-2.draft.json PEERS", BAD_DATA).stderr


def test_instances_below_the_new_floor_are_named(operator):
    name = operator.put_running_fleet()
    operator.put_epoch()
    assert name in operator.run("trust renew PEERS").stderr


def test_an_offline_draft_that_takes_the_signatures_of_the_epoch_is_warned_of(operator):
    operator.put_epoch()
    drafted = operator.run(f"trust rotate --role epoch --replace {NEW} --trust trust.json")
    assert "names no epoch as its floor" in drafted.stderr
    assert "new sidecars would deny all requests" in operator.enact(2).stderr


def test_a_cleared_halt_that_would_return_is_named_with_the_command_that_helps(operator):
    halted = operator.run("halt PEERS --key halt-1.key --reason test -o json")
    halt_id = json.loads(halted.stdout)["halt_id"]
    revoke_halt_key = f"trust revoke {key(Role.HALT, 1)} --reason x PEERS"
    assert "the key of a halt in force" in operator.run(revoke_halt_key).stderr
    operator.run(f"clear {halt_id} PEERS --key resume-1.key --key resume-2.key --reason done")
    assert "warning" not in operator.run(revoke_halt_key).stderr

    revoke = f"trust revoke {key(Role.RESUME, 1)} --reason x PEERS"
    said = operator.run(revoke).stderr
    assert "halts that were cleared would stop new sidecars again" in said
    command = said.split("  epochgate ")[1].splitlines()[0]
    operator.run(
        command.replace("RESUME_KEY_1", "resume-3.key").replace("RESUME_KEY_2", "resume-2.key")
    )
    assert "warning" not in operator.run(revoke).stderr


def test_the_trust_file_is_kept_while_only_it_can_verify_an_order(operator):
    operator.run("halt PEERS --key halt-1.key --reason test")
    operator.run(f"trust rotate --role halt {NEW} --retire {key(Role.HALT, 1)} PEERS")
    said = operator.enact(2, "--update-file")
    assert f"revoke the keys that signed them ({key(Role.HALT, 1)})" in said.stderr
    assert Path("trust.json").read_bytes() == operator.fleet.trust.raw
    operator.run(f"trust revoke {key(Role.HALT, 1)} --reason retired PEERS")


def test_a_compaction_that_would_lose_its_keys_is_named_with_the_command_that_helps(operator):
    resume = "PEERS --key resume-1.key --key resume-2.key"
    operator.run("halt PEERS --key halt-1.key --reason test")
    operator.run(f"clear {resume}")
    operator.run(f"clear --compact {resume}")
    revoke = f"trust revoke {key(Role.RESUME, 1)} --reason x PEERS"
    command = operator.run(revoke).stderr.split("  epochgate ")[1].splitlines()[0]
    assert command.startswith("clear --compact")
    operator.run(
        command.replace("RESUME_KEY_1", "resume-3.key").replace("RESUME_KEY_2", "resume-2.key")
    )
    assert "warning" not in operator.run(revoke).stderr
