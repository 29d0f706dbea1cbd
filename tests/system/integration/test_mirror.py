"""A real sidecar with `listen.mirror`, which gets copies of requests from a real nginx."""

import asyncio
import json
import re
from pathlib import Path

import aiohttp
import pytest
from click.testing import CliRunner

from sidecar.cli.policy.commands import policy
from sidecar.core.objects import report
from sidecar.core.peers import redis_keys
from sidecar.core.reason import Reason
from tests.gate.proxy.test_nginx import CONFIG, NGINX
from tests.support import builders
from tests.support.paths import ROOT
from tests.support.waiting import until
from tests.system.integration.reasons import produces

LOCATIONS = re.search(
    r"```nginx\n(.*?)```", (ROOT / "docs/deploy/trial.md").read_text(), re.DOTALL
)[1]


async def open_mirror(world):
    world.hand.put_epoch(routes=world.routes)
    world.hand.pulse()
    world.hand.start()
    await world.sidecar.start()
    await world.until(503, "EG908")


def replay(world, *options):
    arguments = ["replay", "--audit", str(world.sidecar.journal), "-o", "json", *map(str, options)]
    return json.loads(CliRunner().invoke(policy, arguments).stdout)


@produces(Reason.MIRROR_ONLY)
@pytest.mark.sidecar(listen__mirror=True, workers=2)
async def test_a_mirror_says_what_it_is_and_counts_no_permits_and_no_denials(world):
    await open_mirror(world)

    async def is_counted():
        url = f"http://127.0.0.1:{world.sidecar.status}/metrics"
        async with world.session.get(url) as response:
            text = await response.text()
        counted = re.findall(r'epochgate_(?:request|decision)s_total\{\w+="(\w+)".*\} [1-9]', text)
        assert set(counted) <= {"mirror", "mirrored"}
        return re.search(r'decision="mirror",reason="none"\} [1-9]', text)

    await until(is_counted)
    assert (await world.state())["mirror"] is True
    [raw] = world.hand.clients[0].hvals(redis_keys.reports_key(builders.DOMAIN))
    assert report.open_report(raw, builders.DOMAIN).body.counters["mirror"] == 1
    assert world.service.requests == []


@pytest.mark.skipif(not Path(NGINX).exists(), reason="needs nginx")
@pytest.mark.sidecar(listen__mirror=True)
async def test_copies_from_nginx_are_reported_and_do_not_reach_the_service(world, tmp_path):
    await open_mirror(world)
    locations = LOCATIONS.replace(":8000", f":{world.service.port}")
    locations = locations.replace(":17001", f":{world.sidecar.inbound}")
    locations = re.sub(r"\d+ms", "30s", locations)  # for a busy machine
    config = CONFIG.format(folder=tmp_path, port=0).replace("stderr crit", f"{tmp_path}/errors")
    config = re.sub(r"location /.*", lambda _: f"client_max_body_size 0; {locations}", config)
    (tmp_path / "nginx.conf").write_text(config)
    nginx = await asyncio.create_subprocess_exec(
        NGINX, "-c", tmp_path / "nginx.conf", "-p", tmp_path
    )
    sent = [("POST", "/v1/chat?a=1", b"{}"), ("POST", "/v1/large", bytes(900_000)),
            ("DELETE", "/v1/files/17", None), ("GET", "/last", None)]  # fmt: skip
    try:
        await until(lambda: asyncio.to_thread((tmp_path / "pid").exists))
        async with aiohttp.ClientSession(
            connector=aiohttp.UnixConnector(f"{tmp_path}/front")
        ) as client:
            for method, target, body in sent:
                async with client.request(method, f"http://api{target}", data=body) as response:
                    assert (response.status, await response.text()) == (200, "ok")
        await until(lambda: asyncio.to_thread(lambda: "/last" in str(world.sidecar.records())))
    finally:
        nginx.terminate()
        await nginx.wait()
    world.sidecar.end()
    assert len(world.service.requests) == len(sent)
    assert "mirror" not in (tmp_path / "errors").read_text()
    records = [one for one in world.sidecar.records() if one["type"] in ("decision", "outcome")]
    assert {(one["decision"], one["annotations"]["mirror"]) for one in records} == {
        ("deny", "true")
    }
    denials = replay(world)
    assert (denials["results"]["permitted"], denials["results"]["denied"]) == (3, 0)
    assert ("would_deny", "EG204", "DELETE", "/v1/files/{id}") in [
        (one["result"], one["reason"], one["method"], one["path"]) for one in denials["groups"]
    ]
    (tmp_path / "policy.json").write_bytes(builders.POLICY.replace(b"/v1/**", b"/v1/chat"))
    assert replay(world, "--candidate", tmp_path / "policy.json")["kinds"]["permit->deny"] == 2
