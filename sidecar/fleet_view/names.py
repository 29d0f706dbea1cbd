"""Shorten a list of names."""

from collections.abc import Sequence

NAMES_MAX = 20  # instances in one line


def list_names(names: Sequence[str]) -> str:
    """Return names for one line of text; of a long list only the first ones."""
    more = f" and {len(names) - NAMES_MAX} more" if len(names) > NAMES_MAX else ""
    return ", ".join(names[:NAMES_MAX]) + more
