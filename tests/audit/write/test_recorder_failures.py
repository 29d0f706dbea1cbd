"""What happens if a record cannot be written."""

import errno
import os
import resource
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from sidecar.audit.write.journal import Journal
from sidecar.audit.write.recorder import Recorder
from sidecar.core.decision.gate import Gate
from sidecar.core.decision.snapshot import HoldKind, State
from sidecar.core.reason import Reason
from tests.audit.journals import (
    BOOT,
    DENIAL,
    DIGEST_KEY,
    HEAD,
    INSTANCE,
    make_permit,
    make_snapshot,
    on_disk,
    write_outcome,
)
from tests.support import builders

SNAPSHOT = make_snapshot()
PERMIT = make_permit(SNAPSHOT)
NOW = builders.now(100)


def quarantined(gate: Gate) -> bool:
    hold = gate.snapshot.holds[0]
    return (hold.reason, hold.kind) == (Reason.AUDIT_UNWRITABLE, HoldKind.LATCHED)


def test_an_outcome_that_cannot_be_written_holds_the_gate(journal: Journal, gate: Gate) -> None:
    turns: list[Callable[[], None]] = []
    recorder = Recorder(journal, BOOT, INSTANCE, gate.place_hold, turns.append, DIGEST_KEY)
    write_outcome(recorder, 0)
    journal.fail(OSError(errno.EIO, "broken"))
    assert not gate.snapshot.holds
    turns[0]()
    assert quarantined(gate)
    write_outcome(recorder, 1)
    assert len(journal.unsequenced) == 1


def test_a_failed_write_latches_the_gate_and_ends_writing(
    journal: Journal, recorder: Recorder, gate: Gate
) -> None:
    """An invalid descriptor stands for any error of the kernel."""
    good, journal._segment = journal._segment, os.open("/dev/null", os.O_RDONLY)
    gate.publish(SNAPSHOT)
    assert gate.snapshot.state(NOW) is State.RUNNING
    assert recorder.record_decision(PERMIT, HEAD, None, NOW) is None
    assert quarantined(gate)
    os.close(journal._segment)
    journal._segment = good  # the disk works again, and nobody may rely on it
    assert recorder.record_decision(PERMIT, HEAD, None, NOW) is None
    assert not recorder.record_state_change("stop", {}, NOW)
    gate.lift_hold(Reason.AUDIT_UNWRITABLE)
    assert quarantined(gate)
    assert on_disk(journal) == []


@contextmanager
def full_disk() -> Iterator[None]:
    """Leave room for one and a half records, so that the second write is short.

    The limit applies to the whole process. It is therefore removed right after the write, because
    the test runner may write its own output to a file.
    """
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    old = signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (600, limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
        signal.signal(signal.SIGXFSZ, old)


def test_a_disk_that_fills_up_within_a_record_holds_the_gate_and_keeps_the_log_valid(
    journal: Journal, recorder: Recorder, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    had_short_write: list[bool] = []
    truncate = os.ftruncate

    def seen(descriptor: int, size: int) -> None:
        had_short_write.append(os.fstat(descriptor).st_size == 600 > size)
        truncate(descriptor, size)

    monkeypatch.setattr(os, "ftruncate", seen)
    assert recorder.record_decision(DENIAL, HEAD, None, NOW) is not None
    assert not gate.snapshot.holds
    with full_disk():
        assert recorder.record_decision(DENIAL, HEAD, None, NOW) is None
    assert gate.snapshot.closed_reason is Reason.AUDIT_UNWRITABLE
    assert had_short_write == [True], (
        "the short write must have happened for this test to mean something"
    )
    assert (journal.folder / "00000000.jsonl").read_bytes().count(b"\n") == 1
    assert len(on_disk(journal)) == 1
    assert journal.retry_writing()
    assert len(on_disk(journal)) == 2


def test_a_journal_that_was_not_recovered_accepts_no_decisions(folder: Path, gate: Gate) -> None:
    journal = Journal(folder, 1000)
    try:
        blocked = Recorder(
            journal, BOOT, INSTANCE, gate.place_hold, lambda settle: settle(), DIGEST_KEY
        )
        assert blocked.record_decision(DENIAL, HEAD, None, NOW) is None
        assert quarantined(gate)
    finally:
        journal.close()
