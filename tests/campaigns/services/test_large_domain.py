"""Many services with entries in one domain, on real peers and with a real authority."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from sidecar.authority.signing import epoch_plan, object_signer, peer_objects, peer_writes
from sidecar.authority.signing.newest_epoch import find_newest
from sidecar.cli.options.peer_options import PeerOptions
from sidecar.runtime.host import clock, signer
from tests.campaigns.services.domain import policy_names, read_json, running_fleet, write_policy
from tests.support.entries import policy_bytes
from tests.support.waiting import wait_until

pytestmark = pytest.mark.short_lease

COUNT = 500


def sign_entries(fleet):
    """Sign one epoch with a policy for each service; 500 commands would take minutes."""
    target = PeerOptions(None, fleet.authority.file, ()).resolve()
    keys = [signer.load_own(fleet.folder / f"keys/epoch-{number}.key") for number in (1, 2)]

    async def job(peers):
        before = await find_newest(peers, target.trust)
        entries = before.plan.entries
        for name in (f"service-{number}" for number in range(COUNT)):
            raw = policy_bytes(name)
            entries = entries.changed(name, raw, policy=epoch_plan.policy_ref(raw))
        plan = replace(before.plan, entries=entries)
        epoch, raw = object_signer.make_epoch(
            plan, before.trust, before.epoch, keys, clock.now().wall
        )
        commands = peer_objects.epoch_commands(before.trust, epoch, raw, plan.blobs)
        assert set((await peer_writes.publish(peers, commands)).values()) == {"ok"}

    target.run(job)


def test_500_services_are_changed_one_at_a_time_and_survive_the_loss_of_all_peers(tmp_path):
    with running_fleet(tmp_path) as fleet:
        fleet.start(services=("service-7", "service-499", "other"))
        sign_entries(fleet)
        wait_until(lambda: policy_names(fleet) == ["service-7", "service-499", "demo"], "entries")
        fleet.command(
            "epoch", "issue", "--for", "service-7", "--policy", write_policy(fleet, "new")
        )
        wait_until(lambda: policy_names(fleet) == ["new", "service-499", "demo"], "the change")
        shown = read_json(fleet, "epoch", "show")
        assert len(shown["entries"]) == COUNT
        assert len(fleet.peers[0].client.get(f"eg:{{prod}}:epoch:{shown['sha256']}")) < 3000

        blobs = fleet.authority.state / "blobs"
        own = {entry["policy"]["sha256"] for entry in shown["entries"].values()}
        wait_until(lambda: own <= {file.name for file in blobs.iterdir()}, "the copies", 120)
        fleet.expect_serving()
        fleet.remove_load(*fleet.sidecars)
        fleet.authority.kill()
        for peer in fleet.peers:
            peer.restart()
        fleet.authority.start()
        newcomer = fleet.add_sidecar("service-250")
        newcomer.start()
        fleet.add_load(newcomer)
        assert newcomer.status()["policy"]["name"] == "service-250"
        fleet.expect_finding("entries", "500 services have an entry", result="ok")
        assert fleet.run("check", "--only", "entries").status == 0


def test_teams_that_issue_epochs_at_the_same_moment_do_not_stop_the_domain(tmp_path):
    names = [f"team-{number}" for number in range(6)]

    def issue_until_signed(name):
        words = ("epoch", "issue", "--for", name, "--policy", write_policy(fleet, name))
        wait_until(lambda: fleet.run(*words).status == 0, f"the epoch of {name}", 120)

    with running_fleet(tmp_path) as fleet, ThreadPoolExecutor(len(names)) as pool:
        fleet.start()
        list(pool.map(issue_until_signed, names))
        shown = read_json(fleet, "epoch", "show")
        assert (shown["seq"], list(shown["entries"])) == (len(names) + 1, names)
        fleet.command("wait", "--epoch", shown["seq"])
