"""One `epochgate clear` for all evidence with one cause."""

import json

import pytest

from sidecar.cli.halt import quarantine
from sidecar.core.objects import halt
from sidecar.core.peers import redis_keys
from sidecar.terminal import BAD_DATA, FAILURE, UNAVAILABLE, USAGE
from tests.cli.operator_session import Operator

pytestmark = pytest.mark.redis

A, B, C, D = (letter * 32 for letter in "abcd")
KEY, OTHER_KEY = "1" * 16, "2" * 16


@pytest.fixture
def operator(valkeys, tmp_path, monkeypatch):
    monkeypatch.setattr(quarantine, "WAIT_MS", 0)  # no sidecar runs that could obey a clear
    return Operator(tmp_path, valkeys)


def report(operator, number, *evidence, state="quarantined"):
    counters = {f"evidence.{name}": 1 for name in evidence}
    return operator.report(number, state=state, reasons=("EG803",), counters=counters)


def cleared(operator):
    raws = operator.servers[0].do("HVALS", redis_keys.halts_key("test"))
    return sorted(filter(None, (halt.parse_unverified(raw).body.clears for raw in raws)))


@pytest.mark.parametrize("words", [(A,), ("--quarantine",)])
def test_all_evidence_of_one_key_is_cleared_once_although_each_sidecar_has_other(operator, words):
    report(operator, 1, f"{A}.{KEY}", f"{B}.{KEY}", state="running")
    report(operator, 2, f"{B}.{KEY}", f"{C}.{KEY}", state="running")
    done = operator.clear(*words, "-o", "json")
    assert (done.exit_code, json.loads(done.stdout)["evidence"]) == (0, [A, B, C])
    assert operator.clear("--quarantine").exit_code == BAD_DATA
    assert cleared(operator) == [A, B, C]


def test_evidence_with_another_cause_is_left_and_gets_its_own_command(operator):
    report(operator, 1, f"{A}.{KEY}", f"{B}.{KEY}", f"{C}.{OTHER_KEY}", D)
    refused = operator.clear("--quarantine")
    assert (refused.exit_code, cleared(operator)) == (USAGE, [])
    assert refused.stderr.count("  epochgate clear ") == 3
    done = operator.clear(A)
    assert (done.exit_code, cleared(operator)) == (0, [A, B])
    assert "warning: clear: still quarantined" in done.stderr


def test_a_report_cannot_have_a_halt_or_evidence_with_another_cause_cleared(operator):
    operator.halt()
    [halt_id] = [one["id"] for one in operator.json("halts")]
    report(operator, 1, f"{A}.{KEY}", f"{B}.{KEY}", D)
    report(operator, 2, f"{halt_id}.{KEY}", f"{D}.{KEY}")
    operator.clear(A)
    assert "is a halt" in operator.clear(halt_id, "--quarantine").stderr
    assert cleared(operator) == [A, B]


def test_nothing_is_signed_without_a_quorum_enough_keys_or_for_too_much_evidence(operator):
    report(operator, 1, f"{A}.{KEY}")
    assert operator.clear("--quarantine", keys=(1,)).exit_code == BAD_DATA
    report(operator, 2, *(f"{number:032x}.{KEY}" for number in range(quarantine.CLEARS_MAX)))
    assert "65 pieces of evidence" in operator.clear("--quarantine").stderr
    for server in operator.servers[1:]:
        server.stop()
    assert operator.clear("--quarantine").exit_code == UNAVAILABLE
    assert cleared(operator) == []


def test_a_sidecar_that_reports_no_evidence_is_named_with_the_option_for_it(operator, tmp_path):
    old = report(operator, 1)
    assert f"reports of {old} name no evidence" in operator.clear("--quarantine").stderr
    report(operator, 2, f"{A}.{KEY}", state="running")
    done = operator.clear("--quarantine", "--sidecar", tmp_path / "gone")
    assert (done.exit_code, cleared(operator)) == (FAILURE, [A])
    assert "warning: --sidecar: " in done.stderr
    assert f"still quarantined: {old}" in done.stderr
