"""Compile expressions, and report each problem with its place and a hint."""

import sys

import pytest

from sidecar.core.rules.expression import DECLARED, check, lower
from sidecar.core.rules.expression.value_types import BOOL, INT, STRING, list_of, map_of
from sidecar.policy import cel
from sidecar.policy.cel import CelError, compile_expression
from sidecar.terminal import UNAVAILABLE, CliError

NAMES = {**DECLARED, "variables.tier": STRING, "variables.words": list_of(STRING)}


@pytest.mark.parametrize(
    ("text", "kind"),
    [
        ("request.method == 'POST'", BOOL),
        ("'tier ' + variables.tier", STRING),
        ("size(request.headers)", INT),
        ("request.headers", map_of(STRING, STRING)),
        ("request.path.split('/').map(x, size(x))", list_of(INT)),
    ],
)
def test_compiled_code_passes_the_check_of_a_sidecar(text: str, kind: object) -> None:
    body, given = compile_expression(text, NAMES)
    assert body.text == text
    assert given == kind == check(body, NAMES)


@pytest.mark.parametrize("text", ["request.headers.foo == 'a'", "request.headers['foo'] == 'a'"])
def test_both_forms_read_a_header(text: str) -> None:
    evaluate = lower(compile_expression(text, NAMES)[0], {"request.headers": lambda facts: facts})
    assert evaluate({"foo": "a"}) is True


@pytest.mark.parametrize("text", ["has(request.headers.foo)", "'foo' in request.headers"])
def test_both_forms_test_for_a_header(text: str) -> None:
    evaluate = lower(compile_expression(text, NAMES)[0], {"request.headers": lambda facts: facts})
    assert [evaluate({"foo": ""}), evaluate({"bar": ""})] == [True, False]


WRONG = [
    # what is no CEL, or does not fit
    ("request.methd == 'a'", 1, 1, "request.methd is not known", "did you mean request.method?"),
    ("true &&\n  request.hedders.a == 'b'", 2, 3, "not known", "did you mean request.headers?"),
    ("request", 1, 1, "request is not known", "there are request.agent"),
    ("variables.nope", 1, 1, "not known", "there are variables.tier, variables.words"),
    ("request.path.startWith('a')", 1, 14, "startWith is not known", "did you mean startsWith?"),
    ("frobnicate(1)", 1, 1, "frobnicate is not known", "expressions.md"),
    ("'\u00e9\U0001d4b3' + 1 == 2", 1, 6, "+ does not take (string, int)", "string(...)"),
    ("epoch.age > 5", 1, 11, "> does not take (duration, int)", "duration('1s')"),
    ("now < '2026'", 1, 5, "< does not take (timestamp, string)", "timestamp('2026"),
    ("true ? 1 : 'a'", 1, 6, "?: does not take", "of one type"),
    ("request.path.foo == 'a'", 1, 13, "a string has no fields", "only maps do"),
    ("request.path ==", 1, 16, "ends too early", "missing"),
    ("true false", 1, 6, "'false' is not expected here", ""),
    ("'abc", 1, 1, "not closed", "'text'"),
    ("1 # 2", 1, 3, "'#' is not allowed in an expression", ""),
    ("9223372036854775808", 1, 1, "invalid int literal", ""),
    ("while", 1, 1, "reserved identifier", ""),
    ("(" * 100 + "true" + ")" * 100, 1, 1, "nested too deep", "variables"),
    # what is CEL, but outside of the subset
    ("request.path.matches('a+')", 1, 21, "matches() is not supported", "use startsWith"),
    ("1.5 > 2.0", 1, 1, "decimal numbers", "a whole number"),
    ("double(1) > double(2)", 1, 7, "decimal numbers", "a whole number"),
    ("1u == 1u", 1, 1, "unsigned", "not 1u"),
    ("uint(1) == uint(1)", 1, 5, "unsigned", "not 1u"),
    ("b'a' == b'a'", 1, 1, "bytes", "not b'text'"),
    ("null == null", 1, 1, "null", "has("),
    ("type(1) == type(2)", 1, 5, "type() is not supported", "omit type()"),
    ("true || dyn(1) == int", 1, 12, "dyn() is not supported", "omit dyn()"),
    ("[] == variables.words", 1, 1, "an empty list", "size(...) == 0"),
    ("{} == request.headers", 1, 1, "an empty map", "size(...) == 0"),
    ("[1, 'a'] == [1, 'a']", 1, 1, "must have one type", ""),
    ("google.protobuf.Duration{seconds: 1} == epoch.age", 1, 1, "messages", "{'key': value}"),
    ("now.getHours('Europe/Berlin') > 3", 1, 13, "time zones", "UTC"),
    ("duration(request.path) > epoch.age", 1, 9, "takes only a literal", "duration('1m30s')"),
    ("duration('1d') > epoch.age", 1, 10, "'1d' is not a valid duration", "duration('1m30s')"),
    ("duration('0.5ns') > epoch.age", 1, 10, "'0.5ns' is not a valid duration", "ns"),
    ("duration('300000h') > duration('3000000h')", 1, 32, "is not a valid duration", "292 years"),
    ("now > timestamp('2026-01-01')", 1, 17, "is not a valid timestamp", "T12:00:00Z"),
    ("variables.words.exists(now, now == 'a')", 1, 23, "the variable of the loop has", "call it"),
    ("request.path.reverse() == 'a'", 1, 21, "reverse() is not supported", "expressions.md"),
    ("request.path.substring(0, 1) == 'a'", 1, 23, "substring() with an end", "substring(start)"),
    (
        "request.headers.exists(x, request.headers.exists(y, x == y))",
        1, 23, "costs up to 98818 steps", "loop over fewer items",
    ),
]  # fmt: skip


@pytest.mark.parametrize(("text", "line", "column", "what", "hint"), WRONG)
def test_each_problem_has_its_place_and_hint(
    text: str, line: int, column: int, what: str, hint: str
) -> None:
    with pytest.raises(CelError) as raised:
        compile_expression(text, NAMES)
    assert what in raised.value.text
    assert hint in raised.value.hint
    assert (raised.value.line, raised.value.column) == (line, column)
    assert "\n" not in str(raised.value)


def test_without_the_library_the_error_names_the_extra(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(cel, "library", raising=False)
    monkeypatch.delitem(sys.modules, "sidecar.policy.cel.library", raising=False)
    monkeypatch.setitem(
        sys.modules, "cel_expr_python", None
    )  # how the import system says: not here
    with pytest.raises(CliError, match=r"extra `policy`.*install 'cel-expr-python") as raised:
        compile_expression("true", {})
    assert raised.value.exit_code == UNAVAILABLE
