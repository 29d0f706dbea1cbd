"""Writes the agent's log in the format of `runtime/telemetry/logs.py` without its imports."""

import sys
import time
from contextlib import suppress

from sidecar.core import escape
from sidecar.runtime.host import clock


def write(level: str, event: str, **fields: object) -> None:
    """Write one line to standard output. A log that cannot be written does not stop the probes."""
    seconds, milliseconds = divmod(clock.now().wall, 1000)
    moment = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds))
    line = {"ts": f"{moment}.{milliseconds:03d}+00:00", "level": level, "event": event, **fields}
    with suppress(OSError):
        sys.stdout.write(escape.log_line(line) + "\n")
        sys.stdout.flush()
