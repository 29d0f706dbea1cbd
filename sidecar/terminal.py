"""Print for people and programs: lines, tables, JSON and errors. All commands print through here.

* Each function escapes control characters, so that text of a file, a peer or a server can neither
  command the terminal nor forge a line. `tests/cli/output/test_hostile_text.py` fails when a
  command prints in another way.
* A table is drawn by rich on a terminal. Elsewhere it consists of aligned columns without frames
  and colors, for `grep` and `awk`. rich respects NO_COLOR.
* An error is one line on standard error, `error: PLACE: PROBLEM; WHAT TO DO`, and an exit code.
"""

import os
import sys
from collections.abc import Iterable, Sequence
from typing import IO, TYPE_CHECKING, BinaryIO

import click

from sidecar.core import escape

if TYPE_CHECKING:
    from rich.console import Console
    from rich.table import Table

OK = 0
FAILURE = 1
TESTS_FAILED = 2
USAGE = 64
BAD_DATA = 65
UNAVAILABLE = 69
INTERNAL = 70
INCOMPLETE = 75  # as EX_TEMPFAIL of sysexits.h
PERMISSION = 77
CONFIGURATION = 78
VERIFICATION_FAILED = 80
UNVERIFIABLE = 81
DIFFERENT = 83
TIMED_OUT = 124  # as timeout(1)

_COLORS = {"ok": "green", "warning": "yellow", "unknown": "yellow", "failed": "red"}
_DRAWN_ROWS_MAX = 1000  # rich needs about a second for these; longer tables are plain text
_CLEAR_LINE = "\r\x1b[K"


class CliError(click.ClickException):
    """An error that ends a command.

    Args:
        message: One line: `PLACE: PROBLEM; WHAT TO DO`.
        exit_code: One of the numbers above.
    """

    def __init__(self, message: str, exit_code: int = FAILURE) -> None:
        super().__init__(message)
        self.exit_code = exit_code  # type: ignore[misc]  # click's own way to set it

    def show(self, file: IO[str] | None = None) -> None:
        """Print the error as one line on standard error."""
        click.echo(escape.terminal_line(f"error: {self.format_message()}"), file=file or sys.stderr)


def print_text(*lines: object, err: bool = False, newline: bool = True) -> None:
    r"""Print each argument as one line, or an empty line if there is none.

    Args:
        lines: A newline inside an argument is printed as `\n`.
        err: Print on standard error.
        newline: End the last line; without it, the next text continues there.
    """
    text = "\n".join(escape.terminal_line(str(line)) for line in lines)
    click.echo(text, nl=newline, err=err)


def print_result(result: str, text: str) -> None:
    """Print a line that begins with a word such as `ok` or `failed`, in color on a terminal."""
    word = f"{escape.terminal_line(result):<7}"
    if result in _COLORS and not os.environ.get("NO_COLOR"):
        word = click.style(word, fg=_COLORS[result])
    click.echo(f"{word}  {escape.terminal_line(text)}")


def print_document(content: str | bytes, *, err: bool = False) -> None:
    """Print a whole file, such as a policy or a proof, without a newline of our own.

    A pipe or file gets the exact bytes, because their digest or signature may be checked. On a
    terminal, control characters other than tab and newline are escaped.
    """
    stream = sys.stderr if err else sys.stdout
    if stream.isatty():
        text = content.decode(errors="backslashreplace") if isinstance(content, bytes) else content
        content = escape.terminal_document(text)
    elif isinstance(content, str):
        content = content.encode(errors="surrogateescape")  # click would change text in a pipe
    click.echo(content, nl=False, err=err)


def binary_output(what: str) -> BinaryIO:
    """Return standard output for data that is no text, such as an archive.

    Raises:
        click.UsageError: standard output is a terminal, which would interpret the data.
    """
    if sys.stdout.isatty():
        advice = "redirect it to a file, and use `kubectl exec` without -t"
        raise click.UsageError(f"{what} is not written to a terminal; {advice}")
    return sys.stdout.buffer


def print_json(value: object) -> None:
    """Print a value as indented JSON, with the keys in their order."""
    click.echo(escape.json_text(value, indent=2))


def print_json_line(value: object) -> None:
    """Print a value as one line of JSON, and flush it for a reader that waits."""
    click.echo(escape.json_text(value))
    sys.stdout.flush()


def print_record(line: bytes) -> None:
    r"""Print one line of JSON from a file, with its control characters as `\u` escapes."""
    click.echo(escape.json_document(line.decode(errors="replace")))


def show_progress(text: str) -> None:
    """Replace the last line on the terminal of standard error; an empty text clears it.

    Does nothing if standard error is no terminal.
    """
    if sys.stderr.isatty():
        click.echo(_CLEAR_LINE + escape.terminal_line(text), nl=False, err=True)


def print_findings(problem: str, checked: Iterable[str], unchecked: Iterable[str]) -> None:
    """Print what a verification found, one line each; without a problem, `problem` is empty."""
    for label, lines in (
        ("wrong", [problem] if problem else []),
        ("checked", checked),
        ("not checked", unchecked),
    ):
        for line in lines:
            print_text(f"  {label:<11}  {line}")


def table(headers: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
    """Print rows below their headers.

    Args:
        headers: One short name for each column.
        rows: Cells of any type; None is printed as `-`.
    """
    rows = list(rows)
    if sys.stdout.isatty() and len(rows) <= _DRAWN_ROWS_MAX:
        terminal().print(make_table(headers, rows))
        return
    cells = [[_cell(value) for value in row] for row in rows]
    lines = [[_cell(header.upper()) for header in headers], *cells]
    widths = [max(len(line[column]) for line in lines) for column in range(len(headers))]
    for line in lines:
        padded = (cell.ljust(width) for cell, width in zip(line, widths, strict=True))
        click.echo("  ".join(padded).rstrip())


def make_table(
    headers: Sequence[str], rows: Iterable[Sequence[object]], caption: str = ""
) -> "Table":
    """Return the table that `table` draws on a terminal.

    Args:
        headers: One short name for each column.
        rows: Cells of any type; None is shown as `-`.
        caption: A line below the table.
    """
    # Imported here: a pipe needs no rich, and importing it costs more than most commands.
    from rich.table import Table  # noqa: PLC0415
    from rich.text import Text  # noqa: PLC0415

    made = Table(
        box=None,
        pad_edge=False,
        header_style="bold",
        caption_justify="left",
        caption=Text(_cell(caption)) if caption else None,
    )
    for header in headers:
        made.add_column(Text(_cell(header.upper())), overflow="fold")
    for row in rows:
        made.add_row(*(Text(_cell(value)) for value in row))  # Text: [brackets] are no markup
    return made


def terminal(*, err: bool = False) -> "Console":
    """Return the terminal for live tables and progress bars of rich."""
    from rich.console import Console  # noqa: PLC0415, as in `make_table`

    return Console(highlight=False, stderr=err)


def _cell(value: object) -> str:
    return "-" if value is None else escape.terminal_line(str(value))
