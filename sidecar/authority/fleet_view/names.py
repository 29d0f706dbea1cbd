"""Shorten a list of names."""

from collections.abc import Sequence

NAMES_MAX = 20  # instances in one line


def list_names(names: Sequence[str], limit: int = NAMES_MAX) -> str:
    """Return names for one line of text; of a long list only the first ones."""
    more = f" and {len(names) - limit} more" if len(names) > limit else ""
    return ", ".join(names[:limit]) + more
