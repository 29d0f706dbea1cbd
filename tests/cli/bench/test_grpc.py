"""`epochgate bench --grpc` against real gRPC servers, one of which plays the gate."""

import json

import pytest
from click.testing import CliRunner
from grpc import StatusCode

from sidecar.cli.main import epochgate
from sidecar.deployment.bench import load
from sidecar.deployment.bench.client import DECISION, REASON
from tests.support.grpc_service import INFER, TRITON, grpc_service
from tests.support.valkey import free_port

PERMIT = [(DECISION, "permit")]


@pytest.fixture(autouse=True)
def _on_a_busy_machine(monkeypatch):
    monkeypatch.setattr(load, "LATE_MAX_MS", 10_000)


def bench(direct, gated, *options):
    line = f"bench --direct {direct} --gated {gated} --rate 10 --turn 50ms --pairs 9 --grpc {INFER}"
    return CliRunner().invoke(epochgate, [*line.split(), *options])


@pytest.mark.campaign
def test_both_sides_get_the_message_of_the_file(tmp_path):
    (file := tmp_path / "request.bin").write_bytes(b"\x0a\x03big\xff")
    with grpc_service(TRITON) as direct, grpc_service(TRITON, PERMIT) as gated:
        done = bench(direct.address, gated.address, "--body", str(file), "-o", "json")
    assert json.loads(done.stdout)["results"][0]["answered"] == 9
    for side in (direct, gated):
        assert {seen[:2] for seen in side.seen} == {(INFER, file.read_bytes())}


@pytest.mark.parametrize(
    ("answer", "headers", "says"),
    [
        (StatusCode.NOT_FOUND, PERMIT, "gRPC status NOT_FOUND as the test wants"),
        (StatusCode.UNAVAILABLE, [(DECISION, "deny"), (REASON, "EG901")], "explain EG901"),
        (b"", (), "no sidecar has decided"),
    ],
)
def test_a_failed_call_is_not_measured_although_its_http_status_is_200(answer, headers, says):
    with grpc_service(TRITON) as direct, grpc_service({INFER: answer}, headers) as gated:
        done = bench(direct.address, gated.address)
    assert (done.exit_code, says in done.stderr) == (1, True)


@pytest.mark.parametrize(
    ("options", "says"),
    [((), "cannot connect"), (("--path", "/v2"), "combined"), (("--grpc", "x"), "such as")],
)
def test_a_mistake_is_explained(options, says):
    assert says in bench(free_port(), free_port(), *options).stderr
