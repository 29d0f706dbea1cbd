"""Two regions with three peers, an authority and a sidecar each (docs/reference/profiles.md)."""

import shutil
import urllib.error
import urllib.request

import pytest

from sidecar.deployment.local_fleet import configuration
from sidecar.deployment.local_fleet.configuration import Timing
from sidecar.deployment.local_fleet.fleet import EPOCH_KEYS, Fleet, running

pytestmark = [pytest.mark.redis, pytest.mark.short_lease]

ROOT_KEYS = ("--key", "trust/keys/root-1.key", "--key", "trust/keys/root-2.key")
PERMITS, DENIES = ("--policy", "policy.yaml"), ("--policy", "policy-2.yaml")


class Operator:
    """Works in the folder of the east, with the files east.yaml, west.yaml and all.yaml."""

    def __init__(self, east, west):
        self.east, self.west = east, west

    def run(self, where, *words, status=0):
        done = self.east.run(*words, "--config", f"{where}.yaml")
        assert done.status == status, done.out + done.err
        return done

    def issue(self, where, *words, status=0):
        return self.run(where, "epoch", "issue", "--keep", *words, *EPOCH_KEYS, status=status)

    def renew_trust(self, drafted_in, published_in, *words):
        draft = f"next-{drafted_in}.json"
        self.run(drafted_in, "trust", "renew", "--out", draft, *words)
        self.run(drafted_in, "trust", "sign", draft, *ROOT_KEYS)
        self.run(published_in, "trust", "publish", draft)

    def wait_for_status(self, region, status):
        def has_status():
            try:
                with urllib.request.urlopen(f"{sidecar.url}/v1/models", timeout=5) as response:
                    return response.status == status
            except urllib.error.HTTPError as error:
                with error:
                    return error.code == status

        (sidecar,) = region.sidecars
        sidecar.wait_for(f"status {status}", has_status)


@pytest.fixture
def operator(tmp_path):
    folders = {name: tmp_path / name for name in ("east", "west")}
    for folder in folders.values():
        folder.mkdir()
    east, west = (Fleet(folder, "test", Timing()) for folder in folders.values())
    entries = {}
    for name, region in zip(folders, (east, west), strict=True):
        region.add_sidecar(f"{name}-1")
        region.prepare()
        peers = region.entries("writer")
        entries[name] = [{**peer, "id": f"{name}-{peer['id']}"} for peer in peers]
    shutil.rmtree(west.folder / "trust")
    shutil.copytree(east.folder / "trust", west.folder / "trust")
    for name, peers in {**entries, "all": entries["east"] + entries["west"]}.items():
        keys = {"keys": {"beat": "trust/keys/beat-2.key"}}
        spec = configuration.authority_spec("authority", peers, Timing(), keys)
        east.write(name, "AuthorityConfig", spec)
    shutil.copy(east.folder / "west.yaml", west.folder / "authority.yaml")
    with running(east), running(west):
        east.start()
        for peer in west.peers:
            peer.start()
        made = Operator(east, west)
        made.run("all", "peers", "repair")
        for process in (west.authority, *east.sidecars, *west.sidecars):
            process.start()
        for region in (east, west):
            region.sidecars[0].wait_until_listening()
            made.wait_for_status(region, 200)
        yield made


def test_a_region_catches_up_with_epochs_and_halts_that_it_has_missed(operator):
    operator.issue("east", "--reason", "missed")
    operator.issue("all", *DENIES)
    operator.wait_for_status(operator.west, 403)
    operator.run("all", "wait", "--epoch", "3")
    operator.run("east", "halt", "--reason", "missed", "--key", "trust/keys/halt-1.key")
    operator.run("all", "halts", status=75)
    operator.run("all", "peers", "repair")
    operator.wait_for_status(operator.west, 503)
    for peer in operator.west.peers:
        peer.end()
    operator.run("all", "wait", "--epoch", "3", "--timeout", "1s", status=124)
    operator.issue("all", status=69)
    operator.run("all", "halt", "--reason", "again", "--key", "trust/keys/halt-1.key", status=75)


def test_a_floor_joins_two_regions_that_have_two_epochs_with_one_number(operator):
    operator.issue("west", *DENIES)
    operator.wait_for_status(operator.west, 403)
    operator.issue("east", *PERMITS)
    operator.issue("all", status=65)
    operator.renew_trust("east", "all")
    operator.wait_for_status(operator.west, 200)
    operator.issue("all", *DENIES, "--watch", "--max-denials", "100")
    for region in (operator.east, operator.west):
        operator.wait_for_status(region, 403)


def test_a_region_with_another_trust_document_joins_after_it_starts_afresh(operator):
    west = operator.west
    operator.renew_trust("east", "east")
    operator.renew_trust("west", "west", "--expires", "100d")
    operator.run("west", "halt", "--reason", "must survive", "--key", "trust/keys/halt-1.key")
    operator.issue("all", status=65)
    shutil.copy(operator.east.folder / "next-east.json", operator.east.folder / "trust/trust.json")
    operator.run("all", "peers", "repair", status=75)
    for process in (west.authority, *west.sidecars, *west.peers):
        process.end()
    for folder in (west.folder / "authority", west.sidecars[0].state):
        folder.rename(folder.with_suffix(".old"))
        folder.mkdir(mode=0o700)
    for peer in west.peers:
        peer.start()
    operator.run("all", "peers", "repair")
    west.sidecars[0].log.unlink()
    for process in (west.authority, *west.sidecars):
        process.start()
    west.sidecars[0].wait_until_listening()
    resume = ("--key", "trust/keys/resume-1.key", "--key", "trust/keys/resume-2.key")
    assert "must survive" in operator.run("all", "clear", *resume).err
    operator.wait_for_status(west, 200)
