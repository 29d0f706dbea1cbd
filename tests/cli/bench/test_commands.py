"""What `epochgate bench` sends, and which comparisons it refuses."""

import asyncio
import itertools
import json
from types import SimpleNamespace

import pytest
from aiohttp import web
from click.testing import CliRunner

from sidecar.audit.read.request_rate import BENCH_TRACE_PREFIX, Minute
from sidecar.cli.bench import discovery, session
from sidecar.cli.main import epochgate
from sidecar.deployment.bench import load
from sidecar.deployment.bench.client import DECISION, REASON, Client, Side
from sidecar.deployment.bench.workload import Workload
from sidecar.terminal import CliError
from tests.deployment.bench.test_tokens import LAST, TEXT


@pytest.fixture
async def servers(aiohttp_raw_server, monkeypatch):
    monkeypatch.setattr(load, "LATE_MAX_MS", 10_000)  # the tests also run on busy machines
    found = SimpleNamespace(received=[], connections=[], fault=None)

    async def handle(request):
        is_gate = request.url.port == found.gate
        headers = {DECISION: "permit"} if is_gate else {}
        if request.method == "GET":
            return web.json_response({"data": [{"id": "small"}]}, headers=headers)
        if "ignore_eos" in (body := await request.json()):
            return web.Response(status=422)
        found.received.append((is_gate, body, request.headers))
        found.connections.append(request.transport)
        fault = found.fault if len(found.received) > 5 else None
        if fault == "deny":
            return web.Response(status=503, headers={DECISION: "deny", REASON: "EG901"})
        if isinstance(fault, int):
            return web.Response(status=fault, headers=headers)
        response = web.StreamResponse(headers={**headers, "content-type": "text/event-stream"})
        await response.prepare(request)
        await response.write(TEXT * 3 + LAST * (fault is None))
        if fault == "cut":
            request.transport.close()
        return response

    async def bench(*options, gated=None):
        line = f"bench --direct {found.service} --gated localhost:{gated or found.gate}/v1"
        words = [*line.split(), "--rate", "40", "--turn", "50ms", *options]
        return await asyncio.to_thread(CliRunner().invoke, epochgate, words)

    found.service, found.gate = [(await aiohttp_raw_server(handle)).port for _ in range(2)]
    found.bench = bench
    return found


@pytest.mark.campaign
async def test_both_sides_get_the_same_arrivals_in_random_order_with_new_prompts(servers):
    done = await servers.bench("-H", "Authorization: Bearer secret", "-o", "json", "--pairs", "20")
    (result,) = json.loads(done.stdout)["results"]
    assert (result["answered"], result["tokens"]) == (40, [3, 3])
    assert "secret" not in done.output
    assert "pair 20 of 20" in done.stderr
    due = {
        side: [one["due_ms"] for one in result["requests"] if one["side"] == side]
        for side in ("direct", "gated")
    }
    assert due["direct"] == due["gated"]
    assert all(0 <= one["sent_ms"] < one["tokens_ms"][0] for one in result["requests"])
    order, bodies, headers = zip(*servers.received, strict=True)
    assert set(order[3::4]) == {True, False}
    prompts = {body["messages"][0]["content"] for body in bodies}
    assert (len(prompts), len(set(map(len, prompts)))) == (len(bodies), 1)
    assert {body["model"] for body in bodies} == {"small"}
    assert all(one["traceparent"].startswith(f"00-{BENCH_TRACE_PREFIX}") for one in headers)
    assert {one["authorization"] for one in headers} == {"Bearer secret"}


async def test_no_side_keeps_a_connection_from_before_the_turns(servers):
    """The search for the capacity opens connections to one side only, which would favour it."""
    done = await servers.bench("--pairs", "9")
    assert done.exit_code == 0, done.output
    in_turns = 2 * (1 + 9) * 2  # sides, pairs with the warm-up, and requests in a turn
    earlier, measured = servers.connections[:-in_turns], servers.connections[-in_turns:]
    assert earlier
    assert set(earlier).isdisjoint(measured)
    assert len(set(measured)) < in_turns / 2  # the turns themselves reuse connections


@pytest.mark.parametrize(
    ("fault", "says"),
    [("deny", "explain EG901"), (401, "API key"), ("cut", "cut off"), ("short", "its last event")],
)
async def test_a_bad_answer_ends_the_run_with_its_reason(servers, fault, says):
    servers.fault = fault
    done = await servers.bench()
    assert (done.exit_code, "ADDED" in done.output) == (1, False)
    assert says in done.stderr


async def test_a_gated_address_without_a_gate_is_refused(servers, tmp_path):
    (tmp_path / "body").write_text('{"prompt": "mine"}\r\n', "utf-16")
    done = await servers.bench("--body", str(tmp_path / "body"), gated=servers.service)
    assert "no sidecar has decided" in done.stderr
    assert servers.received[0][1]["prompt"].endswith(" mine")


async def test_a_gate_behind_the_signed_route_is_refused(servers):
    client = Client(Side("direct", f"http://127.0.0.1:{servers.gate}", "", is_gate=False))
    with pytest.raises(CliError, match="a sidecar answers there"):
        await client.send("/", *Workload("/").make(), 0)
    await client.aclose()


async def test_a_generator_that_falls_behind_ends_the_run(servers, monkeypatch):
    monkeypatch.setattr(load, "now_ms", itertools.count(0, 20_000).__next__)
    assert "falls behind" in (await servers.bench()).stderr


@pytest.mark.parametrize(("gaps_ms", "tokens"), [([], 50), ([20], 50), ([150], 8), ([900], 6)])
def test_a_slow_model_is_asked_for_shorter_answers(gaps_ms, tokens):
    assert session._answer_length(SimpleNamespace(gaps_ms=gaps_ms)) == tokens


def test_without_a_gate_the_options_are_named(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(discovery, "USUAL_FILES", ())
    assert "both --direct and --gated" in CliRunner().invoke(epochgate, ["bench"]).stderr


@pytest.mark.parametrize(
    ("requests", "total_ms", "rate"), [(600, 9, 10), (2, 9, 4), (2, 7000, 0.1)]
)
def test_too_little_traffic_gives_a_rate_that_the_service_can_handle(requests, total_ms, rate):
    settings = SimpleNamespace(busiest=Minute(0, requests), turn_ms=5000)
    assert session._rate(settings, SimpleNamespace(total_ms=total_ms))[0] == [rate]
