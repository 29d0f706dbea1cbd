"""The end of a journal, and what is appended to it."""

from pathlib import Path

import pytest

from sidecar.audit.read import tail
from sidecar.core.decision.gate import Gate
from tests.audit import journals
from tests.audit.journals import make_journal
from tests.support import builders


@pytest.fixture
def lines(folder: Path) -> list[bytes]:
    """Ten records in several segments."""
    return make_journal(folder, records=10, signed=10, segment_bytes=1500)


@pytest.mark.parametrize("count", [0, 1, 2, 3, 9, 10, 99])
def test_the_last_lines_come_in_order_across_segments(
    folder: Path, lines: list[bytes], count: int
) -> None:
    found, _ = tail.last_lines(folder, count)
    assert found == lines[len(lines) - min(count, 10) :]


def test_an_empty_folder_has_no_lines(tmp_path: Path) -> None:
    found, position = tail.last_lines(tmp_path, 5)
    assert (found, list(tail.new_lines(tmp_path, position))) == ([], [])


def test_what_is_appended_later_follows_without_gap_or_repeat(
    folder: Path, lines: list[bytes]
) -> None:
    found, position = tail.last_lines(folder, 2)
    journal = journals.open_journal(folder, 1500)
    recorder = journals.make_recorder(journal, Gate())
    for _ in range(12):
        recorder.record_state_change("transition", {}, builders.now())
        flush = journal.start_flush()
        journal.finish_flush(flush, flush.run())
        found += tail.new_lines(folder, position)
    assert found == [*lines[-2:], *journal.unsequenced]
    journal.close()


def test_several_new_segments_at_once_are_followed(folder: Path, lines: list[bytes]) -> None:
    assert list(tail.new_lines(folder, tail.Position(0, 0))) == lines


def test_an_incomplete_line_is_returned_once_it_is_complete(folder: Path) -> None:
    lines = make_journal(folder, records=3, signed=3)
    path = folder / "00000000.jsonl"
    whole = path.read_bytes()
    path.write_bytes(whole[:-10])
    found, position = tail.last_lines(folder, 99)
    assert found == lines[:-1]
    assert list(tail.new_lines(folder, position)) == []
    path.write_bytes(whole)
    assert list(tail.new_lines(folder, position)) == lines[-1:]


def test_the_end_of_a_pruned_journal_can_be_read(folder: Path) -> None:
    lines, start = journals.make_pruned(folder)
    found, position = tail.last_lines(folder, 1000)
    assert found == lines[start.pruned :]
    assert tail.last_lines(folder, 2)[0] == lines[-2:]
    assert list(tail.new_lines(folder, position)) == []
