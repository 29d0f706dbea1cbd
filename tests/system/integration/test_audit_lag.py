"""Reasons that need a slow disk, or a bug in the program."""

import asyncio

import aiohttp
import pytest

from sidecar.core.decision.gate import Gate, Permit
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.instant import BootNs, WallMs
from sidecar.core.lease.lease import Lease
from sidecar.core.reason import Reason
from sidecar.gate.proxy.server import Server
from sidecar.runtime.config import sections
from sidecar.runtime.host import clock
from tests.support import builders
from tests.system.integration.harness import HOST, World
from tests.system.integration.reasons import produces


@produces(Reason.AUDIT_BACKPRESSURE)
@pytest.mark.sidecar(audit={"syncPeriod": "1ms", "unsyncedMax": "1ms"})
async def test_records_that_reach_the_disk_too_late_close_the_gate(world: World) -> None:
    """The limit is one millisecond, which no disk keeps under load."""
    world.hand.put_epoch(routes=world.routes)
    world.hand.start()
    await world.sidecar.start()
    await world.until(200)
    told: set[str] = set()

    async def ask() -> None:
        while "EG703" not in told:
            told.add((await world.ask())[1])

    async with asyncio.timeout(15), asyncio.TaskGroup() as tasks:
        for _ in range(16):
            tasks.create_task(ask())
    await world.until(200)


class _Broken:
    """A recorder that fails when it records a permit."""

    def record_decision(self, decision: object, *_: object) -> str:
        if isinstance(decision, Permit):
            raise RuntimeError("a bug")  # noqa: TRY004 - the kind does not matter
        return "denied-1"

    def receipt(self, _: str) -> bytes:
        return b""

    def when_durable(self, _: object) -> None: ...

    def record_outcome(self, *_: object, **__: object) -> None: ...


class _Silent:
    """An observer that counts nothing."""

    def finished(self, *_: object, observed: object = None) -> None: ...

    def stream_cut(self, *_: object) -> None: ...

    def malformed(self, *_: object) -> None: ...


@produces(Reason.INTERNAL_ERROR)
async def test_a_bug_in_the_hot_path_denies_and_forwards_nothing(world: World) -> None:
    """One part of the data plane is replaced by a broken one: no configuration causes a bug."""
    epoch = world.hand.put_epoch(routes=world.routes)
    beat = builders.open_beat(world.hand.beat(), world.hand.trust, clock.now().wall)
    far = 2**62
    lease = Lease(epoch.seq, epoch.sha256, beat, (), BootNs(far), WallMs(far), "clock")
    routes = builders.routes.parse(world.routes)
    policy = builders.policy.parse(builders.POLICY)
    gate = Gate()
    gate.publish(Snapshot(lease=lease, routes=routes, policy=policy))
    proxy = sections.Proxy(sections.Address(HOST, 0))
    server = Server(proxy, gate, clock.now, _Broken(), _Silent())
    _, port = await server.start()
    try:
        async with (
            aiohttp.ClientSession() as session,
            session.post(f"http://{HOST}:{port}/v1/chat/completions", json={}) as response,
        ):
            assert response.status == 503
            assert response.headers["x-epochgate-reason"] == "EG906"
    finally:
        await server.close()
    assert not world.service.requests
