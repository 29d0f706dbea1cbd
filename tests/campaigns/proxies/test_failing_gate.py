"""While the gate is down or hangs, the examples forward nothing; `check` finds edits that do."""

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import grpc
import pytest

from sidecar.deployment import manifest_files
from sidecar.deployment.local_fleet.processes import paused
from sidecar.deployment.proxy_checks.configurations import proxies as check_proxies
from tests.campaigns.proxies import clients
from tests.campaigns.proxies.clients import GrpcClient
from tests.campaigns.proxies.odd_requests import odd_requests
from tests.campaigns.proxies.setting import ENVOYS, PROXIES, WITH_BODY
from tests.support import programs

pytestmark = pytest.mark.short_lease

POLICY = {
    "model": {"from": "body", "maxBytes": "64KiB"},
    "validations": [{"name": "small", "expression": "request.model != 'big'"}],
}
REQUESTS = 10
# The limit is 500 ms. The rest is for a busy machine, and is far below each proxy's default.
SLOW_S = 5


def send_at_once(proxies):
    """Return the answers to a few requests through each proxy."""
    with ThreadPoolExecutor(REQUESTS * len(proxies)) as pool:
        sent = {
            kind: [pool.submit(clients.send_once, proxy.port, clients.message())
                   for _ in range(REQUESTS)]
            for kind, proxy in proxies.items()
        }  # fmt: skip
        return {kind: [one.result() for one in futures] for kind, futures in sent.items()}


def statuses(answers):
    return {kind: {answer.status for answer in answers[kind]} for kind in answers}


def assert_grpc_is_unavailable(proxies):
    for kind in ENVOYS:
        with closing(GrpcClient(proxies[kind].port)) as client, pytest.raises(grpc.RpcError) as end:
            client.talk()(b"hello")
        assert end.value.code() is grpc.StatusCode.UNAVAILABLE


def test_nothing_passes_while_the_gate_hangs(setting, shipped, arrivals):
    with paused(setting.sidecar):
        answers = send_at_once(shipped)
        assert_grpc_is_unavailable(shipped)
    assert statuses(answers) == {kind: {503} for kind in PROXIES} | {
        "caddy": {504},
        "traefik": {504},
    }
    for kind in PROXIES:
        seconds = [answer.seconds for answer in answers[kind]]
        assert 0.45 < min(seconds) <= max(seconds) < SLOW_S, kind
    # The gate now answers the old questions, which must not release the old requests.
    assert [proxy.send("GET", "/v1/models").status for proxy in shipped.values()] == [200] * 5
    assert {arrival.target for arrival in arrivals} == {"/v1/models"}


def test_nothing_passes_after_the_gate_was_killed(setting, shipped, failing_open, arrivals):
    setting.sidecar.end()
    try:
        answers = send_at_once(shipped)
        assert_grpc_is_unavailable(shipped)
        for raw in odd_requests(clients.CHAT).values():
            for proxy in shipped.values():
                clients.send_once(proxy.port, raw)
        assert arrivals == []
        # The edited examples do fail open, so the tests with a closed gate show something.
        for kind, proxy in failing_open.items():
            arrivals.clear()
            proxy.send()
            assert len(arrivals) == 1, kind
    finally:
        setting.start_gate()
        setting.wait_for_routes(shipped)
    assert statuses(answers) == {kind: {503} for kind in PROXIES} | {
        "caddy": {502},
        "traefik": {502},
    }


def test_check_fails_for_each_proxy_that_fails_open(setting, failing_open):
    options = [f"--manifests={proxy.folder}" for proxy in failing_open.values()]
    done = setting.fleet.run("check", *options, "-o", "json")
    failures = [one for one in json.loads(done.out)["findings"] if one["result"] == "failed"]
    assert (done.status, {one["check"] for one in failures}) == (1, {"proxies"})
    for proxy in failing_open.values():
        assert any(one["text"].startswith(str(proxy.folder)) for one in failures), proxy.kind


@pytest.mark.parametrize(("proxies", "result"), [("shipped", "ok"), ("failing_open", "failed")])
def test_check_reads_the_json_that_caddy_makes_of_a_caddyfile(request, tmp_path, proxies, result):
    file = request.getfixturevalue(proxies)["caddy"].folder / "Caddyfile"
    command = [programs.require("caddy"), "adapt", "--config", file]
    (tmp_path / "a.json").write_bytes(
        subprocess.run(command, capture_output=True, check=True).stdout
    )
    assert check_proxies(manifest_files.read([tmp_path]))[0].result == result


def test_the_model_in_the_body_counts_where_the_proxy_sends_the_body(setting, shipped, arrivals):
    def send(proxy, model):
        body = json.dumps({"prompt": "é" * 20_000, "model": model}).encode()
        return proxy.send(headers=["Content-Type: application/json"], body=body).status

    with_body = setting.wait_for_routes(setting.start_proxies(WITH_BODY))
    arrivals.clear()
    assert {send(proxy, "small") for proxy in shipped.values()} == {403}
    assert {send(proxy, "big") for proxy in with_body.values()} == {403}
    assert arrivals == []
    assert {send(proxy, "small") for proxy in with_body.values()} == {200}
    for kind in ENVOYS:
        with closing(GrpcClient(with_body[kind].port)) as client:
            assert client.talk()(b"not held back") == b"NOT HELD BACK"
