"""`--config` compares the logs with the checkpoints that the peers remember."""

import shutil

import pytest
from click.testing import CliRunner

from sidecar.cli.audit.verify import verify
from sidecar.core.peers import redis_keys
from sidecar.deployment.local_fleet import configuration
from sidecar.deployment.scaffold import specs
from tests.audit_report.logs.fleet import Fleet
from tests.support.builders import DOMAIN


@pytest.mark.redis
def test_one_peer_is_enough_to_show_a_loss_but_a_quorum_must_answer(valkeys, tmp_path):
    fleet, config = Fleet(tmp_path), tmp_path / "authority.yaml"
    urls = [f"redis://127.0.0.1:{server.address().port}" for server in valkeys]
    spec = specs.authority(1, specs.peer_entries(urls, DOMAIN, None), 17012, 17013)
    spec["trust"] = {"file": str(fleet.authority.trust_file)}
    configuration.write(config, "AuthorityConfig", DOMAIN, spec)
    valkeys[0].do("HSET", redis_keys.heads_key(DOMAIN), "other", b"\xff anything")
    for pod in fleet.pods:
        valkeys[1].do("HSET", redis_keys.heads_key(DOMAIN), pod.origin, pod.signed_note)

    def call():
        return CliRunner().invoke(verify, [str(fleet.logs), "--config", str(config)])

    assert call().exit_code == 0
    shutil.rmtree(fleet.pods[1].folder)
    assert call().exit_code == 81  # anybody who can write to a peer can name a log there
    fleet.run_pod(1, minutes=(10,), stop=None).write()
    valkeys[2].stop()
    done = call()
    assert (done.exit_code, "in the peer p2 shows that it had 8" in done.stdout) == (80, True)
    assert "warning: the peer p3" in done.stderr
    valkeys[1].stop()
    assert call().exit_code == 69
