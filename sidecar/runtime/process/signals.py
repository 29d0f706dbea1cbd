"""Handles signals to a process after its start.

| signal | effect |
|---|---|
| SIGTERM, SIGINT, SIGQUIT | the process drains and ends |
| SIGTERM or SIGINT again | the process aborts what runs, and ends |
| SIGHUP | the files of all credentials in use are read again |
| SIGUSR1, SIGUSR2 | a log line, nothing else |

The meanings are those of nginx, except that the first SIGTERM drains, as Kubernetes expects. A
signal to a whole process group (from a terminal at Ctrl-C, timeout(1) or some supervisors) may
reach a process twice within a moment. That counts as one request, so a second request must come
`REPEAT_MIN_S` later. For two SIGINT, `KEY_REPEAT_MIN_S` is enough: people press Ctrl-C fast.

Until `watch` is called, the handlers in `sidecar/__main__.py` apply.
"""

import asyncio
import contextlib
import signal
from collections.abc import Awaitable

from sidecar.runtime.host import credentials
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.logs import Log

REPEAT_MIN_S = 1.0
KEY_REPEAT_MIN_S = 0.03


class Shutdown:
    """Whether this process was asked to end, and whether it may still wait for running exchanges.

    Attributes:
        requested: Set by the first request to end.
        hurried: Whether the process must end without waiting.
    """

    __slots__ = ("_by_key", "_since", "_waits", "hurried", "requested")

    def __init__(self) -> None:
        self.requested = asyncio.Event()
        self.hurried = False
        self._since = 0.0
        self._by_key = False
        self._waits: set[asyncio.Timeout] = set()

    def request(self, *, repeatable: bool, by_key: bool = False) -> bool:
        """Ask the process to end.

        Args:
            repeatable: Whether a later request means that the process must not wait any longer.
            by_key: Whether the request is a Ctrl-C.

        Returns:
            Whether this request changed anything.
        """
        now = asyncio.get_running_loop().time()
        if not self.requested.is_set():
            self._since, self._by_key = now, by_key
            self.requested.set()
            return True
        gap_s = KEY_REPEAT_MIN_S if by_key and self._by_key else REPEAT_MIN_S
        if repeatable and not self.hurried and now - self._since >= gap_s:
            self.hurry()
            return True
        return False

    def hurry(self) -> None:
        """End every wait of `unless_hurried`, now and from now on."""
        self.hurried = True
        for wait in self._waits:
            wait.reschedule(0)

    async def unless_hurried(self, work: Awaitable[object]) -> None:
        """Wait for some work; cancel it when the process is hurried."""
        wait = asyncio.timeout_at(0 if self.hurried else None)
        self._waits.add(wait)
        try:
            async with wait:
                await work
        except TimeoutError:
            if not wait.expired():
                raise
        finally:
            self._waits.remove(wait)


def watch(log: Log, *, repeatable: bool = True) -> Shutdown:
    """Install the signal handlers of this process, and return their shared state.

    Args:
        log: Gets a line for each signal that has an effect, and for each ignored one.
        repeatable: Whether a second signal means that the process must not wait any longer. False
            for workers: they get the same signal from their process group and from the process that
            started them, so that process tells them through the channel.
    """
    shutdown = Shutdown()

    def stop(number: signal.Signals) -> None:
        by_key = number is signal.SIGINT
        if shutdown.request(repeatable=repeatable and number is not signal.SIGQUIT, by_key=by_key):
            effect = "stop at once" if shutdown.hurried else "drain"
            can_hurry = by_key and repeatable and not shutdown.hurried
            hint = {"advice": "Press Ctrl-C again to stop at once."} if can_hurry else {}
            log.info(logs.SIGNAL, signal=number.name, effect=effect, **hint)

    def read_again() -> None:
        log.info(logs.SIGNAL, signal="SIGHUP", effect="read credentials")
        credentials.reload_all()

    def ignore(number: signal.Signals) -> None:
        log.info(logs.SIGNAL, signal=number.name, effect="none")

    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGQUIT):
        loop.add_signal_handler(number, stop, number)
    loop.add_signal_handler(signal.SIGHUP, read_again)
    for number in (signal.SIGUSR1, signal.SIGUSR2):
        loop.add_signal_handler(number, ignore, number)
    return shutdown


def ignore_interrupts() -> None:
    """Ignore Ctrl-C from now on. Call it as the last step in the event loop of a process.

    A loop that closes restores Python's handler, which would end the process with a traceback.
    """
    while signal.getsignal(signal.SIGINT) is not signal.SIG_IGN:
        with contextlib.suppress(KeyboardInterrupt):  # Python's handler applies between these lines
            asyncio.get_running_loop().remove_signal_handler(signal.SIGINT)
            signal.signal(signal.SIGINT, signal.SIG_IGN)
