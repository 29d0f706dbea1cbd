"""Ask the user on a terminal. Scripts are never asked."""

import os
import sys
from collections.abc import Callable
from typing import TypeVar

import click

from sidecar.core import escape
from sidecar.terminal import CliError

T = TypeVar("T")

YES = click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation on a terminal.")


def can_ask() -> bool:
    """Return whether a person reads the output and can answer."""
    streams = (sys.stdin, sys.stdout, sys.stderr)
    # Some CI systems give their jobs a terminal at which nobody sits.
    return not os.environ.get("CI") and all(stream and stream.isatty() for stream in streams)


def ask(question: str, default: str, convert: Callable[[str], T]) -> T:
    """Ask until `convert` accepts the answer; it refuses one by raising `click.BadParameter`."""
    answer: T = click.prompt(
        escape.terminal_line(question),
        default,
        value_proc=convert,
        show_default=bool(default),
        err=True,
    )
    return answer


def confirm(question: str, *, yes: bool) -> None:
    """Ask whether to go on, unless `yes` is true or nobody can answer.

    Raises:
        CliError: the answer is no.
    """
    if not yes and can_ask() and not click.confirm(escape.terminal_line(question), err=True):
        raise CliError("cancelled; nothing has changed")
