"""A sidecar that stops itself at one exact point of the forward path, when a request asks for it.

    python -m tests.campaigns.late.launcher --config FILE

It is the unmodified program; around a few of its calls stands a check of the request's
`x-stop-at` header, because nobody can hit a window of a microsecond from outside. How it stops is
the kernel's: SIGSTOP, or with LATE_FREEZE=path a write to the `cgroup.freeze` of its own cgroup.
LATE_WIRE=1 says that requests leave through `Wire`, as they do with HTTP/2 or TLS.
"""

import os
import signal
import sys
import threading
from pathlib import Path
from typing import Any

from sidecar.audit.write.recorder import Recorder
from sidecar.core.decision.gate import Permit
from sidecar.gate.proxy.sides import ServiceSide
from sidecar.gate.proxy.upstream import wire
from sidecar.gate.proxy.upstream.connection import UpstreamConnection
from sidecar.runtime.host import clock

# In the order in which a permitted request passes them, and what a stop of the length of a lease
# must lead to: the write must not happen, or must prove late, or was in time.
ABORTS = ("before the record", "after the record", "before the last look")
LATE = ("after the last look", "before send", "before the write")
LATE_BODY = ("before the body's write",)  # the head went out in time, and the body after it
IN_TIME = ("after the write", "after the second look")
POINTS = (*ABORTS, *LATE, *LATE_BODY, *IN_TIME)
# The wire looks once more, directly before each write. With it, `send` comes before the last look.
BODY_ABORT = "before the body's look"
WIRE_ABORTS = (*ABORTS, "before send", BODY_ABORT)
WIRE_POINTS = (*POINTS, BODY_ABORT)

HEADER = b"x-stop-at"
FREEZE = os.environ.get("LATE_FREEZE")
HAS_WIRE = bool(os.environ.get("LATE_WIRE"))


def stop() -> None:
    """Stop the whole process here; somebody else makes it go on."""
    if FREEZE:
        Path(FREEZE).write_text("1")
    else:
        signal.raise_signal(signal.SIGSTOP)


class Journey:
    """Where the request is that asked for a stop. Of several in one write, it is the last."""

    point = ""
    is_look_due = False  # whether the next reading of the clocks is the last before the write
    written = False

    @classmethod
    def begin(cls, point: str) -> None:
        cls.point, cls.is_look_due, cls.written = point, False, False

    @classmethod
    def reach(cls, point: str) -> None:
        """Stop if this is the point; once."""
        if cls.point == point:
            cls.point = ""
            stop()


class Held:
    """A transport, or the module `os`, whose `write` has a point before and one after it."""

    def __init__(self, writer: Any) -> None:
        self._writer = writer

    def __getattr__(self, name: str) -> Any:
        return getattr(self._writer, name)

    def write(self, *arguments: Any) -> Any:
        Journey.is_look_due = False
        Journey.reach("before the body's write" if Journey.written else "before the write")
        result = self._writer.write(*arguments)
        Journey.reach("after the write")
        Journey.written = True
        return result


def wrap_writes() -> None:
    """Put the points around the write to the service."""
    made, write = UpstreamConnection.connection_made, wire.Wire._write

    def connected(self: UpstreamConnection, transport: Any) -> None:
        made(self, Held(transport))  # type: ignore[arg-type]

    def checked_write(self: wire.Wire, data: bytes) -> int:
        Journey.reach(BODY_ABORT if Journey.written else "before the last look")
        Journey.is_look_due = not Journey.written
        return write(self, data)

    if HAS_WIRE:
        wire.Wire._write = checked_write  # type: ignore[method-assign,assignment]
        wire.os = Held(os)  # type: ignore[attr-defined,assignment]
    else:
        UpstreamConnection.connection_made = connected  # type: ignore[method-assign]


def wrap() -> None:
    """Put the points in place. Before the roles are imported: they pass the clock on as a value."""
    decision, check_permit, now = Recorder.record_decision, ServiceSide.check_permit, clock.now
    outcome = Recorder.record_outcome

    def noted(self: Recorder, decided: Any, head: Any, *rest: Any) -> str | None:
        asked = dict(head.headers).get(HEADER, b"") if head else b""
        Journey.begin(asked.decode() if isinstance(decided, Permit) else "")
        Journey.reach("before the record")
        decision_id = decision(self, decided, head, *rest)
        Journey.reach("after the record")
        Journey.is_look_due = not HAS_WIRE  # not earlier, because the log can read the clocks too
        return decision_id

    def ended(self: Recorder, *arguments: Any, **options: Any) -> None:
        Journey.begin("")  # or a point that the request has missed would stop a TLS handshake
        outcome(self, *arguments, **options)

    def sending(self: ServiceSide, decided: Any) -> None:  # `send` of each side begins with it
        Journey.reach("before send")
        check_permit(self, decided)

    def read() -> Any:
        if not Journey.point or threading.current_thread() is not threading.main_thread():
            return now()
        if Journey.is_look_due:
            Journey.reach("before the last look")
        reading = now()
        if Journey.written:
            Journey.reach("after the second look")
        elif Journey.is_look_due:
            Journey.is_look_due = False
            Journey.reach("after the last look")
        return reading

    Recorder.record_decision = noted  # type: ignore[method-assign,assignment]
    Recorder.record_outcome = ended  # type: ignore[method-assign]
    ServiceSide.check_permit = sending  # type: ignore[method-assign,assignment]
    clock.now = read
    wrap_writes()


if __name__ == "__main__":
    wrap()
    from sidecar.roles import run_main

    run_main(["sidecar", *sys.argv[1:]])
