"""Halts for names that the fleet does not use."""

import json

import pytest

from sidecar.core import canonical
from sidecar.core.peers import redis_keys
from sidecar.terminal import BAD_DATA
from tests.cli.operator_session import Operator
from tests.support import builders

pytestmark = pytest.mark.redis


@pytest.fixture
def operator(valkeys, tmp_path):
    return Operator(tmp_path, valkeys)


def test_an_unknown_route_is_refused_unless_forced(operator):
    operator.issue()
    done = operator.halt("route:chat")
    assert (done.exit_code, operator.in_force()) == (BAD_DATA, [])
    assert "has no route chat (routes: api)" in done.stderr
    assert "stops nothing" in operator.halt("route:chat", "--force").stderr
    assert "Route api has these paths: /v1/**" in operator.halt("route:api").stderr
    assert operator.in_force() == ["chat", "api"]


def test_a_route_is_halted_if_only_one_peer_has_it(operator):
    operator.issue()
    first = operator.newest()["sha256"]
    (operator.folder / "routes.json").write_bytes(builders.ROUTES.replace(b'"api"', b'"v1"'))
    operator.issue("--remove", "route:api")
    for server in operator.servers[:2]:
        server.do("SET", redis_keys.head_key("test"), first)
    assert operator.halt("route:v1").exit_code == 0


def test_a_route_is_halted_if_the_table_cannot_be_read(operator):
    assert "is unknown whether" in operator.halt("route:a").stderr
    operator.issue()
    operator.on_peers("SET", redis_keys.blob_key("test", canonical.digest(builders.ROUTES)), "x")
    assert "is unknown whether" in operator.halt("route:b").stderr
    assert operator.in_force() == ["a", "b"]


def test_other_unknown_names_are_signed_with_the_nearest_name(operator):
    operator.issue()
    assert "the halt stops every request" in operator.halt("model:any").stderr
    more = {"budgets": {"models": ["llama-3", "qwen"]}, "model": {"max_bytes": 4096}}
    (operator.folder / "policy.json").write_bytes(
        canonical.encode(json.loads(builders.POLICY) | more)
    )
    (operator.folder / "routes.json").write_bytes(
        builders.routes_bytes(attributes={"tenant": "x-t"})
    )
    operator.issue("--tenant", "acme", "--tenant", "globex")
    name = operator.report(1, service="chat")
    operator.report(2)
    for kind, typed, meant in (
        ("service", "chatt", "chat"), ("instance", name[1:], name),
        ("model", "llama3", "llama-3"), ("tenant", "Acme", "acme"),
    ):  # fmt: skip
        assert f"the nearest name is {meant}\n" in operator.halt(f"{kind}:{typed}").stderr
        assert typed in operator.in_force()
        assert "warning" not in operator.halt(f"{kind}:{meant}").stderr
