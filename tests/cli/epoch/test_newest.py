"""Epochs after a change of keys, and files as editors save them."""

import json

import pytest

from sidecar.core.objects.trust import Mark, Role
from sidecar.core.peers import redis_keys
from tests.cli.operator_session import NEW, Operator
from tests.support import builders, rotation

pytestmark = pytest.mark.redis


@pytest.fixture
def operator(valkeys, tmp_path):
    return Operator(tmp_path, valkeys)


def test_rollback_reaches_an_epoch_of_revoked_keys_and_skips_these_keys(operator):
    operator.issue("--region", "eu")
    operator.issue()
    floor = Mark(seq=2, sha256=operator.newest()["sha256"])
    operator.rotate(Role.EPOCH, revoke=True, floors=rotation.floors(floor))
    file = operator.folder / "epoch.json"
    assert operator.epoch("rollback", "--out", file, keys=(1, 2, 3, *NEW)).exit_code == 0
    assert operator.newest()["scope"]["regions"] == ["eu"]
    assert len(json.loads(file.read_text())["signatures"]) == len(NEW)
    assert "the epoch names trust version 2" in operator.run("epoch", "show", file).stderr


def test_history_ends_at_an_epoch_with_another_digest(operator):
    operator.issue()
    key = redis_keys.epoch_key("test", operator.newest()["sha256"])
    operator.issue()
    operator.on_peers("SET", key, builders.epoch_bytes(operator.fleet.trust))
    assert [one["seq"] for one in operator.json("epoch", "history")] == [2]


def test_reformatted_trust_documents_and_epochs_are_read(operator):
    epoch, trust = operator.folder / "epoch.json", operator.folder / "trust.json"
    operator.issue("--out", epoch, keys=(1, 2, 3))
    values = {file: json.loads(file.read_text()) for file in (epoch, trust)}
    assert len(values[epoch]["signatures"]) == 3
    for encoding in ("utf-8-sig", "utf-16"):
        for file, value in values.items():
            file.write_text(json.dumps(value, indent=2) + "\n\n", encoding, newline="\r\n")
        assert operator.fleet.json("epoch", "verify", "--trust", trust, epoch)["verified"]
        assert operator.fleet.json("epoch", "show", "--config", operator.write_config(), epoch)


def test_upper_case_digests_are_read_and_mixed_up_files_are_named(operator):
    epoch, trust = operator.folder / "epoch.json", operator.folder / "trust.json"
    operator.issue("--code-sha256", "A" * 64, "--model", f"m={'B' * 64}\r", "--out", epoch)
    assert operator.newest()["runtime"]["model_digests"] == {"m": "b" * 64}
    digest = operator.newest()["policy"]["sha256"].upper()
    assert operator.issue("--policy", f"sha256:{digest}").exit_code == 0
    for file, text in ((epoch, "not a trust document"), (trust, "not an epoch")):
        assert text in operator.fleet.run("epoch", "verify", "--trust", file, file).stderr
