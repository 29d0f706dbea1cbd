"""Run a sidecar whose wall clock is wrong by as many milliseconds as a file says.

    STEPPING=FILE python -m tests.system.integration.stepping --config FILE

The program is unmodified except for its clock; the machine's clock is left alone.
"""

import os
import sys
from pathlib import Path

from sidecar.core.instant import Now, WallMs
from sidecar.runtime.host import clock


def step(path: Path) -> None:
    """Replace the wall clock before other modules import it."""
    now = clock.now

    def read() -> Now:
        reading = now()
        off_ms = int(path.read_text()) if path.exists() else 0
        return Now(reading.boot, WallMs(reading.wall + off_ms))

    clock.now = read


if __name__ == "__main__":
    step(Path(os.environ["STEPPING"]))
    from sidecar.roles import run_main

    run_main(["sidecar", *sys.argv[1:]])
