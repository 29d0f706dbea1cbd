"""Tests for all kinds of sinks."""

from pathlib import Path

import pytest

from sidecar.audit.sinks.exporter import Exporter, RefusedError, SinkError
from sidecar.audit.sinks.opa import OpaPost
from sidecar.audit.sinks.otlp.logs import OtlpPost
from sidecar.audit.sinks.redis_stream import RedisStream
from sidecar.gate.recording.sinks import in_thread
from tests.audit.journals import ORIGIN
from tests.audit.sinks.parts import HOST, entries, settings
from tests.support.valkey import free_port


def exporter(kind: str, port: int) -> Exporter:
    if kind == "redis":
        return RedisStream(settings("redis", f"redis://{HOST}:{port}"), "test")
    http = settings(kind, f"http://{HOST}:{port}/logs")
    make = OpaPost if kind == "http" else OtlpPost
    return make(http, "chat", in_thread("test"))


@pytest.mark.parametrize("kind", ["redis", "http", "otlp"])
async def test_the_error_for_an_unreachable_receiver_contains_no_address(
    kind: str, folder: Path
) -> None:
    """/v1/state shows this error, and it must not reveal addresses."""
    port = free_port()
    made = exporter(kind, port)
    for _ in range(2):
        with pytest.raises(SinkError) as failed:
            await made.send(ORIGIN, entries(folder, 3))
        assert not isinstance(failed.value, RefusedError)
        assert "cannot be reached" in str(failed.value)
        assert HOST not in str(failed.value)
        assert str(port) not in str(failed.value)
    await made.close()
