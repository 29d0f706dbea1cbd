"""Find the drills: each module in `incidents/` marks its scripts with `@drill`."""

import functools
from collections.abc import Callable
from importlib import import_module
from typing import NamedTuple

from tests.support.paths import ROOT


class Script(NamedTuple):
    name: str
    play: Callable
    is_new_root: bool


def drill(name, *, is_new_root=False):
    """Mark a function that takes a `Drill` as the script of an incident.

    Args:
        name: Name of the runbook entry. The script must follow this runbook. Further drills of an
            entry are called `ENTRY/VARIANT`, and need not.
        is_new_root: The incident ends with a new root of trust, for which there is no time limit.
    """
    return lambda play: Script(name, play, is_new_root)


@functools.cache
def find_all():
    """Return all scripts by name."""
    found = {}
    for file in sorted((ROOT / "tests/system/drills/incidents").glob("*.py")):
        for value in vars(import_module(f"tests.system.drills.incidents.{file.stem}")).values():
            if isinstance(value, Script):
                assert found.setdefault(value.name, value) is value, f"two drills: {value.name}"
    return found


def must_follow_runbook(script):
    """Return whether a script is the main drill of its entry; without one, each variant is."""
    entry = script.name.partition("/")[0]
    return script.name == entry or entry not in find_all()
