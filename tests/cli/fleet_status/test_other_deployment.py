"""Starting over on peers that an earlier deployment uses."""

import pytest

from sidecar.core.objects.trust import Role
from sidecar.terminal import BAD_DATA
from tests.cli.operator_session import Operator
from tests.support import builders

pytestmark = pytest.mark.redis


@pytest.fixture
def operator(valkeys, tmp_path):
    return Operator(tmp_path, valkeys)


def start_over(operator, domain):
    """Create other keys, and return a function that runs a command with them."""
    folder = operator.folder / domain
    assert operator.fleet.run("trust", "init", "--domain", domain, "--out", folder).exit_code == 0

    def run(*words, keys=()):
        options = [part for key in keys for part in ("--key", folder / "keys" / f"{key}.key")]
        peers = operator.fleet.peers()[2:]
        return operator.fleet.run(*words, *options, *peers, "--trust", folder / "trust.json")

    return run


@pytest.mark.campaign
def test_the_authority_of_the_earlier_deployment_is_named(operator):
    operator.issue()
    operator.issue()
    run, keys = start_over(operator, "test"), ("epoch-1", "epoch-2")
    named = f"beat key {builders.signer(Role.BEAT).key_id[:16]} is running"
    with operator.authority():
        for done in (run("epoch", "issue", *operator.files, keys=keys), run("epoch", "show")):
            assert done.exit_code == BAD_DATA
            assert named in done.stderr
        assert "ignore this halt" in run("halt", "--reason", "x", keys=["halt-1"]).stderr
        operator.on_peers("ACL", "SETUSER", "default", "-keys")
        done = run("epoch", "issue", *operator.files, keys=keys)
        assert "a second authority is running and has replaced the new epoch" in done.stderr
    done = run("epoch", "issue", *operator.files, keys=keys)
    assert "warning: the peers hold epoch 2" in done.stderr
    assert (done.exit_code, run("epoch", "show").exit_code) == (0, 0)


def test_another_domain_on_the_peers_is_named(operator):
    operator.issue()
    run = start_over(operator, "other")
    assert "the peers also serve test" in run("epoch", "show").stderr
    done = run("epoch", "issue", *operator.files, keys=("epoch-1", "epoch-2"))
    assert done.exit_code == 0
    assert "the peers also serve test" in done.stderr
