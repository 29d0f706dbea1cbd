"""`check --url` against a real gate, alone and behind nginx with right and wrong settings."""

import asyncio
import json
import re
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from aiohttp import web
from click.testing import CliRunner

from sidecar.cli.check.commands import check
from sidecar.deployment import denial_probe
from sidecar.terminal import CliError
from tests.gate.ext_authz.adapters import answering
from tests.gate.proxy.test_nginx import NGINX
from tests.gate.proxy.world import WAIT_S
from tests.support.valkey import free_port
from tests.support.waiting import until

EXAMPLE = Path(__file__).parents[2] / "deploy/proxies/nginx/nginx.conf"
needs_nginx = pytest.mark.skipif(not Path(NGINX).exists(), reason="needs nginx")


@pytest.fixture(autouse=True)
def _patient_probe(monkeypatch):
    """The gate runs in this process, so it cannot answer while this process waits for a core."""
    monkeypatch.setattr(denial_probe, "TIMEOUT_S", WAIT_S)


async def findings(port):
    url = denial_probe.parse_url(f"http://127.0.0.1:{port}/v1/chat")
    return await asyncio.to_thread(lambda: list(denial_probe.denials(url)))


@pytest.fixture
async def model(aiohttp_server):
    """A service that counts the requests that reach it."""
    reached = []

    async def answer(request):
        reached.append(request.method)
        return web.Response(status=404)

    app = web.Application()
    app.router.add_route("*", "/{path:.*}", answer)
    return (await aiohttp_server(app)).port, reached


@asynccontextmanager
async def nginx(folder, servers, model_port, remove):
    """Yield the port of an nginx with the shipped example, without the lines that match."""
    port, text = free_port(), re.sub(remove, "", EXAMPLE.read_text())
    for old, new in {"17003": servers.http.address.port, "8000": model_port}.items():
        text = text.replace(f"127.0.0.1:{old}", f"127.0.0.1:{new}")
    # The gate runs in this process, which can wait for a core for longer than the example allows.
    text = text.replace("_timeout 500ms;", f"_timeout {WAIT_S:.0f}s;")
    (folder / "nginx.conf").write_text(text.replace("0.0.0.0:8080", f"127.0.0.1:{port}"))
    process = await asyncio.create_subprocess_exec(
        NGINX, "-e", "stderr", "-p", folder, "-c", "nginx.conf",
        "-g", "daemon off; master_process off;",
    )  # fmt: skip
    try:
        await until((folder / "nginx.pid").exists, "nginx listens")
        yield port
    finally:
        process.terminate()
        await process.wait()


async def test_a_gate_in_the_path_denies_and_records_each_request():
    async with answering() as servers:
        found = await findings(servers.world.where[1])
        assert [one.result for one in found] == ["ok"] * 4, found
        assert len(servers.world.recorder.decisions) == 4


@needs_nginx
@pytest.mark.parametrize(
    ("remove", "results"),
    [
        ("^$", "ok ok ok ok"),
        (r"auth_request /_epochgate;", "failed failed failed failed"),
        (r"proxy_set_header X-Forwarded-Uri \$.*", "failed failed failed ok"),
        (r"add_header X-Epochgate-Reason .*", "unknown unknown unknown unknown"),
        (r"add_header X-Epochgate-Decision-Id .*", "unknown unknown unknown unknown"),
    ],
)
async def test_only_a_proxy_that_asks_about_the_real_request_is_ok(
    tmp_path, model, remove, results
):
    port, reached = model
    async with answering() as servers, nginx(tmp_path, servers, port, remove) as front:
        found = await findings(front)
    assert " ".join(one.result for one in found) == results, found
    assert bool(reached) == ("auth_request" in remove)


@pytest.mark.parametrize(
    "headers",
    [
        {"x-epochgate-decision": "permit"},
        {"x-epochgate-decision": "exempt"},
        {"x-epochgate-origin": "upstream", "x-epochgate-reason": "EG020"},
        {"x-epochgate-reason": "EG006", "x-epochgate-decision-id": "1"},
    ],
)
def test_a_permit_and_a_denial_of_the_forged_request_fail(headers):
    assert denial_probe._judge(denial_probe._PROBES[2], "POST /", 403, headers).result == "failed"


async def test_the_command_fails_without_a_gate_and_strict_fails_if_it_cannot_tell(aiohttp_server):
    async def log_in(_request):
        return web.Response(status=401)

    app = web.Application()
    app.router.add_route("*", "/{path:.*}", log_in)
    guarded = (await aiohttp_server(app)).port
    for port, options, status, result in (
        (guarded, [], 0, "unknown"),
        (guarded, ["--strict"], 1, "unknown"),
        (free_port(), [], 1, "failed"),
    ):
        arguments = ["--url", f"http://127.0.0.1:{port}", "-o", "json", *options]
        done = await asyncio.to_thread(CliRunner().invoke, check, arguments)
        results = {row["result"] for row in json.loads(done.stdout)["findings"]}
        assert (done.exit_code, results) == (status, {result})


@pytest.mark.parametrize("url", ["chat", "http://", "http://a:b", "http://[", "http://u:p@a"])
def test_an_invalid_url_is_refused(url):
    with pytest.raises(CliError):
        denial_probe.parse_url(url)
