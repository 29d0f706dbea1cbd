"""Lists of names in one line."""

from sidecar.authority.fleet_view.names import NAMES_MAX, list_names


def test_only_a_long_list_is_shortened() -> None:
    names = [f"n{number}" for number in range(NAMES_MAX + 2)]
    assert list_names(names[:NAMES_MAX]).endswith(f"n{NAMES_MAX - 1}")
    assert list_names(names).endswith(f"n{NAMES_MAX - 1} and 2 more")
