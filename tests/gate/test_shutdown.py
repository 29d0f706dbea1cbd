"""Draining a data plane: it denies new requests, finishes running ones, and closes."""

import asyncio
import io
import json

import pytest

from sidecar.core.decision.gate import Gate
from sidecar.core.reason import Reason
from sidecar.gate import shutdown
from sidecar.gate.proxy.server import Server
from sidecar.runtime.config.sections import Address, Drain, Proxy
from sidecar.runtime.host import clock
from sidecar.runtime.process.signals import Shutdown
from sidecar.runtime.telemetry import logs
from tests.gate.proxy.world import MemoryObserver, MemoryRecorder


def test_a_port_that_is_taken_is_named_with_what_to_do() -> None:
    error = shutdown.port_error("inbound", Address("127.0.0.1", 80), OSError(98, "Address in use"))
    assert str(error).startswith("inbound port: 127.0.0.1:80: Address in use; ")
    assert "spec.listen.inbound" in str(error)


async def test_a_drained_data_plane_holds_its_gate_and_accepts_no_connections() -> None:
    gate, stream = Gate(), io.StringIO()
    settings = Proxy(Address("127.0.0.1", 0))
    server = Server(settings, gate, clock.now, MemoryRecorder(), MemoryObserver())
    host, port = await server.start()
    log = logs.setup("info", stream, lambda _: None)
    await shutdown.drain(server, gate, Drain(0, 1000), log, Shutdown())
    assert gate.snapshot.closed_reason is Reason.DRAINING
    assert json.loads(stream.getvalue())["event"] == logs.DRAINING
    with pytest.raises(ConnectionRefusedError):
        await asyncio.open_connection(host, port)


def test_a_port_that_fails_for_another_cause_is_not_blamed_on_another_process() -> None:
    error = shutdown.port_error(
        "inbound", Address("127.0.0.1", 80), OSError(13, "Permission denied")
    )
    assert str(error).endswith("Permission denied; change spec.listen.inbound")
