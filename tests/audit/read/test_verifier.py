"""Offline verification, with nothing but the public key."""

import hashlib
import os
from collections.abc import Callable
from pathlib import Path

import pytest

from sidecar.audit.read import verifier
from sidecar.audit.write import prune
from sidecar.core.log.note import NoteKey
from sidecar.core.log.record import Record
from sidecar.runtime.host.signer import FileSigner
from tests.audit import journals
from tests.audit.journals import KEY, make_journal

RECORDS, SIGNED = 6, 4


@pytest.fixture
def lines(folder: Path) -> list[bytes]:
    return make_journal(folder, RECORDS, SIGNED)


def segment(folder: Path, number: int = 0) -> Path:
    return folder / f"{number:08}.jsonl"


def test_an_unchanged_log_is_verified_and_its_unsigned_tail_is_reported(
    folder: Path, lines: list[bytes]
) -> None:
    report = verifier.verify(folder, KEY)
    assert report.verified
    assert (report.records, report.tail_records, report.segments) == (RECORDS, RECORDS - SIGNED, 1)
    assert report.bytes_read == segment(folder).stat().st_size
    assert any("2 records after the checkpoint" in line for line in report.unchecked)


def test_without_a_key_only_the_chain_is_checked(folder: Path, lines: list[bytes]) -> None:
    report = verifier.verify(folder, None)
    assert not report.verified
    assert report.fault is None
    assert "no key" in report.unchecked[0]


def test_without_a_checkpoint_nothing_is_verified(folder: Path, lines: list[bytes]) -> None:
    (folder / "checkpoint").unlink()
    report = verifier.verify(folder, KEY)
    assert (report.verified, report.fault) == (False, None)
    assert "no checkpoint" in report.unchecked[0]


def test_another_key_fails(folder: Path, lines: list[bytes]) -> None:
    other = FileSigner(hashlib.sha256(b"other").digest())
    report = verifier.verify(folder, NoteKey(KEY.name, other.public))
    assert report.fault is not None
    assert report.fault.where == "checkpoint"


@pytest.mark.parametrize("index", range(RECORDS))
def test_the_first_bad_record_is_named(folder: Path, lines: list[bytes], index: int) -> None:
    offset = sum(len(line) + 1 for line in lines[:index])
    spoilt = bytearray(segment(folder).read_bytes())
    spoilt[offset] ^= 1
    segment(folder).write_bytes(spoilt)
    fault = verifier.verify(folder, KEY).fault
    assert fault is not None
    assert (fault.index, fault.where) == (index, f"00000000.jsonl, byte {offset}")


def rewritten(lines: list[bytes], index: int) -> list[bytes]:
    """Change one record as a forger without the key would, and repair the hash chain after it."""
    forged = [*lines[:index], lines[index].replace(b"EG905", b"EG904"), *lines[index + 1 :]]
    for number in range(index + 1, len(forged)):
        old = hashlib.sha256(lines[number - 1]).hexdigest().encode()
        new = hashlib.sha256(forged[number - 1]).hexdigest().encode()
        forged[number] = forged[number].replace(old, new)
    return forged


@pytest.mark.parametrize("index", range(SIGNED))
def test_a_rewritten_log_with_a_repaired_chain_is_detected_by_the_root(
    folder: Path, lines: list[bytes], index: int
) -> None:
    forged = rewritten(lines, index)
    segment(folder).write_bytes(b"".join(line + b"\n" for line in forged))
    assert verifier.verify(folder, None).fault is None, "the chain alone cannot tell"
    fault = verifier.verify(folder, KEY).fault
    assert fault is not None
    assert "root" in fault.why


@pytest.mark.parametrize("kept", range(RECORDS + 1))
def test_a_log_truncated_before_its_checkpoint_is_detected(
    folder: Path, lines: list[bytes], kept: int
) -> None:
    segment(folder).write_bytes(b"".join(line + b"\n" for line in lines[:kept]))
    report = verifier.verify(folder, KEY)
    assert (report.fault is not None) == (kept < SIGNED)
    assert report.records == kept


def test_the_report_warns_that_a_newer_checkpoint_may_have_existed(
    folder: Path, lines: list[bytes]
) -> None:
    """The folder alone cannot show this, so the report has to mention it."""
    journals.write_checkpoint(folder, lines[:1])
    report = verifier.verify(folder, KEY)
    assert report.verified
    assert any("newer checkpoint" in line for line in report.unchecked)


def test_a_record_being_written_is_reported_but_no_fault(folder: Path, lines: list[bytes]) -> None:
    with segment(folder).open("ab") as file:
        file.write(lines[0][:100])
    report = verifier.verify(folder, KEY)
    assert (report.verified, report.torn_bytes, report.records) == (True, 100, RECORDS)
    assert any("last 100 bytes" in line for line in report.unchecked)


@pytest.mark.parametrize(
    "tail", [b"\0" * 200_000 + b"\n", b"{}\n", b"\n", b"x" * 70_000 + b"\nx", b"{}"[:0] + b"\n\n"]
)
def test_complete_lines_that_are_no_records_are_faults(
    folder: Path, lines: list[bytes], tail: bytes
) -> None:
    with segment(folder).open("ab") as file:
        file.write(tail)
    fault = verifier.verify(folder, KEY).fault
    assert fault is not None
    assert fault.index == RECORDS


@pytest.fixture
def many(folder: Path) -> list[bytes]:
    return make_journal(folder, records=10, signed=8, segment_bytes=1500)


def test_several_segments_are_one_log(folder: Path, many: list[bytes]) -> None:
    report = verifier.verify(folder, KEY)
    assert report.verified
    assert report.records == 10
    assert report.segments == len(list(folder.glob("*.jsonl"))) > 3


@pytest.mark.parametrize(
    "attack",
    [
        lambda folder: segment(folder, 1).unlink(),
        lambda folder: segment(folder, 0).unlink(),
        lambda folder: segment(folder, 1).write_bytes(b""),
        lambda folder: os.truncate(segment(folder, 0), segment(folder, 0).stat().st_size - 1),
        lambda folder: segment(folder, 0).write_bytes(segment(folder, 1).read_bytes()),
        lambda folder: segment(folder, 0).write_bytes(segment(folder, 0).read_bytes() + b"x"),
    ],
)
def test_missing_emptied_truncated_copied_and_longer_segments_are_detected(
    folder: Path, many: list[bytes], attack: Callable[[Path], object]
) -> None:
    attack(folder)
    assert verifier.verify(folder, KEY).fault is not None


def test_bytes_inserted_between_unsigned_segments_are_detected(folder: Path) -> None:
    make_journal(folder, records=10, signed=0, segment_bytes=1500)
    with segment(folder, 0).open("ab") as file:
        file.write(b"slipped in")
    fault = verifier.verify(folder, KEY).fault
    assert fault is not None
    assert fault.where == "00000001.jsonl"


def test_an_empty_log_is_verified(folder: Path) -> None:
    make_journal(folder, 0, 0)
    report = verifier.verify(folder, KEY)
    assert report.verified
    assert report.records == 0


def test_progress_is_reported(
    folder: Path, lines: list[bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    reported: list[tuple[int, int]] = []
    monkeypatch.setattr(verifier, "PROGRESS_RECORDS", 2)
    verifier.verify(folder, KEY, lambda records, size: reported.append((records, size)))
    assert [records for records, _ in reported] == [2, 4, 6]
    assert reported[-1][1] == segment(folder).stat().st_size


def seqs(reported: list[Record]) -> list[int]:
    return [parsed.seq for parsed in reported]


def test_each_record_is_passed_on_after_it_was_verified(folder: Path, lines: list[bytes]) -> None:
    reported: list[Record] = []
    assert verifier.verify(folder, KEY, begin_reading=lambda: reported.append).verified
    assert seqs(reported) == list(range(RECORDS))
    raw = segment(folder).read_bytes()
    segment(folder).write_bytes(raw.replace(lines[3], lines[2]))
    reported.clear()
    assert verifier.verify(folder, KEY, begin_reading=lambda: reported.append).fault is not None
    assert seqs(reported) == [0, 1, 2]


def test_records_are_passed_on_again_if_the_log_was_pruned_meanwhile(folder: Path) -> None:
    lines = make_journal(folder, 20, 20, segment_bytes=1500)
    start = journals.announce(folder, lines, 2)
    journals.write_checkpoint(folder, lines)
    attempts: list[list[Record]] = []

    def begin() -> verifier.RecordCallback:
        attempts.append([])
        if len(attempts) == 1:
            prune.prune_to(folder, start)
        return attempts[-1].append

    assert verifier.verify(folder, KEY, begin_reading=begin).verified
    assert seqs(attempts[-1]) == list(range(start.pruned, len(lines)))
    assert len(attempts) == 2
