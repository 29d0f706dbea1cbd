"""Filters by end, kind and order, and the requests that were running at a moment."""

import json

import pytest
from click.testing import CliRunner

from sidecar.cli.audit.commands import audit
from sidecar.core.decision.gate import Gate
from sidecar.core.reason import Reason
from tests.audit import journals
from tests.audit.journals import BOOT, DENIAL, HEAD
from tests.support import builders

HALT, CLEAR, OTHER = "a" * 32, "b" * 32, "c" * 32


@pytest.fixture(scope="module")
def log(tmp_path_factory):
    """Return a log, whose records have the indexes in the comments."""
    journal = journals.open_journal(tmp_path_factory.mktemp("audit"))
    recorder = journals.make_recorder(journal, Gate())
    permit = journals.make_permit(journals.make_snapshot())

    def begin(ms):
        recorder.record_decision(permit, HEAD, None, builders.now(ms))

    def end(seq, ms, kind="permit", reason=None):
        now = builders.now(ms)
        recorder.record_outcome(f"{BOOT}-{seq}", kind, reason, now, dur_ns=1, sent=True, status=200)

    def order(ms, action, name, clears=None):
        detail = {"action": action, "id": name, "clears": clears}
        recorder.record_state_change("halt", detail, builders.now(ms))

    begin(0)  # 0: its process dies
    recorder.record_state_change("start", {}, builders.now(1))  # 1
    begin(2), end(2, 3, "abort", Reason.HALT_SCOPED), order(3, "halt", OTHER)  # 2 to 4
    begin(5000), begin(5001), begin(5002), end(5, 5003)  # 5 to 8
    end(6, 5010, "abort", Reason.HALT_SCOPED), order(5010, "halt", HALT), end(7, 5020)  # 9 to 11
    recorder.record_decision(DENIAL, HEAD, None, builders.now(5030))  # 12
    order(6000, "clear", CLEAR, HALT)  # 13
    for code in ("EG708", "EG708", "EG901"):
        recorder.denials.add(code, builders.NOW)
    recorder.record_counted_denials(builders.now(7000))  # 14
    journal.close()
    return str(journal.folder)


@pytest.mark.parametrize(
    ("options", "indexes"),
    [
        ("--end abort", [3, 9]),
        ("--outcome permit --end deny", [8, 11, 12, 14]),
        ("--type clear", [13]),
        ("--type halt", [4, 10, 13]),
        ("--kind halt", [4, 10]),
        (f"--order {HALT}", [10, 13]),
        (f"--order {HALT} --kind clear", [13]),
        (f"--order {CLEAR}", [13]),
        (f"--in-flight {HALT}", [6, 7, 9, 11]),
        (f"--in-flight {HALT} --end abort", [9]),
        ("--in-flight 2027-01-15T08:00:05.001Z", [5, 6, 8, 9]),
        (f"--in-flight {'d' * 32}", []),
        ("--decision deny", [12, 14]),
        ("--reason EG708", [14]),
        ("--reason EG905", [12]),
        ("--decision permit --reason EG708", []),
        ("--route chat --decision deny", []),
    ],
)
def test_a_query_finds_exactly_these_records(log, options, indexes):
    done = CliRunner().invoke(audit, ["query", log, "-o", "json", *options.split()])
    assert [json.loads(line)["seq"] for line in done.stdout.splitlines()] == indexes
    assert done.exit_code == (0 if indexes else 1)


@pytest.mark.parametrize(
    ("options", "denials"),
    [("--end deny", {"EG708": 2, "EG901": 1, "EG905": 1}), ("--reason EG708", {"EG708": 2})],
)
def test_stats_include_the_counted_denials(log, options, denials):
    done = CliRunner().invoke(audit, ["stats", log, "-o", "json", *options.split()])
    stats = json.loads(done.stdout)
    assert {row["reason"]: row["count"] for row in stats["decisions"]} == denials
    assert stats["ended"]["deny"] == sum(denials.values())


@pytest.mark.parametrize("option", ["--order", "--in-flight", "--end"])
def test_a_wrong_value_is_refused_and_quoted(log, option):
    done = CliRunner().invoke(audit, ["query", log, option, "nonsense"])
    assert (done.exit_code, "'nonsense'" in done.stderr) == (2, True)
