"""When permits are guaranteed, and the figures of a run."""

from collections.abc import Callable
from pathlib import Path

import pytest

from tests.campaigns.chaos import history as kept
from tests.campaigns.chaos import spans
from tests.campaigns.chaos.figures import HEAD, figures, total
from tests.campaigns.chaos.histories import (
    BEGIN,
    END,
    TTL_MS,
    deny,
    halted,
    order,
    plain,
    without,
)
from tests.campaigns.chaos.history import History, Span


def test_times_are_merged_and_subtracted() -> None:
    assert spans.merged([(5, 7), (1, 3), (2, 4), (9, 9)]) == [(1, 4), (5, 7)]
    assert spans.free([(2, 4), (3, 6), (9, 12)], 0, 10) == [(0, 2), (6, 9)]
    assert spans.free([(-5, 20)], 0, 10) == []
    assert spans.free([], 0, 10) == [(0, 10)]
    assert spans.free([(12, 14)], 0, 10) == [(0, 10)]


Planted = Callable[[History], None]


def _two_peers(told: History) -> None:
    told.spans = [Span("peer stopped", ("p1", "p2"), begin=12_000, end=13_000)]


def _three_peers(told: History) -> None:
    told.spans = [Span("majority stopped", ("p1", "p2", "p3"), begin=12_000, end=13_000)]


def _one_authority(told: History) -> None:
    told.spans = [Span("authority killed", ("a1",), begin=12_000, end=13_000)]


def _no_authority(told: History) -> None:
    told.spans = [Span("authorities silent", ("a1", "a2"), begin=12_000, end=13_000)]


def _no_common_peers(told: History) -> None:
    """Let sidecar and authorities reach three peers each, of which only one is the same."""
    told.spans = [
        Span("cut off", ("s1",), ("p1", "p2"), "cut", 12_000, 13_000),
        Span("cut off", ("a1",), ("p4", "p5"), "cut", 12_000, 13_000),
        Span("cut off", ("a2",), ("p4", "p5"), "cut", 12_000, 13_000),
    ]


def _stall(told: History) -> None:
    told.stalls = [(12_000, 13_000)]


def _halt(told: History) -> None:
    told.commands = [order("halt", 12_000, halt_id="h"), order("clear", 12_500, clears="h")]


@pytest.mark.parametrize(
    ("plant", "good"),
    [
        (_two_peers, [(BEGIN + TTL_MS, END)]),
        (_one_authority, [(BEGIN + TTL_MS, END)]),
        (_three_peers, [(BEGIN + TTL_MS, 12_000), (14_000, END)]),
        (_no_authority, [(BEGIN + TTL_MS, 12_000), (14_000, END)]),
        (_no_common_peers, [(BEGIN + TTL_MS, 12_000), (14_000, END)]),
        (_stall, [(BEGIN + TTL_MS, 12_000), (14_000, END)]),
        (_halt, [(BEGIN + TTL_MS, 12_000), (12_550 + 2 * TTL_MS, END)]),
    ],
)
def test_permits_are_guaranteed_while_a_quorum_is_connected(
    plant: Planted, good: list[tuple[int, int]]
) -> None:
    told = plain()
    plant(told)
    assert spans.promised(told, "s1", ("a1", "a2")) == good


def test_false_denials_count_only_while_permits_are_guaranteed() -> None:
    told = plain()
    _three_peers(told)
    told.journals["s1"].records += [deny(11_500), deny(12_500), deny(13_500), deny(15_000)]
    found = figures(told)
    assert (found.false_denials, found.denials) == ({"EG102": 2}, {"EG102": 4})
    assert found.promised_requests > 100


def test_the_longest_silence_and_halt_are_found() -> None:
    told = plain()
    told.beats = [said for said in told.beats if not 11_000 < said["issued_at"] < 12_500]
    without(told, 11_900, 12_500)
    assert figures(told).silent_ms == 850
    without(told, 13_000, 13_600)
    halted(told, 12_700, 13_500)
    assert figures(told).halted_ms == 200


def test_a_row_of_the_table_shows_violations() -> None:
    found = figures(plain())
    verdict = HEAD.index("verdict")
    assert (found.row(["C1: x"])[verdict], found.row([])[verdict]) == ("BROKEN", "ok")
    assert "3 runs" in total([found] * 3)[0]


def test_a_saved_history_is_loaded_unchanged(tmp_path: Path) -> None:
    told = plain()
    told.spans = [Span("link", ("s1",), ("p1",), "cut", 1, None)]
    told.stalls = [(1, 2)]
    told.save(tmp_path)
    (tmp_path / "seen").write_text("")
    found = kept.load(tmp_path)
    assert (found.spans, found.stalls, found.beats) == (told.spans, told.stalls, told.beats)
