"""Text functions of expressions; tests/system/expressions compares them with CEL."""

import pytest

from sidecar.core.rules.expression import strings
from sidecar.core.rules.expression.value_types import CHARACTERS_MAX, ITEMS_MAX, EvaluationError


@pytest.mark.parametrize(
    "text", ["", "x", "0x1", "1_0", "\u0663", "5\0", "9223372036854775808", "1" * 5000]
)
def test_a_text_that_is_no_number_of_64_bits_is_an_error(text: str) -> None:
    with pytest.raises(EvaluationError):
        strings.parse_int(text)


def test_a_number_may_have_a_sign_zeros_and_space_around_it() -> None:
    assert [strings.parse_int(text) for text in (" +7\n", "-0", "007")] == [7, 0, 7]


def test_a_text_other_than_true_or_false_is_an_error() -> None:
    assert strings.parse_bool("t") is True
    with pytest.raises(EvaluationError):
        strings.parse_bool("T")


def test_the_length_of_created_texts_is_limited() -> None:
    half = "x" * (CHARACTERS_MAX // 2)
    assert len(strings.concatenate(half, half)) == CHARACTERS_MAX
    with pytest.raises(EvaluationError):
        strings.concatenate(half, half + "x")


def test_only_ascii_letters_change_case() -> None:
    assert (strings.lower("\u00c9A"), strings.upper("\u00e9a")) == ("\u00c9a", "\u00e9A")


def test_the_number_of_split_parts_is_limited() -> None:
    assert strings.split("/a/b", "/") == ["", "a", "b"]
    assert strings.split("ab", "") == ["a", "b"]
    for text, separator in (("/" * ITEMS_MAX, "/"), ("x" * (ITEMS_MAX + 1), "")):
        with pytest.raises(EvaluationError):
            strings.split(text, separator)


@pytest.mark.parametrize("start", [-1, 3])
def test_a_position_outside_of_the_text_is_an_error(start: int) -> None:
    assert strings.substring("ab", 2) == ""
    with pytest.raises(EvaluationError):
        strings.substring("ab", start)
