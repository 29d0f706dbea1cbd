"""The error of a process that cannot start, and the wait for disk space or descriptors."""

import errno
import sys
import time
from collections.abc import Callable, Container
from pathlib import Path
from typing import TypeVar

from sidecar.core import escape
from sidecar.runtime.host import atomic_file

T = TypeVar("T")

RETRY_S = 0.5
REPEAT_TRIES = 120  # the message is repeated once a minute
_AWAITED = {errno.ENOSPC: "there is room", errno.EDQUOT: "there is room"} | dict.fromkeys(
    atomic_file.NO_DESCRIPTOR, "files can be opened"
)


class StartError(Exception):
    """The process cannot start; the message says what is wrong, where, and what to do."""


def system_message(error: OSError) -> str:
    """Return the operating system's text for an error."""
    return error.strerror or str(error)


def wait_for_descriptors(place: Path, use: Callable[[], T]) -> T:
    """Do as `wait_for_room` does, but raise the error of a full disk."""
    return _repeat(place, use, atomic_file.NO_DESCRIPTOR)


def wait_for_room(place: Path, create: Callable[[], T]) -> T:
    """Open or create something that the start needs, and wait for space or descriptors for it.

    This blocks the process, which serves nothing yet. If the process ended instead, a supervisor
    might start it again only minutes after there is room.

    Raises:
        OSError: any other error.
    """
    return _repeat(place, create, _AWAITED)


def _repeat(place: Path, attempt: Callable[[], T], passing: Container[int]) -> T:
    tries = 0
    while True:
        try:
            return attempt()
        except OSError as error:
            if error.errno is None or error.errno not in passing:
                raise
            if tries % REPEAT_TRIES == 0:
                awaited = _AWAITED[error.errno]
                text = f"{place}: {system_message(error)}; the start continues when {awaited}"
                sys.stderr.write(escape.terminal_line(f"error: {text}") + "\n")
        tries += 1
        time.sleep(RETRY_S)
