"""The checker accepts a correct history, and finds each violation that a test plants in it."""

from typing import Any

import pytest

from tests.campaigns.chaos.checker import check, known_at
from tests.campaigns.chaos.histories import (
    BEGIN,
    CALM,
    END,
    NAMES,
    PEERS,
    SKEW_MS,
    TTL_MS,
    arrival,
    beat,
    broken,
    deny,
    first,
    halted,
    plain,
    request,
    state,
    without,
)
from tests.campaigns.chaos.history import Span


def test_a_correct_history_has_no_violations() -> None:
    assert check(plain()) == []


# --- C1


def test_c1_a_request_without_a_permit() -> None:
    told = plain()
    told.seen.append(arrival("s1", "never-decided", BEGIN))
    assert broken(told) == {"C1"}


def test_c1_a_request_through_the_wrong_sidecar() -> None:
    told = plain()
    told.seen[0]["lane"] = "s2"
    assert broken(told) == {"C1"}


def test_c1_an_aborted_permit_whose_request_was_sent() -> None:
    told = plain()
    known = first(told)["decision_id"]
    told.journals["s1"].outcomes()[known].update(sent=False, outcome="abort")
    assert broken(told) == {"C1"}


def test_c1_one_permit_for_two_requests() -> None:
    told = plain()
    told.seen.append(dict(told.seen[0]))
    assert broken(told) == {"C1"}


def test_c1_a_relayed_response_that_the_upstream_never_sent() -> None:
    told = plain()
    del told.seen[0]
    assert broken(told) == {"C1"}


def test_c1_a_permit_whose_process_was_killed_may_have_been_sent_or_not() -> None:
    told = plain()
    for index, entry in enumerate(list(told.seen[:2])):
        records = told.journals["s1"].records
        records.remove(told.journals["s1"].outcomes()[entry["id"]])
        if index:
            told.seen.remove(entry)
    assert broken(told) == set()


def test_only_the_first_violations_are_shown() -> None:
    told = plain()
    told.seen = []
    assert len(check(told)) == 9
    assert check(told)[-1].endswith("more")


# --- C2


def test_c2_a_permit_after_its_lease() -> None:
    told = plain()
    request(told, "s1", told.beats[0]["issued_at"] + TTL_MS - SKEW_MS, told.beats[0])
    assert broken(told) == {"C2"}


def test_c2_a_permit_in_the_last_millisecond_of_its_lease() -> None:
    told = plain()
    request(told, "s1", told.beats[0]["issued_at"] + TTL_MS - SKEW_MS - 1, told.beats[0])
    assert broken(told) == set()


@pytest.mark.parametrize(
    "change",
    [
        {"lease_ms_left": TTL_MS},
        {"lease_ms_left": None},
        {"beat": None},
        {"epoch": None},
        {"beat": {"issuer": "i1", "seq": 0, "sha": "forged"}},
        {"beat": {"issuer": "i2", "seq": 0, "sha": "b0"}},
        {"beat": {"issuer": "i1", "seq": 1, "sha": "b0"}},
        {"epoch": {"seq": 1, "sha": "other"}},
    ],
)
def test_c2_a_permit_that_names_an_unknown_beat(change: dict[str, Any]) -> None:
    told = plain()
    first(told).update(change)
    assert "C2" in broken(told)


def test_c2_a_permit_under_an_epoch_without_recent_beats() -> None:
    """Its record lies about the beat; the promise is checked apart from it."""
    told = plain()
    for said in told.beats[1:]:
        said.update(epoch_seq=2, epoch_sha="e2")
    without(told, BEGIN, END)
    forged = beat(0, BEGIN, issued_at=BEGIN + TTL_MS)
    request(told, "s1", BEGIN + TTL_MS, forged)
    why = [
        line
        for line in check(told)
        if "after the ttl of the last beat" in line or "after its lease" in line
    ]
    assert why


def test_c2_an_unnoticed_late_write() -> None:
    told = plain()
    entry = told.seen[0]
    entry["written_wall_ns"] = entry["arrived_wall_ns"] = (BEGIN + 600) * 10**6
    assert broken(told) == {"C2"}
    told.journals["s1"].outcomes()[entry["id"]]["outcome"] = "late"
    assert broken(told) == {"C2"}, "noticed, but its answer was relayed"
    told.relayed["s1"].remove(entry["number"])
    assert broken(told) == set()


# --- C3


def test_c3_an_epoch_older_than_the_last() -> None:
    told = plain()
    told.beats.append(beat(900, BEGIN, epoch=2))
    request(told, "s1", BEGIN + 1, told.beats[-1])
    request(told, "s1", BEGIN + 2, told.beats[0])
    assert broken(told) == {"C3"}


# --- C4


def test_c4_a_permit_more_than_a_ttl_after_a_committed_halt() -> None:
    told = plain()
    halted(told, 11_000, 13_500)
    told.spans = [Span("link", NAMES, PEERS, "mute", BEGIN, END)]
    without(told, 11_050 + TTL_MS, 13_500)
    assert broken(told) == set()
    request(told, "s1", 11_050 + TTL_MS, told.beats[20])
    assert broken(told) == {"C4"}


def test_c4_a_permit_after_a_peer_with_the_halt_was_read() -> None:
    told = plain()
    halted(told, 11_000, 13_500, {"p1": "ok", "p2": "timeout"})
    told.spans = [Span("link", NAMES, ("p1",), "cut", BEGIN, 11_500)]
    without(told, 11_500 + 710, 13_500)
    assert broken(told) == set()
    request(told, "s2", 11_500 + 800, told.beats[22])
    assert broken(told) == {"C4"}


def test_c4_a_permit_after_the_sidecar_recorded_the_halt() -> None:
    told = plain()
    halted(told, 11_000, 13_500)
    told.spans = [Span("link", NAMES, PEERS, "mute", BEGIN, END)]
    without(told, 11_100, 13_500)
    for journal in told.journals.values():
        journal.records.append(state(11_100, "halted"))
    assert broken(told) == set()
    request(told, "s3", 11_200)
    assert broken(told) == {"C4"}


def test_c4_a_killed_sidecar_may_forget_a_halt_it_had_not_stored() -> None:
    told = plain()
    made = halted(told, 11_000, 13_500, {"p1": "ok"})
    told.spans = [
        Span("link", NAMES, PEERS, "mute", BEGIN, END),
        Span("sidecar killed", ("s1",), begin=11_110, end=11_300),
    ]
    without(told, 11_100, 13_500)
    for journal in told.journals.values():
        journal.records.append(state(11_100, "halted"))
    request(told, "s1", 11_400)
    assert broken(told) == set()
    assert 11_101 in known_at(told, "s1", told.journals["s1"], made)
    told.spans[1].begin = 11_900
    assert broken(told) == {"C4"}, "stored long before it was killed"


def test_c4_a_halt_that_the_peers_lost_is_unknown() -> None:
    told = plain()
    halted(told, 11_000, 13_500)
    told.spans = [
        Span("link", NAMES, PEERS, "mute", BEGIN, 12_500),
        Span("peer flushed", ("p1", "p2", "p3"), begin=11_500, end=11_501),
    ]
    assert broken(told) == set()


def test_c4_permits_after_the_clear_are_correct() -> None:
    told = plain()
    halted(told, 11_000, 11_020)
    assert broken(told) == set()


# --- C5


@pytest.mark.parametrize(
    "change",
    [{"fault": "byte 7: torn"}, {"verified": False}, {"running": 1}, {"interrupted": 1}],
)
def test_c5_a_journal_that_does_not_verify(change: dict[str, Any]) -> None:
    told = plain()
    for name, value in change.items():
        setattr(told.journals["s2"], name, value)
    assert broken(told) == {"C5"}


def test_c5_a_killed_process_may_leave_permits_without_outcome() -> None:
    told = plain()
    told.journals["s2"].interrupted = 1
    told.spans = [Span("sidecar killed", ("s2",), begin=BEGIN, end=BEGIN + 1)]
    assert broken(told) == set()


# --- C6


def test_c6_a_sidecar_that_never_permits_again() -> None:
    told = plain()
    without(told, CALM, END, "s3")
    assert broken(told) == {"C6"}


def test_c6_a_sidecar_that_takes_too_long() -> None:
    told = plain()
    without(told, CALM, CALM + 1_001, "s3")
    assert broken(told) == {"C6"}


def test_c6_a_quarantine_without_conflicting_signatures() -> None:
    told = plain()
    without(told, 12_000, END, "s1")
    told.journals["s1"].records.append(state(12_000, "quarantined", "EG803"))
    assert broken(told) == {"C6"}
    told.beats.append(beat(3, 10_300, sha="other"))
    assert broken(told) == set(), "two beats with one number: it is right"


# --- C7


def test_c7_a_denial_without_any_fault() -> None:
    told = plain()
    told.journals["s1"].records.append(deny(12_000))
    assert broken(told) == {"C7"}
    told.spans = [Span("peer stopped", ("p1",), begin=11_000, end=11_500)]
    assert broken(told) == set(), "that run had a fault; its rate is reported instead"


def test_c7_a_denial_while_the_links_were_paused_is_no_violation() -> None:
    told = plain()
    told.journals["s1"].records.append(deny(12_000))
    told.stalls = [(11_500, 11_700)]
    assert broken(told) == set()
    told.stalls = [(10_500, 10_700)]
    assert broken(told) == {"C7"}, "long before"


def test_c7_denials_before_the_first_permit_are_no_violation() -> None:
    told = plain()
    told.journals["s1"].records.insert(0, deny(9_000, "EG905"))
    assert broken(told) == set()


def test_c7_a_sidecar_that_never_permitted() -> None:
    told = plain()
    without(told, BEGIN, END, "s1")
    assert "C7" in broken(told)


# --- C8


def test_c8_a_reply_of_another_request_that_was_accepted() -> None:
    told = plain()
    wrong = {"process": "s1", "peer": "p1", "how": "swap", "limit": 0, "later": 3}
    told.tampered = [wrong]
    assert broken(told) == set()
    wrong["later"] = 4
    assert broken(told) == {"C8"}
