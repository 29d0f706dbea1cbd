"""Ask the user on a terminal. Scripts are never asked."""

import os
import sys
from collections.abc import Callable
from contextlib import ExitStack, redirect_stderr, suppress
from typing import TypeVar

import click

from sidecar.core import escape
from sidecar.terminal import CliError

T = TypeVar("T")

YES = click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation on a terminal.")


def can_answer() -> bool:
    """Return whether a person types the input."""
    # Some CI systems give their jobs a terminal at which nobody sits.
    return not os.environ.get("CI") and bool(sys.stdin) and sys.stdin.isatty()


def can_ask() -> bool:
    """Return whether a person also reads the output, as a series of questions needs."""
    return can_answer() and all(stream and stream.isatty() for stream in (sys.stdout, sys.stderr))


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

    The question appears on the terminal even if the output goes to a pager or a file.

    Raises:
        CliError: the answer is no.
    """
    if yes or not can_answer():
        return
    with ExitStack() as stack:
        if not (sys.stderr and sys.stderr.isatty()):
            with suppress(OSError):  # then the question goes where the other messages go
                screen = os.open(os.ttyname(sys.stdin.fileno()), os.O_WRONLY | os.O_NOCTTY)
                stack.enter_context(redirect_stderr(stack.enter_context(os.fdopen(screen, "w"))))
        if not click.confirm(escape.terminal_line(question), err=True):
            raise CliError("cancelled; nothing has changed")
