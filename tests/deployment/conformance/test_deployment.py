"""The files of the deployment are valid, commands run in it, and changed files are restored."""

from pathlib import Path

import pytest

from sidecar.core.objects import trust
from sidecar.deployment.conformance.check import BrokenError
from sidecar.deployment.conformance.deployment import TIMING, Deployment
from sidecar.deployment.conformance.gate import changed
from sidecar.runtime.config import check, read
from sidecar.runtime.host import clock
from tests.deployment.conformance.deaf import DeafDeployment


def test_the_configurations_fit_the_trust_document(tmp_path: Path) -> None:
    deployment = Deployment(tmp_path)
    deployment.close()
    deployment.prepare()
    pinned = trust.parse(
        (tmp_path / "trust" / "trust.json").read_bytes().rstrip(), clock.now().wall
    )
    authority = read.read_authority(tmp_path / "authority.yaml", {}).config
    for gate in deployment.gates:
        for freshness in ("clock", "nonce", "both"):
            gate.sidecar.configure(freshness=freshness)
            loaded = read.read_sidecar(gate.sidecar.file, {}).config
            assert check.against_trust(loaded, pinned, authority.beat.interval_ms) == []
    assert pinned.body.limits.ttl_max_ms == TIMING.ttl
    assert deployment.here.name != deployment.there.name


async def test_only_a_command_that_must_succeed_breaks_the_check(
    deaf: DeafDeployment,
) -> None:
    done = await deaf.attempt("explain", "EG000")
    assert done.status != 0
    with pytest.raises(BrokenError, match="exit"):
        await deaf.succeed("explain", "EG000")


def test_the_newest_beat_of_any_peer_is_found(deaf: DeafDeployment) -> None:
    found = deaf.newest_beat()
    assert found is not None
    assert found.ttl_ms == TIMING.ttl


def test_a_changed_file_is_restored_after_an_error(tmp_path):
    path = tmp_path / "file"
    path.write_bytes(b"before")
    with pytest.raises(ZeroDivisionError), changed(path, b"during"):
        assert path.read_bytes() == b"during"
        raise ZeroDivisionError
    assert path.read_bytes() == b"before"
