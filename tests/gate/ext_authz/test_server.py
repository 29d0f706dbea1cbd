"""A server that closes still answers the requests that have begun."""

import asyncio

import pytest

from sidecar.gate.ext_authz import check, server
from tests.gate.ext_authz.adapters import answering
from tests.gate.ext_authz.test_check import make_strict

pytestmark = pytest.mark.campaign


@pytest.mark.parametrize("adapter", ["envoy-http", "envoy-grpc"])
async def test_closing_waits_for_an_answer_that_waits_for_the_disk(adapter, monkeypatch):
    for module in (check.__name__, server.__name__, "sidecar.gate.ext_authz.grpc_server"):
        monkeypatch.setattr(f"{module}.DEADLINE_MS", 20_000)
    async with answering() as servers:
        recorder = servers.world.recorder
        make_strict(servers.world)
        asking = asyncio.ensure_future(servers.ask(adapter))
        await servers.world.until(lambda: recorder.awaited)
        closing = asyncio.gather(servers.http.close(), servers.grpc.close())
        await asyncio.sleep(0)
        recorder.awaited[0]()
        assert (await asking).verdict == "permit"
        await closing
