"""Operators and arithmetic; tests/system/expressions compares their results with CEL."""

import pytest

from sidecar.core.rules.expression.arithmetic import check_int64, divide, modulo
from sidecar.core.rules.expression.operation import Term
from sidecar.core.rules.expression.overload import OVERLOADS
from sidecar.core.rules.expression.value_types import INT_MAX, INT_MIN, ITEMS_MAX, EvaluationError

X = Term(lambda facts: facts)
"""The evaluation context itself."""


def applied(op: str, facts: object, *operands: object) -> object:
    """Apply an operation to constants, and to X in place of None."""
    terms = [X if operand is None else Term.constant(operand) for operand in operands]
    return OVERLOADS[op].make(terms)(facts)


@pytest.mark.parametrize(
    ("op", "operands", "facts", "expected"),
    [
        ("equals", ("a", None), "a", True),
        ("equals", (None, "a"), "b", False),
        ("not_equals", ("a", None), "a", False),
        ("less_int64", (None, 2), 1, True),
        ("less_int64", (2, None), 1, False),
        ("greater_equals_string", (None, "\uffff"), "\U00010000", True),  # not so in UTF-16
        ("in_list", (None, [1, 2]), 2, True),
        ("in_list", (None, [[1], [2]]), [3], False),
        ("in_map", ("a", None), {"a": ""}, True),
        ("starts_with_string", (None, "ab"), "abc", True),
    ],
)
def test_a_constant_operand_does_not_change_the_result(
    op: str, operands: tuple[object, ...], facts: object, expected: object
) -> None:
    assert applied(op, facts, *operands) is expected
    both = [operand if operand is not None else facts for operand in operands]
    assert OVERLOADS[op].make([Term(lambda _, value=v: value) for v in both])(None) is expected  # type: ignore[misc]


def test_an_index_does_not_count_from_the_end() -> None:
    assert applied("index_list", 0, ["a"], None) == "a"
    for place in (-1, 1):
        with pytest.raises(EvaluationError):
            applied("index_list", place, ["a"], None)


def test_a_missing_key_is_an_error() -> None:
    with pytest.raises(EvaluationError, match="no such key"):
        applied("index_map", {}, None, "a")


def test_the_length_of_lists_is_limited() -> None:
    most = [0] * ITEMS_MAX
    with pytest.raises(EvaluationError):
        applied("add_list", [1], None, most)


def test_a_number_that_exceeds_64_bits_is_an_error() -> None:
    assert [check_int64(INT_MIN), check_int64(INT_MAX)] == [INT_MIN, INT_MAX]
    for number in (INT_MIN - 1, INT_MAX + 1):
        with pytest.raises(EvaluationError, match="overflow"):
            check_int64(number)


@pytest.mark.parametrize(
    ("dividend", "divisor", "quotient", "rest"),
    [(7, 2, 3, 1), (-7, 2, -3, -1), (7, -2, -3, 1), (-7, -2, 3, -1), (INT_MIN, 1, INT_MIN, 0)],
)
def test_division_truncates_and_the_remainder_has_the_sign_of_the_dividend(
    dividend: int, divisor: int, quotient: int, rest: int
) -> None:
    assert (divide(dividend, divisor), modulo(dividend, divisor)) == (quotient, rest)


@pytest.mark.parametrize(("dividend", "divisor"), [(1, 0), (INT_MIN, -1)])
def test_an_operation_without_a_quotient_has_no_remainder(dividend: int, divisor: int) -> None:
    for reckon in (divide, modulo):
        with pytest.raises(EvaluationError):
            reckon(dividend, divisor)
