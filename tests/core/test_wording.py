"""Lists of names in one line, and times."""

import pytest

from sidecar.core.wording import NAMES_MAX, format_time_ms, list_few_names, list_names


def test_only_a_long_list_is_shortened() -> None:
    names = [f"n{number}" for number in range(NAMES_MAX + 2)]
    assert list_names(names[:NAMES_MAX]).endswith(f"n{NAMES_MAX - 1}")
    assert list_names(names).endswith(f"n{NAMES_MAX - 1} and 2 more")


def test_a_few_names_are_the_first_in_sorted_order() -> None:
    assert list_few_names(iter("gfedcba")) == "a, b, c, d, e and 2 more"


@pytest.mark.parametrize(
    ("wall_ms", "said"),
    [(0, "1970-01-01T00:00:00.000Z"), (2**53 - 1, "9007199254740991ms")],
)
def test_times_after_the_year_9999_are_numbers(wall_ms: int, said: str) -> None:
    assert format_time_ms(wall_ms) == said
