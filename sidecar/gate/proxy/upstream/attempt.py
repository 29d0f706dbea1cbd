"""An attempt to open a plain connection to an upstream, without a task.

Each new client needs one, and a task with `asyncio.timeout` is a large part of its cost. This class
resumes the coroutine `create_connection` from callbacks, as a task would. So the event loop still
resolves names and tries each address.
"""

import asyncio
from collections.abc import Callable
from typing import Any

from sidecar.gate.proxy.upstream.connection import UpstreamConnection


class PlainAttempt:
    """Connects, beginning in the next turn of the event loop.

    Connections that were aborted to make room for this one are closed by then.

    Args:
        upstream: The protocol of the new connection. It is cancelled unless the attempt succeeds.
        timeout_ms: After this time, the attempt fails with a `TimeoutError`; 0 means no limit.
        running: The attempts that have not ended. This one adds itself and removes itself.
        on_result: Gets the error, or None after a success. It is not called after `cancel`.
    """

    __slots__ = (
        "_awaited",
        "_is_cancelled",
        "_is_done",
        "_loop",
        "_must_interrupt",
        "_on_result",
        "_running",
        "_steps",
        "_timer",
        "_upstream",
    )

    def __init__(
        self,
        upstream: UpstreamConnection,
        timeout_ms: int,
        running: "set[Attempt]",
        on_result: Callable[[OSError | None], None],
    ) -> None:
        loop = self._loop = asyncio.get_running_loop()
        self._upstream = upstream
        self._running = running
        self._on_result = on_result
        self._steps: Any = None  # the coroutine
        self._awaited: Any = None  # the future that the coroutine waits for
        self._must_interrupt = self._is_cancelled = self._is_done = False
        self._timer: asyncio.TimerHandle | None = None
        running.add(self)
        loop.call_soon(self._begin, timeout_ms)

    def done(self) -> bool:
        """Return whether the attempt has ended."""
        return self._is_done

    def cancel(self) -> None:
        """End the attempt without a result. Its socket is closed in the next turns of the loop."""
        self._is_cancelled = True
        self._interrupt()

    def _interrupt(self) -> None:
        # The future may be done already, with `_resume` still to come.
        self._must_interrupt = True
        if self._awaited is not None:
            self._awaited.cancel()

    def _protocol(self) -> Any:  # noqa: ANN401 (a compiled class is no `asyncio.Protocol`)
        return self._upstream

    def _begin(self, timeout_ms: int) -> None:
        if self._is_cancelled:
            self._end()
            return
        address = self._upstream.address
        self._steps = self._loop.create_connection(self._protocol, address.host, address.port)
        if timeout_ms:
            self._timer = self._loop.call_later(timeout_ms / 1000, self._interrupt)
        self._resume(None)

    def _resume(self, _: object) -> None:
        failure: OSError | None = None
        try:
            self._advance()
        except StopIteration:
            pass
        except OSError as error:
            failure = error
        except asyncio.CancelledError:
            failure = TimeoutError()
        except Exception as error:  # noqa: BLE001 (such as a name that cannot be encoded)
            failure = OSError(str(error))
        else:
            return
        self._end()
        if failure is not None or self._is_cancelled:
            self._upstream.cancel()
        if not self._is_cancelled:
            self._on_result(failure)

    def _advance(self) -> None:
        """Run the coroutine until it waits again. Its end is a `StopIteration`."""
        ended, self._awaited = self._awaited, None
        if self._must_interrupt:
            self._must_interrupt = False
            if ended is not None and not ended.cancelled():
                ended.exception()  # asyncio logs an error that nobody has asked for
            awaited = self._steps.throw(asyncio.CancelledError())
        else:
            awaited = self._steps.send(None)
        if awaited is None:  # it only gives other callbacks a turn
            self._loop.call_soon(self._resume, None)
            return
        # Whoever takes a future from a coroutine resets this mark; see `asyncio.isfuture`.
        awaited._asyncio_future_blocking = False  # noqa: SLF001
        awaited.add_done_callback(self._resume)
        self._awaited = awaited

    def _end(self) -> None:
        self._is_done, self._steps = True, None
        self._running.discard(self)
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None


Attempt = PlainAttempt | asyncio.Task[None]  # a task if there is a handshake to wait for
