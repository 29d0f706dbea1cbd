"""The files of a local fleet are valid, its commands report failures, and peers store values."""

import contextlib

import pytest

from sidecar.core.objects import trust
from sidecar.deployment.local_fleet import processes
from sidecar.deployment.local_fleet.peer import Peer
from sidecar.runtime.config import check, read
from sidecar.runtime.host import clock
from sidecar.terminal import CliError


def test_the_configurations_fit_the_trust_document(fleet):
    pinned = trust.parse((fleet.folder / "trust" / "trust.json").read_bytes(), clock.now().wall)
    assert pinned.body.limits.ttl_max_ms == fleet.timing.ttl
    authority = read.read_authority(fleet.folder / "authority.yaml", {}).config
    assert check.against_trust(authority, pinned, None) == []
    for sidecar in fleet.sidecars:
        config = read.read_sidecar(sidecar.file, {}).config
        assert check.against_trust(config, pinned, authority.beat.interval_ms) == []
        assert config.state_dir == sidecar.state
        assert sidecar.state.stat().st_mode & 0o777 == 0o700


def test_changes_replace_single_values_of_a_section(fleet):
    first, second = (read.read_sidecar(one.file, {}).config for one in fleet.sidecars)
    assert (first.region, second.region) == ("here", "there")
    assert (first.sync.freshness, second.sync.freshness) == ("clock", "both")
    assert first.sync.ttl_ms == second.sync.ttl_ms == fleet.timing.ttl


def test_only_the_owner_can_read_the_keys(fleet):
    keys = list((fleet.folder / "trust" / "keys").iterdir())
    assert keys
    assert {path.stat().st_mode & 0o777 for path in keys} == {0o600}


def test_a_failed_command_is_an_error_with_its_output(fleet):
    with pytest.raises(CliError, match="epochgate trust: error:"):
        fleet.command("trust", "init", "--domain", "test", "--out", "trust")
    assert fleet.run("explain", "EG000").status != 0


def test_a_peer_returns_what_was_written_and_nothing_once_it_ended(tmp_path):
    peer = Peer(1, processes.free_ports(1)[0], tmp_path)
    with contextlib.closing(peer.client):
        with processes.ending(peer):
            peer.start()
            peer.put("eg:{d}:beat:key", b"value", "hash", {"field": b"content"})
            assert peer.get("eg:{d}:beat:key") == b"value"
            assert peer.hash("hash") == {"field": b"content"}
            assert peer.beats("d") == {"eg:{d}:beat:key": b"value"}
            peer.delete("eg:{d}:beat:key")
            assert peer.get("eg:{d}:beat:key") is None
        assert peer.get("key") is None
        assert peer.hash("hash") == {}
        assert peer.beats("d") == {}
