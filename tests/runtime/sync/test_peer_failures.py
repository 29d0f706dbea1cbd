"""The next step after a failure of the peers fits its cause, in each command."""

import pytest

from sidecar.core.objects.trust import Role
from sidecar.terminal import UNAVAILABLE
from tests.cli.operator_session import Operator

pytestmark = pytest.mark.redis


@pytest.fixture
def operator(valkeys, tmp_path):
    return Operator(tmp_path, valkeys)


def test_a_wrong_password_is_not_mistaken_for_a_stopped_peer(operator):
    (operator.folder / "password").write_text("wrong\n")
    (operator.folder / "password").chmod(0o600)
    config, keys = operator.write_config(passwordFile="password"), operator.fleet.keys
    operator.on_peers("CONFIG", "SET", "requirepass", "right")
    for words in (
        ("halts",), ("halt", "--reason", "why", *keys(Role.HALT, 1)),
        ("clear", *keys(Role.RESUME, 1, 2)), ("clear", "a" * 32, *keys(Role.RESUME, 1, 2)),
        ("clear", "a" * 32, *keys(Role.HALT, 1)), ("halt-check", *keys(Role.HALT, 1)),
        ("epoch", "show"), ("epoch", "history"), ("epoch", "renew", "--dry-run"),
        ("wait", "--epoch", 1), ("status", "--fleet"), ("policy", "publish", operator.files[1]),
    ):  # fmt: skip
        done = operator.fleet.run(*words, "--config", config)
        assert done.exit_code == UNAVAILABLE, done.output
        assert "check the user name and passwordFile" in done.stderr, words
        assert "start" not in done.stderr
    for server in operator.servers:
        server.stop()
    assert "start the peers that are down" in operator.run("halts").stderr
