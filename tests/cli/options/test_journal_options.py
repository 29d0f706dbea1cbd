"""Audit records as single lines of text."""

from sidecar.cli.options import journal_options
from sidecar.core.log import record
from sidecar.core.log.record import StateChangeRecord
from tests.core.log.test_proof_bundle import BOOT, line


def test_the_clause_that_denied_is_named() -> None:
    said = journal_options.format_record(
        record.parse(line(3, route="chat", rule="all", clause="small"))
    )
    assert " rule=all clause=small " in said


def test_a_decision_is_one_line() -> None:
    said = journal_options.format_record(record.parse(line(3, route="chat", rule="all")))
    assert said == (
        "2027-01-15T08:00:00.003Z deny EG905 starting POST /v1/chat route=chat rule=all epoch=- "
        f"id={BOOT}-3"
    )


def test_control_characters_are_spelled_out() -> None:
    said = StateChangeRecord(
        boot=BOOT, detail={"id": "\x1b[31m\u202e"}, inst="pod", prev=record.FIRST_PREV, seq=0,
        ts=0, type="halt", v=1,
    )  # fmt: skip
    line_of = journal_options.format_record(said)
    assert line_of.isprintable()
    assert line_of.isascii()
