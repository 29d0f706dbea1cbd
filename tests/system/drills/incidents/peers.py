"""Drills in which peers fail, lose their data or refuse a password."""

import json
import time

from sidecar.core.objects import beat
from sidecar.deployment.local_fleet.fleet import POLICY
from tests.support.waiting import wait_until
from tests.system.drills.harness.drill import LEASE_S
from tests.system.drills.harness.fleet import DOMAIN
from tests.system.drills.harness.scripts import drill

HEAD = "eg:{prod}:head"
FIRST_EPOCH = ("epoch", "issue", "--policy", "policy.yaml", "--routes", "routes.yaml")


def next_epoch(fleet):
    fleet.command("epoch", "renew", "--watch")


def restart_together(peers):
    """Restart peers; each has only what it has saved."""
    for peer in peers:
        peer.kill()
    for peer in peers:
        peer.start()


def newest_beat(fleet):
    (raw,) = fleet.peers[0].beats(DOMAIN).values()
    return beat.parse_unverified(raw)


def signed_objects(peer):
    return {key for kind in ("epoch", "blob", "beat") for key in peer.client.keys(f"*:{kind}:*")}


def expect_repaired(fleet, peer):
    """Wait until a peer is up to date, and let the quorum depend on it."""
    other = next(one for one in fleet.peers if one is not peer)
    wait_until(lambda: peer.get(HEAD) == other.get(HEAD), f"{peer.name} has the epoch")
    other.kill()


@drill("peer-lost")
def one_peer_is_killed_and_comes_back_empty(fleet):
    fleet.start()
    peer = fleet.peers[2]
    peer.kill()
    problem = fleet.sidecar.expect_event("peer", peer="p3", result="refused")["problem"]
    assert "nothing listens" in problem
    next_epoch(fleet)
    fleet.expect_serving()
    fleet.expect_finding("quorum", "2 of 3 peers work", result="warning")
    assert "explain peer-lost" in fleet.follow_runbook(peer.start)
    expect_repaired(fleet, peer)


@drill("peer-lost/hangs")
def one_peer_keeps_its_connections_and_does_not_answer(fleet):
    fleet.start()
    with fleet.peers[0].paused():
        fleet.sidecar.expect_event("peer", peer="p1", result="timeout")
        fleet.expect_serving()
        fleet.expect_finding("peers", "p1 .* cannot be read")


@drill("peer-lost/rolled-back")
def one_peer_is_restored_from_a_backup(fleet):
    fleet.start()
    peer = fleet.peers[0]
    peer.client.save()
    next_epoch(fleet)
    restart_together([peer])
    expect_repaired(fleet, peer)


@drill("too-few-peers")
def two_peers_are_killed_and_one_comes_back_empty(fleet):
    fleet.start()
    for peer in fleet.peers[:2]:
        peer.kill()
    fleet.expect_closed(reason="EG102", within_s=LEASE_S + 1)
    assert "1 of 3 peers work, and the quorum is 2" in fleet.follow_runbook(fleet.peers[0].start)


@drill("peers-lost-data")
def all_peers_restart_empty_while_no_authority_runs(fleet):
    fleet.start()
    fleet.authority.kill()
    restart_together(fleet.peers)
    fleet.expect_closed(reason="EG102")
    assert "Sign the first" not in fleet.expect_finding("epoch", "no valid epoch")["advice"]
    refused = fleet.run(*FIRST_EPOCH)
    assert (refused.status, fleet.peers[0].get(HEAD)) == (65, None), refused.text
    assert "they hold no epoch, but sidecar chat-" in fleet.follow_runbook(fleet.authority.start)
    new = fleet.add_sidecar("embed")  # unlike the running one, it needs the policy from the peers
    new.start()
    fleet.add_load(new)
    next_epoch(fleet)


@drill("peers-lost-data/authority-runs")
def all_peers_restart_empty_while_an_authority_runs(fleet):
    fleet.start(services=("chat", "embed"))
    embed = fleet.sidecars[1]
    halt = fleet.command("halt", "--scope", "service:embed", "--reason", "drill", "-o", "json")
    fleet.expect_closed(embed, reason="EG90")
    wait_until(lambda: newest_beat(fleet).halts.seq == 1, "a beat names the halt")
    restart_together(fleet.peers)
    new = fleet.add_sidecar("embed")
    new.start()
    wait_until(lambda: fleet.request(new).denial in ("EG901", "EG902"), "the new sidecar is halted")
    time.sleep(LEASE_S)  # the leases from before the loss end
    fleet.repair(lambda: fleet.command("clear", json.loads(halt.out)["halt_id"]))
    fleet.add_load(new)


@drill("peers-lost-data/one-after-another")
def all_peers_are_replaced_in_turn_while_a_sidecar_misses_two_epochs(fleet):
    fleet.start(services=("chat", "embed"))
    absent = fleet.sidecars[1]
    fleet.remove_load(absent)
    absent.stop()
    (fleet.folder / "second.yaml").write_text(POLICY)
    fleet.command("epoch", "renew")
    fleet.command("epoch", "issue", "--keep", "--policy", "second.yaml")
    wait_until(lambda: fleet.sidecar.status()["epoch"]["seq"] == 3, "the sidecar has epoch 3")
    for peer in fleet.peers:
        objects = signed_objects(peer)
        restart_together([peer])
        wait_until(lambda p=peer, o=objects: signed_objects(p) >= o, f"{peer.name} is filled")
    absent.start()
    fleet.add_load(absent)
    fleet.command("epoch", "rollback", "--to", "1", "--watch")


@drill("peers-lost-data/rolled-back")
def all_peers_are_restored_from_a_backup_while_no_authority_runs(fleet):
    fleet.start()
    for peer in fleet.peers:
        peer.client.save()
    next_epoch(fleet)
    fleet.authority.kill()
    restart_together(fleet.peers)
    fleet.expect_closed(reason="EG102")
    assert "they hold only epoch 1, but" in fleet.run("epoch", "renew").err
    fleet.follow_runbook(fleet.authority.start)


@drill("lost-halt")
def all_peers_restart_empty_before_an_authority_has_read_a_halt(fleet):
    fleet.start()
    fleet.authority.kill()
    halt = fleet.command("halt", "--scope", "service:chat", "--reason", "drill", "-o", "json")
    halt_id = json.loads(halt.out)["halt_id"]
    fleet.expect_closed(reason="EG90")
    restart_together(fleet.peers)
    fleet.authority.start()
    new = fleet.add_sidecar("chat")
    new.start()
    fleet.add_load(new)
    assert halt_id in fleet.command("status").out
    output = fleet.follow_runbook(SCOPE="service:chat", HALT_ID=halt_id, REASON="drill")
    assert f"these sidecars know: {fleet.sidecar.status()['instance']}\n" in output, output
    fleet.expect_closed(reason="EG90", within_s=2)
    fleet.repair(lambda: fleet.command("clear"))


def give_account(fleet, member, user):
    """Let a process log in with an account of its own, and return its password file."""
    file = fleet.folder / f"{user}.password"
    file.write_text("first")
    file.chmod(0o600)
    entries = [{**peer.entry, "username": user, "passwordFile": file.name} for peer in fleet.peers]
    member.configure({"sync": {"peers": entries}} if user == "reader" else {"peers": entries})
    for peer in fleet.peers:
        peer.start()
        peer.client.execute_command("ACL", "SETUSER", user, "on", ">first", "~*", "&*", "+@all")
    return file


def change_the_password_on_the_peers_alone(fleet, member, user):
    file = give_account(fleet, member, user)
    fleet.start()
    for peer in fleet.peers:
        peer.client.execute_command("ACL", "SETUSER", user, "resetpass", ">second")
        peer.client.execute_command("CLIENT", "KILL", "USER", user)
    assert "WRONGPASS" in member.expect_event("peer", result="denied")["problem"]
    fleet.expect_closed(reason="EG102")
    (fleet.folder / "right").write_text("second")
    output = fleet.follow_runbook(RIGHT_PASSWORD_FILE="right", PASSWORD_FILE=file)
    assert "explain wrong-peer-password" in output


@drill("wrong-peer-password")
def the_sidecar_has_an_old_password(fleet):
    fleet.prepare()
    change_the_password_on_the_peers_alone(fleet, fleet.sidecar, "reader")


@drill("wrong-peer-password/authority")
def the_authority_has_an_old_password(fleet):
    fleet.prepare()
    change_the_password_on_the_peers_alone(fleet, fleet.authority, "writer")
