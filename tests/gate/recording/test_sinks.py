"""Sinks hold the gate while they are too far behind, and report errors in their settings."""

import asyncio
import io
import json
import ssl
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceResponse

from sidecar.audit.format import checkpoints, segments
from sidecar.audit.sinks import shipper
from sidecar.core.decision.gate import Gate
from sidecar.core.decision.snapshot import Hold, HoldKind
from sidecar.core.instant import Now, WallMs
from sidecar.core.reason import Reason
from sidecar.gate.recording import sinks
from sidecar.gate.recording.sinks import HOLD_OWNER, Sinks, open_sinks
from sidecar.runtime.config import sections
from sidecar.runtime.config.read import read_sidecar
from sidecar.runtime.host import clock, credentials
from sidecar.runtime.process.start_error import StartError
from sidecar.runtime.telemetry import logs
from tests.audit.journals import ORIGIN, SIGNER, make_journal, write_checkpoint
from tests.audit.sinks.conftest import receiver
from tests.audit.sinks.parts import Receiver, settings
from tests.runtime.config import builders
from tests.support import builders as world
from tests.support.tls import Authority

__all__ = ["receiver"]

HELD = (Hold(Reason.AUDIT_BACKPRESSURE, HoldKind.PASSING),)


class Rig:
    """Sinks over one log, the gate they hold, and what they say."""

    def __init__(self, folder: Path, *configured: sections.Sink) -> None:
        self.folder = folder / "audit"
        self.gate = Gate()
        self.said = io.StringIO()
        config = read_sidecar(builders.write(folder, builders.SIDECAR), {}).config
        (folder / "state").mkdir(exist_ok=True)
        audit = replace(config.audit, sinks=configured, checkpoint_period_ms=10)
        self.sinks: Sinks = open_sinks(
            replace(config, audit=audit), "test", SIGNER.public, {ORIGIN: self.folder}, self.gate,
            logs.setup("info", self.said, lambda _: None),
        )  # fmt: skip

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        task = asyncio.get_running_loop().create_task(self.sinks.run())
        try:
            yield
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
            await self.sinks.close()

    async def until(self, *holds: Hold) -> None:
        async with asyncio.timeout(10):
            while self.gate.snapshot.holds != holds:
                await asyncio.sleep(0.005)


def required(kind: str, url: str | None = None, **changes: Any) -> sections.Sink:
    return settings(kind, url, required=True, max_lag_ms=1000, **changes)


@pytest.fixture(autouse=True)
def short(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shipper, "PAUSE_MIN_S", 0.01)
    monkeypatch.setattr(shipper, "PAUSE_MAX_S", 0.02)
    monkeypatch.setattr(sinks, "CHECK_PERIOD_S", 0.005)


async def test_old_records_hold_the_gate_from_the_start_until_they_are_sent(
    tmp_path: Path, receiver: Receiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    """They were written an hour ago, and a restart must not reset the lag of a dead sink."""
    read, hour = clock.now, WallMs(world.now().wall + 3_600_000)
    monkeypatch.setattr(clock, "now", lambda: Now(read().boot, hour))
    make_journal(tmp_path / "audit", 5, 5)
    rig = Rig(tmp_path, required("http", receiver.url))
    assert rig.gate.snapshot.holds == HELD
    receiver.always = lambda _: 503
    async with rig.running():
        await asyncio.sleep(0.05)
        assert rig.gate.snapshot.holds == HELD
        receiver.always = lambda _: 200
        await rig.until()
    assert "caught up" in rig.said.getvalue()
    assert Rig(tmp_path, required("http", receiver.url)).gate.snapshot.holds == ()


async def test_a_receiver_with_a_renewed_certificate_never_holds_the_gate(
    tmp_path, receiver, monkeypatch
):
    """The new certificate is signed by a new authority, so the CA file has to be read again."""
    read = clock.now
    monkeypatch.setattr(clock, "now", lambda: Now(read().boot, world.now().wall))
    monkeypatch.setattr(credentials, "WAIT_S", 30)
    old, new = Authority(tmp_path, "old"), Authority(tmp_path, "new")
    trusted = tmp_path / "trusted.pem"
    trusted.write_bytes(old.file.read_bytes())

    async def restart(ca):
        await receiver.stop()
        receiver.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        receiver.tls.load_cert_chain(*ca.issue("web"))
        await receiver.start()

    await restart(old)
    lines = make_journal(tmp_path / "audit", 10, 5)
    rig = Rig(tmp_path, required("http", receiver.url, ca_file=trusted))
    [sink] = rig.sinks.sinks
    async with rig.running(), asyncio.timeout(30):
        while sink.records < 5:
            await asyncio.sleep(0.005)
        trusted.write_bytes(new.file.read_bytes())
        await restart(new)
        write_checkpoint(tmp_path / "audit", lines)
        while sink.records < 10:
            await asyncio.sleep(0.005)
    assert "behind" not in rig.said.getvalue()


@pytest.mark.parametrize("is_required", [True, False])
async def test_a_required_sink_that_discards_each_record_holds_the_gate(
    tmp_path, receiver, monkeypatch, is_required
):
    read = clock.now
    monkeypatch.setattr(clock, "now", lambda: Now(read().boot, world.now().wall))
    make_journal(tmp_path / "audit", 60, 60)
    discarded = {"rejected_log_records": 60}
    receiver.body = ExportLogsServiceResponse(partial_success=discarded).SerializeToString()
    rig = Rig(tmp_path, settings("otlp", receiver.url, required=is_required, max_lag_ms=200))
    [sink] = rig.sinks.sinks
    async with rig.running(), asyncio.timeout(10):
        while sink.shippers[0].unsent and not rig.gate.snapshot.holds:
            await asyncio.sleep(0.005)
        assert rig.gate.snapshot.holds == (HELD if is_required else ())
        assert (sink.dropped < 60) == is_required
        receiver.body = b""
        await rig.until()
    assert sink.records + sink.dropped == 60


async def test_a_required_sink_that_discards_its_only_record_holds_the_gate(
    tmp_path, receiver, monkeypatch
):
    """With little traffic, the sink would keep up if it left out each record."""
    read = clock.now
    monkeypatch.setattr(clock, "now", lambda: Now(read().boot, world.now().wall))
    make_journal(tmp_path / "audit", 1, 1)
    discarded = {"rejected_log_records": 1}
    receiver.body = ExportLogsServiceResponse(partial_success=discarded).SerializeToString()
    rig = Rig(tmp_path, settings("otlp", receiver.url, required=True, max_lag_ms=200))
    async with rig.running(), asyncio.timeout(10):
        while not rig.gate.snapshot.holds:
            await asyncio.sleep(0.005)
    assert rig.sinks.sinks[0].dropped == 0


async def test_a_sink_that_is_not_required_holds_nothing(
    tmp_path: Path, receiver: Receiver
) -> None:
    make_journal(tmp_path / "audit", 5, 5)
    await receiver.stop()
    rig = Rig(tmp_path, settings("http", receiver.url))
    async with rig.running():
        async with asyncio.timeout(10):
            while rig.sinks.sinks[0].failures < 2:
                await asyncio.sleep(0.005)
        assert rig.gate.snapshot.holds == ()
    state: Any = rig.sinks.state()
    assert state["s"]["why"].startswith("cannot be reached")
    assert state["s"]["logs"] == {ORIGIN: 0}


async def test_a_hold_of_the_journal_for_the_same_reason_stays(
    tmp_path: Path, receiver: Receiver
) -> None:
    make_journal(tmp_path / "audit", 5, 5)
    rig = Rig(tmp_path, required("http", receiver.url))
    rig.gate.place_hold(HELD[0])
    async with rig.running(), asyncio.timeout(10):
        while rig.sinks.sinks[0].behind:
            await asyncio.sleep(0.005)
    assert rig.gate.snapshot.holds == HELD
    rig.gate.lift_hold(HELD[0].reason, HOLD_OWNER)
    assert rig.gate.snapshot.holds == HELD
    rig.gate.lift_hold(HELD[0].reason)
    assert not rig.gate.snapshot.holds


async def test_a_required_sink_with_a_damaged_cursor_holds_the_gate_and_names_the_file(
    tmp_path: Path, receiver: Receiver
) -> None:
    make_journal(tmp_path / "audit", 5, 5)
    path = tmp_path / "state" / "sinks" / "s" / "pod-1.json"
    path.parent.mkdir(parents=True)
    path.write_bytes(b"{")
    rig = Rig(tmp_path, required("http", receiver.url))
    assert rig.gate.snapshot.holds == HELD
    assert str(path) in rig.said.getvalue()
    assert receiver.requests == []


async def test_a_checkpoint_that_cannot_be_read_counts_as_lag(
    tmp_path: Path, receiver: Receiver
) -> None:
    make_journal(tmp_path / "audit", 5, 5)
    rig = Rig(tmp_path, required("http", receiver.url))
    async with rig.running():
        await rig.until()
        path = rig.folder / checkpoints.CHECKPOINT
        path.write_bytes(b"nonsense")
        await rig.until(*HELD)
        assert rig.said.getvalue().count("checkpoint unreadable") == 1
        write_checkpoint(rig.folder, (rig.folder / segments.name(0)).read_bytes().splitlines())
        await rig.until()


async def test_the_last_records_are_sent_at_the_end(tmp_path: Path, receiver: Receiver) -> None:
    make_journal(tmp_path / "audit", 20, 10)
    rig = Rig(tmp_path, settings("http", receiver.url))
    async with rig.running():
        await rig.sinks.finish()
        assert rig.sinks.sinks[0].records == 10
        lines = (rig.folder / segments.name(0)).read_bytes().splitlines()
        write_checkpoint(rig.folder, lines)
        await rig.sinks.finish()
        assert rig.sinks.sinks[0].records == 20


async def test_a_dead_sink_does_not_prevent_the_end_of_the_process(
    tmp_path: Path, receiver: Receiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sinks, "FINISH_S", 0.05)
    make_journal(tmp_path / "audit", 5, 5)
    await receiver.stop()
    rig = Rig(tmp_path, settings("http", receiver.url))
    async with rig.running(), asyncio.timeout(5):
        await rig.sinks.finish()
    last = json.loads(rig.said.getvalue().splitlines()[-1])
    assert (last["what"], last["records"]) == ("unsent", 5)


async def test_at_the_end_a_sink_that_has_failed_is_tried_again_at_once(
    tmp_path: Path, receiver: Receiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(shipper, "PAUSE_MIN_S", 600)
    make_journal(tmp_path / "audit", 5, 5)
    await receiver.stop()
    rig = Rig(tmp_path, settings("http", receiver.url))
    async with rig.running(), asyncio.timeout(10):
        while not rig.sinks.sinks[0].failures:
            await asyncio.sleep(0.005)
        await receiver.start()
        await rig.sinks.finish()
    assert rig.sinks.sinks[0].records == 5


async def test_without_sinks_no_checkpoint_is_read(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    async with asyncio.timeout(5):
        await rig.sinks.run()
        await rig.sinks.finish()
        await rig.sinks.close()
    assert rig.sinks.state() == {}
    assert not (tmp_path / "state" / "sinks").exists()


def test_a_missing_otlp_package_is_reported_at_start(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delitem(sys.modules, "sidecar.audit.sinks.otlp.logs", raising=False)
    missing = "opentelemetry.proto.collector.logs.v1.logs_service_pb2"
    monkeypatch.setitem(sys.modules, missing, None)
    with pytest.raises(StartError, match=r"sink s: kind otlp: .*pip install opentelemetry-proto"):
        Rig(tmp_path, settings("otlp", "http://h/v1/logs"))


def test_an_unusable_folder_is_reported_at_start(tmp_path: Path) -> None:
    (tmp_path / "state").mkdir()
    (tmp_path / "state" / "sinks").touch()
    with pytest.raises(StartError, match=r"sink s: .*sinks/s: "):
        Rig(tmp_path, settings("stdout"))
