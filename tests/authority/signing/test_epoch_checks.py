"""Check the next epoch against the previous one."""

import pytest

from sidecar.terminal import BAD_DATA
from tests.cli.operator_session import Operator
from tests.support import builders

pytestmark = pytest.mark.redis


@pytest.fixture
def operator(valkeys, tmp_path):
    return Operator(tmp_path, valkeys)


def test_removals_must_be_confirmed(operator):
    """A route that is missing by mistake must not cause denials."""
    operator.issue("--service", "chat", "--service", "vision")
    fewer = builders.routes_bytes().replace(b'"name":"api"', b'"name":"v1"')
    (operator.folder / "routes.json").write_bytes(fewer)
    done = operator.issue("--service", "chat")
    assert done.exit_code == BAD_DATA
    assert "--remove route:api --remove service:vision" in done.output
    named = ("--service", "chat", "--remove", "service:vision", "--remove", "route:api")
    operator.issue(*named)
    shown = operator.newest()
    assert (shown["seq"], shown["removes"]) == (2, ["route:api", "service:vision"])
    done = operator.issue("--remove", "route:gone")
    assert done.exit_code == BAD_DATA
    assert "this name is not removed" in done.output
