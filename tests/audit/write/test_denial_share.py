"""Which denials get a record, and how much space a flood of them takes."""

from contextlib import closing

import pytest

from sidecar.audit.format import counted_denials, segments
from sidecar.audit.write import denial_share
from sidecar.audit.write.denial_share import DenialBytes, DenialShare
from sidecar.audit.write.disk_usage import DiskUsage
from sidecar.core.decision.gate import Denial, Gate
from sidecar.core.decision.snapshot import CLOSED
from sidecar.core.log import record
from sidecar.core.reason import Reason
from sidecar.core.request.head import RequestHead
from sidecar.gate.proxy import mirror
from tests.audit import journals
from tests.audit.journals import DENIAL, HEAD
from tests.audit.read.test_query import permit
from tests.support import builders

KIB, MIB = 1024, 1024 * 1024
BUDGET, SEGMENT, FREE = 8 * MIB, MIB, 1 << 40
YEAR_MS = 365 * 86_400_000


def used_up(budget=BUDGET):
    share = DenialShare({0: DenialBytes(int(budget * denial_share.RECORDS_SHARE))})
    share.limit(DiskUsage(budget // 4, FREE), budget, budget // 8)
    return share


def test_beyond_the_share_the_first_denial_of_each_reason_and_rule_in_a_period_is_recorded():
    share, now = used_up(), builders.now()
    kinds = [("EG204", "a"), ("EG204", "b"), ("EG901", None)]
    assert [share.admit(*kind, now) for kind in kinds * 2] == [True] * 3 + [False] * 3
    assert share.admit("EG204", "a", builders.now(denial_share.PERIOD_MS))
    detail = share.counter.take_detail()
    assert (detail["cause"], detail["denied"]) == ("share", {"EG204": 2, "EG901": 1})
    assert detail["rules"] == {"EG204": {"a": 1, "b": 1}}


@pytest.mark.parametrize("budget", [256 * KIB, BUDGET, 64 * MIB])
@pytest.mark.parametrize("kinds", [1, 20])
def test_a_flood_of_ten_years_stays_within_the_share_and_is_still_counted(budget, kinds):
    share, wall_ms, step_ms = used_up(budget), 0, 1000
    taken, counts_at = int(budget * denial_share.RECORDS_SHARE), []
    while wall_ms < 10 * YEAR_MS:
        now, before = builders.now(wall_ms), taken
        for rule in range(kinds):
            if share.admit("EG204", str(rule), now):
                share.add_record(0, 1500)
                taken += 1500
        if share.may_write_count(now):
            share.add_count(0, 400 + 20 * kinds, now)
            taken += 400 + 20 * kinds
            counts_at.append(wall_ms)
        # Small steps while records are written, so that no period is missed by much.
        step_ms = step_ms // 2 if taken > before else step_ms * 5 // 4 + 1
        wall_ms += step_ms
    assert taken <= budget // 4 + 1500
    assert counts_at[-1] > YEAR_MS // 2


@pytest.mark.parametrize(
    ("used", "free", "budget", "allowance"),
    [
        (MIB, FREE, 10 * MIB, 2 * MIB),
        (MIB, 9 * MIB, 0, 2 * MIB),  # without a budget, the disk is the limit
        (MIB, 9 * MIB, 100 * MIB, 2 * MIB),
        (7 * MIB, FREE, 10 * MIB, MIB),  # permits have taken much
        (8 * MIB, FREE, 10 * MIB, 0),
        (3 * MIB, FREE, 4 * MIB, 0),  # the next segment would use up the budget
    ],
)
def test_denials_get_a_fifth_of_the_space_unless_the_log_is_short_of_it(
    used, free, budget, allowance
):
    share = DenialShare({})
    share.limit(DiskUsage(used, free), budget, SEGMENT)
    assert share.allowance_bytes == allowance


def test_a_nearly_full_log_records_no_denial():
    share = DenialShare({})
    share.limit(DiskUsage(90 * MIB, FREE), 100 * MIB, SEGMENT)
    assert not share.admit("EG204", None, builders.now())


def test_pruning_returns_the_share():
    share = used_up()
    share.add_record(1, 1000)
    share.forget_pruned(1)
    share.limit(DiskUsage(MIB, FREE), BUDGET, SEGMENT)
    assert share.allowance_bytes == BUDGET // 5 - 1000


def test_a_start_finds_what_denials_take_whatever_a_client_wrote(tmp_path):
    path = b'/,"decision":"deny","decision_id":"'
    with closing(journals.open_journal(tmp_path)) as journal:
        recorder, now = journals.make_recorder(journal, Gate()), builders.now()
        recorder.record_decision(DENIAL, HEAD, None, now)
        recorder.record_decision(permit(), RequestHead(b"GET", path, path, ()), None, now)
        recorder.denials.add("EG708", 1)
        recorder.record_counted_denials(now)
    denial, _, count = segments.lines(tmp_path)
    with closing(journals.open_journal(tmp_path)) as journal:
        assert journal.recovery.denial_bytes == {0: DenialBytes(len(denial), len(count))}


def test_permits_and_mirrored_requests_keep_their_records(tmp_path):
    copy = RequestHead(b"GET", b"/", b"/", (), annotations=mirror.MARK)
    with closing(journals.open_journal(tmp_path)) as journal:
        recorder, now = journals.make_recorder(journal, Gate()), builders.now()
        recorder.share = used_up()
        for decision, head, recorded in ((DENIAL, HEAD, 1), (permit(), HEAD, 3), (DENIAL, copy, 3)):
            ids = [recorder.record_decision(decision, head, None, now) for _ in range(3)]
            assert sum(one is not None for one in ids) == recorded


def test_denials_are_counted_before_the_record_that_ends_their_cause(tmp_path):
    with closing(journals.open_journal(tmp_path)) as journal:
        recorder, now = journals.make_recorder(journal, Gate()), builders.now()
        recorder.share = used_up()
        for _ in range(3):
            recorder.record_decision(Denial(Reason.HALT_GLOBAL, CLOSED), None, None, now)
        recorder.record_state_change("halt", {"action": "clear"}, now)
    records = [record.parse(line[:-1]) for line in segments.lines(tmp_path)]
    assert [one.type for one in records] == ["decision", "gap", "halt"]
    assert counted_denials.denials_in(records[1]) == {"EG901": 2}


def test_the_count_of_very_many_rules_fits_a_record_and_loses_no_denial(tmp_path):
    with closing(journals.open_journal(tmp_path)) as journal:
        recorder = journals.make_recorder(journal, Gate())
        for number in range(5000):
            recorder.share.counter.add("EG204", 1, f"{number:063}")
        recorder.record_counted_denials(builders.now())
    [line] = segments.lines(tmp_path)
    by_rule = counted_denials.denials_by_rule(record.parse(line[:-1]))
    assert (by_rule.total(), len(by_rule)) == (5000, counted_denials.RULES_MAX + 1)
