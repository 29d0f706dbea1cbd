"""Parts of the commands for long test runs. Results go to stdout, and progress goes to stderr."""

import signal
import sys
import time


def main(command):
    """Exit with the status that `command` returns for the arguments, or with 130 if interrupted."""
    # Both end every process. A shell that starts this in the background has SIGINT ignored.
    for stop in (signal.SIGINT, signal.SIGTERM):
        signal.signal(stop, signal.default_int_handler)
    try:
        sys.exit(command(sys.argv[1:]))
    except KeyboardInterrupt:
        progress("interrupted")
        sys.exit(130)


def say(*lines):
    """Print the lines at once, also into a pipe."""
    print(*lines, sep="\n", flush=True)  # noqa: T201


def progress(*lines):
    """Print the lines to stderr."""
    print(*lines, sep="\n", file=sys.stderr, flush=True)  # noqa: T201


def timed_progress(name):
    """Return a function that prints a line to stderr, with the time since this call."""
    began = time.monotonic()
    return lambda line: progress(f"{name} {time.monotonic() - began:7.2f} s  {line}")


def table(head, *rows):
    """Return the lines of an aligned Markdown table. Columns without text are aligned right."""
    columns = []
    for name, *cells in zip(head, *rows, strict=True):
        right = not any(isinstance(cell, str) for cell in cells)
        texts = [name, *map(_text, cells)]
        width = max(map(len, texts))
        first, *others = (text.rjust(width) if right else text.ljust(width) for text in texts)
        columns.append([first, "-" * (width - right) + ":" * right, *others])
    return [f"| {' | '.join(row)} |" for row in zip(*columns, strict=True)]


def _text(cell):
    if cell is None:
        return "-"
    return cell if isinstance(cell, str) else f"{cell:,}"
