"""Opening the audit log of a process, and the keys for it."""

import asyncio
import io
import json
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from sidecar.audit.format import log_start, segments
from sidecar.audit.read import verifier
from sidecar.audit.sinks import cursor
from sidecar.audit.sinks.cursor import Cursor
from sidecar.cli.cluster.release import DIGEST_KEY
from sidecar.core.decision.gate import Gate
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.instant import BootNs, Now, WallMs
from sidecar.core.lease.lease import Lease
from sidecar.core.log.note import NoteKey
from sidecar.core.reason import Reason
from sidecar.core.rules import audit_policy
from sidecar.gate.recording import audit_log
from sidecar.gate.recording.audit_log import AuditLog, Keys
from sidecar.runtime.config.sections import Audit, Sink, WitnessAddress
from sidecar.runtime.host import clock
from sidecar.runtime.host.signer import FileSigner
from sidecar.runtime.process.start_error import StartError
from sidecar.runtime.telemetry import logs
from tests.support import builders
from tests.support.paths import ROOT

KEY = FileSigner(b"k" * 32)
ORIGIN = "epochgate/test/chat-worker-0"


def opened(folder: Path, gate: Gate, *witnesses: WitnessAddress) -> AuditLog:
    log = logs.setup("info", io.StringIO(), lambda _: None)
    settings = Audit(folder, witnesses=witnesses)
    return audit_log.open_audit_log(settings, Keys(KEY, bytes(32)), ORIGIN, gate, log, worker=0)


def test_the_instance_key_is_created_once(tmp_path: Path) -> None:
    first = audit_log.instance_key(tmp_path)
    assert audit_log.instance_key(tmp_path).key_id == first.key_id


def test_the_digest_key_is_created_once_and_private(tmp_path: Path) -> None:
    key = audit_log.digest_key(tmp_path, None)
    assert (len(key), audit_log.digest_key(tmp_path, None)) == (audit_policy.KEY_BYTES, key)
    assert (tmp_path / audit_log.DIGEST_KEY).stat().st_mode & 0o777 == 0o600


def test_a_configured_digest_key_is_used_and_never_created(tmp_path: Path) -> None:
    given = tmp_path / "shared.key"
    with pytest.raises(StartError, match=r"No such file.*audit\.digestKeyFile"):
        audit_log.digest_key(tmp_path, given)
    given.write_text("ab" * 31)
    with pytest.raises(StartError, match=r"is not 64 hex digits"):
        audit_log.digest_key(tmp_path, given)
    given.write_text("ab" * 32 + "\n")
    assert audit_log.digest_key(tmp_path, given) == b"\xab" * 32
    assert not (tmp_path / audit_log.DIGEST_KEY).exists()


async def test_the_log_is_valid_after_the_process_ended(tmp_path: Path) -> None:
    gate = Gate()
    book = opened(tmp_path / "worker-0", gate)
    book.finish()
    await book.run()
    book.journal.close()
    report = verifier.verify(tmp_path / "worker-0", NoteKey(ORIGIN, KEY.public))
    assert (report.verified, report.records, report.tail_records) == (True, 2, 0)
    assert gate.snapshot.holds == ()


async def test_a_folder_that_another_process_writes_is_refused(tmp_path: Path) -> None:
    book = opened(tmp_path, Gate())
    with pytest.raises(StartError, match="another process writes it"):
        opened(tmp_path, Gate())
    book.journal.close()


async def test_a_damaged_journal_holds_the_gate(tmp_path: Path) -> None:
    book = opened(tmp_path, Gate())
    book.recorder.record_state_change("sync", {"x": 1}, clock.now())
    book.journal.close()
    path = tmp_path / segments.name(0)
    path.write_bytes(path.read_bytes().replace(b'"x":1', b'"x":2').replace(b'"start"', b'"stop"'))
    gate = Gate()
    book = opened(tmp_path, gate)
    book.journal.close()
    assert book.problems == (), "the log has the right key"
    assert gate.snapshot.closed_reason is Reason.AUDIT_CHAIN_BREAK


class Lines:
    """Log lines with one event."""

    def __init__(self) -> None:
        self.stream = io.StringIO()
        self.log = logs.setup("info", self.stream, lambda _: None)

    def of(self, event: str) -> list[dict[str, object]]:
        events = [json.loads(line) for line in self.stream.getvalue().splitlines()]
        return [line for line in events if line["event"] == event]


def under_a_lease(gate: Gate, issued_ms: int) -> None:
    """Publish a lease whose beat was issued at the given time."""
    trust = builders.make_trust()
    beat = builders.make_beat(trust, builders.make_epoch(trust), issued_at=issued_ms)
    far = 2**62
    gate.publish(Snapshot(lease=Lease(1, "0" * 64, beat, (), BootNs(far), WallMs(far), "clock")))


def contents(folder: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in folder.iterdir()}


def announced(folder: Path) -> bool:
    return any(b'"type":"prune"' in line for line in segments.lines(folder))


SINKS = (Sink("must", "stdout", required=True, max_lag_ms=1000), Sink("may", "stdout"))


async def test_old_segments_are_pruned_while_the_log_is_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    gate, lines = Gate(), Lines()
    settings = Audit(
        tmp_path, segment_bytes=2000, sync_period_ms=1, checkpoint_period_ms=20,
        retention_ms=3_600_000, sinks=SINKS,
    )  # fmt: skip
    book = audit_log.open_audit_log(
        settings, Keys(KEY, bytes(32)), ORIGIN, gate, lines.log, state_dir=tmp_path
    )
    now = clock.now().wall
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(book.run())
        while book.journal.segment_number < 5:
            book.recorder.record_state_change("sync", {"x": "y" * 300}, clock.now())
            await asyncio.sleep(0.002)
        await book.monitor.check()
        assert not announced(tmp_path), "nobody says what time it is"
        under_a_lease(gate, now)
        await book.monitor.check()
        assert not announced(tmp_path), "nothing is an hour old"
        under_a_lease(gate, now + 2 * 3_600_000)
        real = clock.now
        monkeypatch.setattr(clock, "now", lambda: Now(real().boot, real().wall + 2 * 3_600_000))
        await book.monitor.check()
        assert not announced(tmp_path), "a required sink has none of them"
        sent = cursor.cursor_path(tmp_path / cursor.FOLDER, "must", ORIGIN)
        sent.parent.mkdir(parents=True)
        cursor.store(sent, Cursor(log=ORIGIN, number=9, offset=0, prev="0" * 64, seq=10_000))
        async with asyncio.timeout(10):
            while log_start.read_raw(tmp_path) is None:
                await book.monitor.check()
                await asyncio.sleep(0.01)
        await book.monitor.check()
        book.finish()
    pruned = book.state()["pruned"]
    assert pruned > 5
    assert book.state()["disk_bytes"] > 0
    book.journal.close()
    report = verifier.verify(tmp_path, NoteKey(ORIGIN, KEY.public))
    assert (report.verified, report.pruned, report.tail_records) == (True, pruned, 0)
    assert lines.of("audit_pruned")[-1]["records"] == pruned
    again = opened(tmp_path, Gate())
    assert again.state()["pruned"] == pruned
    again.journal.close()


@pytest.mark.parametrize(
    ("key", "origin", "problem"),
    [
        (FileSigner(b"n" * 32), ORIGIN, "belongs to another instance key"),
        (KEY, "epochgate/test/embed", "but this sidecar writes epochgate/test/embed"),
    ],
)
async def test_the_log_of_another_instance_is_named_as_such_and_left_unchanged(
    tmp_path: Path, key: FileSigner, origin: str, problem: str
) -> None:
    opened(tmp_path, Gate()).journal.close()
    before = contents(tmp_path)
    gate, lines = Gate(), Lines()
    book = audit_log.open_audit_log(Audit(tmp_path), Keys(key, bytes(32)), origin, gate, lines.log)
    book.journal.close()
    assert gate.snapshot.closed_reason is Reason.AUDIT_CHAIN_BREAK
    assert problem in book.problems[0]
    assert [line["why"] for line in lines.of("complaint")] == list(book.problems)
    assert contents(tmp_path) == before


async def test_a_damaged_journal_is_never_pruned(tmp_path: Path) -> None:
    book = opened(tmp_path, Gate())
    book.recorder.record_state_change("sync", {"x": 1}, clock.now())
    book.journal.close()
    (tmp_path / "checkpoint").unlink()
    book = opened(tmp_path, Gate())
    assert book.pruner is None
    await book.monitor.check()
    book.journal.close()


async def test_records_without_cosignatures_are_not_pruned_if_there_are_witnesses(
    tmp_path: Path,
) -> None:
    """A witness needs a proof from the records it has cosigned, which pruning would prevent."""
    for folder, witnesses, signed in (("a", (), 2), ("b", (WitnessAddress("http://w"),), 0)):
        book = opened(tmp_path / folder, Gate(), *witnesses)
        book.finish()
        await book.run()
        assert book.pruner is not None
        assert book.pruner._signed_size() == signed
        book.journal.close()


@pytest.mark.parametrize(("content", "is_own"), [(None, True), ("", True), ("ab" * 32, False)])
def test_a_pod_starts_with_or_without_the_shared_digest_key(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, content: str | None, *, is_own: bool
) -> None:
    monkeypatch.setattr(audit_log, "POD_DIGEST_KEY", tmp_path / "digest-key")
    if content is not None:
        audit_log.POD_DIGEST_KEY.write_text(content)
    keys = audit_log.load_keys(SimpleNamespace(state_dir=tmp_path, audit=Audit(tmp_path)))
    assert (keys.has_own_digest_key, keys.digest_key != b"\xab" * 32) == (is_own, is_own)
    assert (keys.digest_problem is not None) == (content == "")


def test_the_chart_mounts_the_credentials_where_the_sidecar_looks_for_the_digest_key() -> None:
    gate = yaml.safe_load((ROOT / "deploy/helm/files/pod.yaml").read_text())["gate"]
    folders = {mount["name"]: mount["mountPath"] for mount in gate["volumeMounts"]}
    assert Path(folders["epochgate-credentials"], DIGEST_KEY) == audit_log.POD_DIGEST_KEY
