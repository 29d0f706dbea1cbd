"""Reaps orphaned processes if this process is the first one of a container.

A probe that Kubernetes runs inside the container (`exec`) may leave child processes behind. When
their parent ends, they become children of process 1. If it does not wait for them, they keep their
process IDs until the container runs out of IDs.

Other code waits for the children that this process starts itself (workers, the command of a signing
key) as soon as they end. A child that has ended and still exists at the next check is therefore an
orphan.
"""

import asyncio
import os
from contextlib import suppress
from pathlib import Path

INIT_PID = 1  # the process that inherits orphans
PERIOD_S = 1.0
QUIET_S = 3.0  # while no child has ended


async def reap() -> None:
    """Reap orphans periodically; return at once if this process does not inherit any."""
    before: frozenset[int] = frozenset()
    while os.getpid() == INIT_PID:
        ended = _ended_children() if _has_ended_children() else frozenset()
        _reap_children(ended & before)
        before = ended
        await asyncio.sleep(PERIOD_S if ended else QUIET_S)


def _reap_children(children: frozenset[int]) -> None:
    for child in children:
        with suppress(ChildProcessError):
            os.waitpid(child, os.WNOHANG)


def _has_ended_children() -> bool:
    """Return whether any child has ended without being waited for. Needs one system call."""
    try:
        return os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None
    except ChildProcessError:
        return False


def _ended_children() -> frozenset[int]:
    """Return the process IDs of these children."""
    pids = set()
    for path in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):  # the process is gone
            state, parent = path.read_bytes().rpartition(b")")[2].split()[:2]
            if (state, int(parent)) == (b"Z", os.getpid()):
                pids.add(int(path.parent.name))
    return frozenset(pids)
