"""Errors of the CEL library as messages with a place and a hint."""

import pytest

from sidecar.policy.cel.complaint import explain_complaint
from sidecar.policy.cel.error import CelError
from sidecar.policy.cel.hint import explain_overload, function_text, limit_hint


def test_only_the_first_error_is_reported() -> None:
    complaint = (
        "INVALID_ARGUMENT: ERROR: <input>:1:1: undeclared reference to 'foo' (in container '')\n"
        " | foo == bar\n | ^\n"
        "ERROR: <input>:1:8: undeclared reference to 'bar' (in container '')\n | foo == bar\n"
    )
    error = explain_complaint(complaint, "foo == bar", ["request.path"])
    assert (error.line, error.column, error.text) == (1, 1, "foo is not known")


def test_an_unknown_message_is_passed_on() -> None:
    error = explain_complaint("INTERNAL: out of order", "true", [])
    assert (error.line, error.column, str(error)) == (1, 1, "INTERNAL: out of order")
    error = explain_complaint("ERROR: <input>:1:3: something else\n | x", "1 x", [])
    assert (error.column, str(error)) == (3, "something else")


def test_the_place_of_a_name_is_its_beginning() -> None:
    complaint = "ERROR: <input>:2:9: undeclared reference to 'request.foo' (in container '')\n"
    error = explain_complaint(complaint, "\n request.foo", [])
    assert (error.line, error.column) == (2, 2)


@pytest.mark.parametrize(
    ("function", "written"),
    [("_+_", "+"), ("_?_:_", "?:"), ("@in", "in"), ("_[_]", "[]"), ("!_", "!"), ("size", "size()")],
)
def test_operators_are_shown_as_they_are_written(function: str, written: str) -> None:
    assert function_text(function) == written


def test_an_unknown_overload_leads_to_the_document() -> None:
    assert explain_overload("string_reverse", "reverse")[1].startswith("`epochgate examples docs/")


def test_each_limit_has_a_hint() -> None:
    assert all(limit_hint(text) for text in ("costs up to 9 steps", "nested deeper than 64"))
    assert limit_hint("anything else") == ""


def test_the_message_contains_the_hint() -> None:
    assert str(CelError(1, 2, "x is not known", "write y")) == "x is not known; write y"
    assert str(CelError(1, 2, "x is not known")) == "x is not known"
