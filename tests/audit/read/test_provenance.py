"""The envelopes that a decision is based on are found in the journals of its pod."""

from pathlib import Path

from sidecar.audit.read import provenance
from sidecar.audit.write.recorder import Recorder
from sidecar.core.canonical import Json
from sidecar.core.decision.gate import Gate
from sidecar.core.log import record
from sidecar.core.log.record import DecisionRecord
from tests.audit import journals
from tests.audit.journals import HEAD, make_permit, make_snapshot
from tests.support import builders

PERMIT = make_permit(make_snapshot())


def write(recorder: Recorder, kind: record.StateType, **detail: Json) -> None:
    assert recorder.record_state_change(kind, detail, builders.now())


def decided(folder: Path) -> DecisionRecord:
    """A permit in a journal of its own, as a worker has it."""
    journal = journals.open_journal(folder)
    journals.make_recorder(journal, Gate()).record_decision(PERMIT, HEAD, None, builders.now())
    parsed = record.parse(journal.unsequenced[-1])
    journal.close()
    assert isinstance(parsed, DecisionRecord)
    return parsed


def test_the_envelopes_are_found_in_the_journal_of_the_follower(tmp_path: Path) -> None:
    parsed = decided(tmp_path / "worker-0")
    assert parsed.beat is not None
    assert parsed.epoch is not None
    journal = journals.open_journal(tmp_path / "follower")
    recorder = journals.make_recorder(journal, Gate())
    write(recorder, "trust", version=1, sha256="1" * 64, envelope="trust one")
    write(recorder, "trust", version=2, sha256="2" * 64, envelope="trust two")
    write(recorder, "epoch", sha256=parsed.epoch.sha, envelope="the epoch")
    write(recorder, "epoch", sha256="3" * 64, envelope="another epoch")
    write(recorder, "beat", sha256=parsed.beat.sha, envelope="the beat")
    write(recorder, "beat", sha256="4" * 64, envelope="another beat")
    journal.close()
    found = provenance.gather([tmp_path / "worker-0", tmp_path / "follower"], parsed)
    assert (found.beat, found.epoch) == ("the beat", "the epoch")
    assert parsed.trust_v == 1, "so what followed is of no use"
    assert found.trust == ("trust one",)


def test_missing_envelopes_are_left_out(tmp_path: Path) -> None:
    parsed = decided(tmp_path / "alone")
    with (tmp_path / "alone" / "00000000.jsonl").open("ab") as file:
        file.write(b'{"type":"epoch"}\n{"type":"beat","detail":[]}\n')
    found = provenance.gather([tmp_path / "alone"], parsed)
    assert (found.beat, found.epoch, found.trust) == (None, None, ())
