"""The context that all connections share."""

from dataclasses import replace

from sidecar.core.decision.snapshot import CLOSED
from sidecar.gate.proxy.context import SnapshotHeaders
from tests.gate.proxy.world import running


async def test_headers_are_made_once_for_each_snapshot() -> None:
    async with running() as world:
        context = world.server._context
        snapshot = world.gate.snapshot
        headers = context.headers_for(snapshot)
        assert context.headers_for(snapshot) is headers
        assert context.headers_for(replace(snapshot)) is not headers
        assert b"x-epochgate-epoch: 1\r\n" in headers.upstream
        assert headers.downstream.startswith(b"x-epochgate-decision: permit\r\n")


def test_a_snapshot_without_a_lease_has_epoch_0() -> None:
    assert b"x-epochgate-epoch: 0\r\n" in SnapshotHeaders(CLOSED).upstream
