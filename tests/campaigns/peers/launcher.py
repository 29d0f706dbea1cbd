"""Run `epochgate` with a name server of the tests, and measure its event loop.

    python -P tests/campaigns/peers/launcher.py run sidecar --config FILE

NAMES=FILE   a JSON file, read for each look-up: name -> addresses, "hang" or "fail"
TURNS=FILE   use asyncio's event loop, and write the CPU time of its longest turn to this file
"""

import asyncio
import gc
import json
import os
import socket
import threading
import time
from pathlib import Path
from typing import Any

NAMES, TURNS = os.environ.get("NAMES"), os.environ.get("TURNS")


def look_up(host: Any, port: Any, *rest: Any, **more: Any) -> Any:
    """Replace `getaddrinfo` for the names of the tests."""
    known = json.loads(Path(NAMES).read_text()) if NAMES and Path(NAMES).exists() else {}
    answer = known.get(host)
    if answer is None:
        return real_look_up(host, port, *rest, **more)
    if answer == "hang":
        threading.Event().wait()  # a silent name server
    if answer == "fail":
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (one, port)) for one in answer]


def measure_turns(path: Path) -> None:
    """Write the CPU time of the longest turn in ms; start anew if the file was removed.

    Only the thread's own CPU time counts, so that a busy machine makes little difference.
    """
    turn = asyncio.BaseEventLoop._run_once  # type: ignore[attr-defined]
    longest = [0.0]

    def measured(self: Any) -> None:
        began = time.thread_time()
        turn(self)
        spent = time.thread_time() - began
        if spent > SHORT_S and not path.exists():
            # What was made at the start is no garbage; looking through it takes 30 ms each time.
            gc.freeze()
            longest[0] = 0.0
        if spent > max(SHORT_S, longest[0]):
            longest[0] = spent
            path.write_text(f"{spent * 1000:.1f}")

    asyncio.BaseEventLoop._run_once = measured  # type: ignore[attr-defined]


SHORT_S = 0.0005

if __name__ == "__main__":
    real_look_up, socket.getaddrinfo = socket.getaddrinfo, look_up
    if TURNS:
        import uvloop

        uvloop.run = asyncio.run  # type: ignore[assignment]
        measure_turns(Path(TURNS))
    from sidecar.__main__ import main

    main()
