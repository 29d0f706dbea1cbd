"""The output of the commands for long test runs."""

from tests.support import long_run


def test_a_table_is_aligned_and_numbers_are_on_the_right():
    assert long_run.table(("name", "count"), ("a", 1234), ("longer", None)) == [
        "| name   | count |",
        "| ------ | ----: |",
        "| a      | 1,234 |",
        "| longer |     - |",
    ]
