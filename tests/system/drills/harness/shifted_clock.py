"""Shift the wall clock of an `epochgate` process by the milliseconds in the file DRILL_CLOCK.

    DRILL_CLOCK=FILE python -m tests.system.drills.harness.shifted_clock run sidecar --config FILE

Importing this module replaces the clock, so only the server of forks imports it. The file holds one
signed 64-bit integer, which a drill can change while the process runs.
"""

import functools
import mmap
import os
import time
from pathlib import Path

from sidecar.__main__ import main
from sidecar.core.instant import NS_PER_MS
from sidecar.runtime.host import clock


@functools.cache
def _offset(path):
    with Path(path).open("rb") as file:
        return memoryview(mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)).cast("q")


def _wall_ns():
    path = os.environ.get("DRILL_CLOCK")
    return time.time_ns() + (_offset(path)[0] * NS_PER_MS if path else 0)


clock._wall = _wall_ns

if __name__ == "__main__":
    main()
