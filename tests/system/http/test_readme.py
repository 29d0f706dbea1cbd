"""README.md shows all rows with their expected results."""

from tests.system.http import readme


def test_the_readme_contains_the_tables_of_the_catalogue() -> None:
    """To update the tables, run: python -m tests.system.http."""
    text = readme.README.read_text()
    assert readme.filled(text, {}) == text


def test_row_names_are_unique() -> None:
    names = [line[0] for name in ("requests", "answers", "timing") for line in readme.lines()[name]]
    assert len(names) == len(set(names))


def test_no_row_of_the_catalogue_is_missing() -> None:
    """Rows may be added, but never removed."""
    sizes = {"A": 48, "B": 35, "C": 33, "D": 49, "E": 12, "F": 21, "R": 32, "T": 34}
    wanted = {f"{letter}{n:02}" for letter, size in sizes.items() for n in range(1, size + 1)}
    names = {line[0] for name in ("requests", "answers", "timing") for line in readme.lines()[name]}
    assert wanted <= names
