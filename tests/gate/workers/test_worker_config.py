"""The configuration of a worker arrives complete, and later messages stay in the channel."""

import json
import socket
from pathlib import Path

import pytest

from sidecar.gate.workers import worker_config
from sidecar.gate.workers.worker_config import WorkerConfig
from sidecar.runtime.config.read import read_sidecar
from tests.runtime.config import builders

SECRET = "hunter2"


def made(folder: Path) -> WorkerConfig:
    (folder / "password").write_text(SECRET)
    text = builders.SIDECAR.replace('0"}', '0", passwordFile: password}', 1)
    text += "  audit: {sinks: [{name: s, kind: redis, url: 'redis://h', passwordFile: password}]}\n"
    config = read_sidecar(builders.write(folder, text), {}).config
    assert config.sync.peers[0].password == SECRET
    settings = worker_config.settings_for(config, 3)
    return WorkerConfig(
        3, "epochgate/d/s-worker-3", "ab" * 32, settings, "00" * 32, ("11" * 32,), 5, 6, (7, 8)
    )


def test_the_configuration_arrives_and_a_later_notification_stays_in_the_channel(
    tmp_path: Path,
) -> None:
    config = made(tmp_path)
    ours, theirs = socket.socketpair()
    with ours, theirs:
        worker_config.send(ours, config)
        ours.sendall(b"\0")
        received = worker_config.receive(theirs)
        assert received == config
        assert theirs.recv(10) == b"\0"


def test_a_worker_gets_its_own_folder_but_no_peers_and_no_passwords(tmp_path: Path) -> None:
    config = made(tmp_path)
    assert config.config.audit.dir == tmp_path / "state" / "audit" / "worker-3"
    assert config.config.sync.peers == ()
    assert [sink.name for sink in config.config.audit.sinks] == ["s"]
    assert SECRET not in json.dumps(config.settings)


def test_a_closed_channel_is_an_error_instead_of_a_wait() -> None:
    ours, theirs = socket.socketpair()
    with theirs:
        ours.sendall(b'{"index"')
        ours.close()
        with pytest.raises(EOFError):
            worker_config.receive(theirs)
