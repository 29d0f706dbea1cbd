"""A record that an OTLP receiver rejects is left out and counted, and the others arrive."""

import pytest
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceRequest

from sidecar.audit.sinks import refusals, shipper
from sidecar.audit.sinks.otlp.logs import OtlpPost
from sidecar.audit.sinks.otlp.traces import OtlpTracesPost
from sidecar.gate.recording.sinks import in_thread
from tests.audit.journals import ORIGIN
from tests.audit.sinks.parts import ShipperRig, settings

STATUS = b"\x08\x03\x12\x0dline too long"  # google.rpc.Status with code 3 and a message


@pytest.fixture(autouse=True)
def short_pauses(monkeypatch):
    monkeypatch.setattr(shipper, "PAUSE_MIN_S", 0.001)
    monkeypatch.setattr(shipper, "PAUSE_MAX_S", 0.002)


@pytest.fixture
async def rig(folder, receiver, clock):
    exporter = OtlpPost(settings("otlp", receiver.url), "chat", in_thread("test"))
    yield ShipperRig(folder, exporter, clock)
    await exporter.close()


def indexes(body):
    return [
        record.attributes[0].value.int_value
        for resource in ExportLogsServiceRequest.FromString(body).resource_logs
        for record in resource.scope_logs[0].log_records
    ]


@pytest.mark.parametrize("status", [400, 413, 422])
async def test_a_rejected_record_is_left_out_counted_and_logged(rig, receiver, status):
    receiver.always = lambda body: status if 6 in indexes(body) else 200
    receiver.body = STATUS
    await rig.run()
    assert [seq for body in receiver.bodies for seq in indexes(body)] == [0, 1, 2, 3, 4, 5, 7, 8, 9]
    assert (rig.shipper.records, rig.shipper.dropped, rig.shipper.problem) == (9, 1, "")
    lost = {"records": 1, "from": 6, "why": f"answered {status}", "answer": "line too long"}
    assert rig.events[0] == ("lost", lost)
    assert refusals.describe(rig.path, 0, 9) == {"at_most": 1, "first": 6, "last": 6}


async def test_a_rejected_last_record_does_not_count_as_lag(rig, receiver, clock):
    receiver.always = lambda body: 400 if 9 in indexes(body) else 200
    await rig.run()
    clock.ms += 60_000
    rig.read_signed_size()
    assert rig.shipper.lag_ms() == 0


@pytest.mark.parametrize("status", [400, 401, 404, 500])
async def test_no_record_is_left_out_if_the_receiver_refuses_every_request(rig, receiver, status):
    receiver.always = lambda _: status
    await rig.run(lambda: rig.shipper.failures >= 3)
    assert (rig.shipper.cursor.seq, rig.shipper.dropped) == (0, 0)
    assert ("check url" in rig.shipper.problem) == (status == 400)


async def test_no_span_is_left_out_if_the_receiver_rejects_all_spans(folder, receiver, clock):
    exporter = OtlpTracesPost(
        settings("otlp-traces", receiver.url), "chat", {ORIGIN: folder}, in_thread("test")
    )
    receiver.always = lambda body: 400 if body else 200
    rig = ShipperRig(folder, exporter, clock)
    await rig.run(lambda: rig.shipper.failures >= 3)
    assert rig.shipper.dropped == 0
    receiver.always = lambda _: 200
    await rig.run()
    await exporter.close()
    assert (rig.shipper.records, rig.shipper.dropped) == (10, 0)
