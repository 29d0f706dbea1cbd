"""Send batches on many connections at once, each after the reply to the one before it."""

import heapq
import select
import socket
import time
from collections.abc import Callable, Iterator, Mapping

import click

from sidecar.deployment.local_fleet.processes import HOST

REPLY_S = 60
CHECK_S = 0.01
READ_BYTES = 64 * 1024

# The earliest time in seconds after the start, and a batch. An empty one closes the connection.
Script = Iterator[tuple[float, bytes]]


class Line:
    """A connection to a peer on this machine, which is opened for its first batch."""

    def __init__(self, port: int) -> None:
        self._port = port
        self.socket: socket.socket | None = None
        self.opened_s = 0.0
        self.is_lost = False  # whether the peer has closed it

    def send(self, batch: bytes) -> None:
        """Send a batch. Commands are small, so this waits only if the peer's queue is full."""
        if self.socket is None:
            self.socket = socket.socket()
            self.socket.connect((HOST, self._port))
            self.opened_s = time.monotonic()
        self.socket.sendall(batch)

    def receive(self) -> bool:
        """Drop the bytes that have arrived, and return whether the connection is still open."""
        try:
            self.is_lost = not self.socket.recv(READ_BYTES)
        except OSError:
            self.is_lost = True
        return not self.is_lost

    def close(self) -> None:
        """Close the connection."""
        if self.socket is not None:
            self.socket.close()


def play(scripts: Mapping[Line, Script], is_done: Callable[[], bool] = lambda: False) -> None:
    """Send all scripts, or send until `is_done` returns true.

    A peer answers a batch of this size with one write, so any bytes count as the reply. Replies are
    not parsed; the callers read from the peers' own counters whether they refused anything. A
    script ends when its line is lost.
    """
    with select.epoll() as poller:
        player = _Player(scripts, poller)
        checked_s = heard_s = time.monotonic()
        while player.due or player.waiting:
            player.send_due()
            has_heard, now = player.receive(), time.monotonic()
            heard_s = now if has_heard else heard_s
            if now - heard_s > REPLY_S:
                raise click.ClickException(f"no peer has replied for {REPLY_S} s")
            if now - checked_s > CHECK_S:
                checked_s = now
                if is_done():
                    return


class _Player:
    def __init__(self, scripts: Mapping[Line, Script], poller: select.epoll) -> None:
        self._scripts = list(scripts.items())
        self._poller = poller
        self._began_s = time.monotonic()
        self._lines: dict[int, Line] = {}  # by descriptor
        self.due: list[tuple[float, int, bytes]] = []  # a heap: time, number of the script, batch
        self.waiting: dict[int, int] = {}  # descriptor -> number of the script
        for number in range(len(scripts)):
            self._take_next(number)

    def send_due(self) -> None:
        now = time.monotonic()
        while self.due and self.due[0][0] <= now:
            _, number, batch = heapq.heappop(self.due)
            line = self._scripts[number][0]
            if not (batch and self._has_sent(line, batch)):
                self._close(line)
                continue
            descriptor = line.socket.fileno()
            self.waiting[descriptor] = number
            if descriptor not in self._lines:
                self._lines[descriptor] = line
                self._poller.register(descriptor, select.EPOLLIN)

    def receive(self) -> bool:
        until_due_s = self.due[0][0] - time.monotonic() if self.due else CHECK_S
        ready = self._poller.poll(max(0, min(CHECK_S, until_due_s)))
        for descriptor, _ in ready:
            line = self._lines[descriptor]
            if not line.receive():
                self._close(line)
            elif descriptor in self.waiting:
                self._take_next(self.waiting.pop(descriptor))
        return bool(ready)

    @staticmethod
    def _has_sent(line: Line, batch: bytes) -> bool:
        try:
            line.send(batch)
        except OSError:
            line.is_lost = True
        return not line.is_lost

    def _close(self, line: Line) -> None:
        descriptor = line.socket and line.socket.fileno()
        self._lines.pop(descriptor, None)
        self.waiting.pop(descriptor, None)
        line.close()

    def _take_next(self, number: int) -> None:
        if step := next(self._scripts[number][1], None):
            heapq.heappush(self.due, (self._began_s + step[0], number, step[1]))
