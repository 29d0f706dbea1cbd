"""A real sidecar sends one span for each request, also if it is killed during one."""

import asyncio
import signal

import pytest

from tests.audit.sinks.otlp.test_logs import attributes
from tests.audit.sinks.otlp.test_traces import PARENT, TRACE, received_spans
from tests.audit.sinks.parts import Receiver
from tests.support.valkey import free_port

PORT = free_port()
SINK = {"name": "spans", "kind": "otlp-traces", "url": f"http://127.0.0.1:{PORT}/logs"}
HEADERS = {"traceparent": f"00-{TRACE}-{PARENT}-01"}


@pytest.fixture
async def receiver():
    made = Receiver()
    made.port = PORT
    await made.start()
    yield made
    await made.stop()


@pytest.mark.sidecar(audit={"checkpointPeriod": "50ms", "sinks": [SINK]})
async def test_each_decision_has_one_span_below_its_caller_across_a_crash(world, receiver):
    await world.open()
    await world.ask(headers=HEADERS)
    await world.ask("/other", headers=HEADERS | {"connection": "traceparent"})
    stream = {"stream": True, "max_tokens": 10_000}
    async with world.session.post(f"{world.sidecar.url}/v1/a", json=stream, headers=HEADERS):
        world.sidecar.end(signal.SIGKILL)
    await world.sidecar.start()
    await world.until(200)
    assert await asyncio.to_thread(world.sidecar.end) == 0  # the receiver has to answer meanwhile

    spans = {span.SerializeToString(): span for span in received_spans(receiver)}.values()
    decisions = [one for one in world.sidecar.records() if one["type"] == "decision"]
    assert sorted(attributes(span)["epochgate.decision_id"] for span in spans) == sorted(
        one["decision_id"] for one in decisions
    )
    assert [
        (attributes(span)["epochgate.outcome"], span.parent_span_id.hex())
        for span in spans
        if span.trace_id.hex() == TRACE
    ] == [("permit", PARENT), ("deny", PARENT), ("interrupted", PARENT)]


async def test_without_a_sink_for_spans_records_contain_only_the_trace_id(world):
    await world.open()
    await world.ask(headers=HEADERS)
    [traced] = [one for one in world.sidecar.records() if one.get("trace_id")]
    assert "annotations" not in traced
