"""Sidecars that exist only as reports, which a thread renews on a real peer."""

import threading
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from redis import Redis

from sidecar.core.peers import redis_keys
from sidecar.runtime.host import clock
from tests.support import builders
from tests.support.valkey import HOST, ValkeyServer

EVERY_S = 0.03
PATIENT = {"silent-after-ms": 3_000}  # the thread may be late on a busy machine


class Reporting:
    """Writes a new report of each instance every 30 ms."""

    def __init__(self, server: ValkeyServer) -> None:
        self._client = Redis(HOST, server.port, protocol=2)
        self._fields: dict[int, dict[str, Any]] = {}
        self._counters: dict[int, Counter[str]] = {}
        self._seq = 0
        self._lock = threading.Lock()
        self.traffic: Callable[[int], dict[str, int]] = lambda _: {}  # added with each report

    def put(self, number: int, **changes: Any) -> str:
        """Let an instance report these fields from now on, and return its name."""
        with self._lock:
            self._fields[number] = changes
            self._write(number)
        return builders.report_body(number).instance

    def stop(self, number: int) -> None:
        """Leave the last report of an instance on the peer."""
        with self._lock:
            del self._fields[number]

    def run(self, ended: threading.Event) -> None:
        while not ended.wait(EVERY_S):
            with self._lock:
                for number in self._fields:
                    self._write(number)
        self._client.close()

    def _write(self, number: int) -> None:
        self._seq += 1
        totals = self._counters.setdefault(number, Counter())
        totals.update(self.traffic(number))
        fields = {"seq": self._seq, "sent_at": clock.now().wall, "lease_ms_left": 3_500}
        fields |= self._fields[number]
        fields["counters"] = {**PATIENT, **totals, **self._fields[number].get("counters", {})}
        name, raw = builders.report_body(number).instance, builders.report_bytes(number, **fields)
        self._client.hset(redis_keys.reports_key("test"), name, raw)


@contextmanager
def reporting(server: ValkeyServer) -> Iterator[Reporting]:
    """Run the thread while the block lasts."""
    sidecars, ended = Reporting(server), threading.Event()
    thread = threading.Thread(target=sidecars.run, args=(ended,))
    thread.start()
    try:
        yield sidecars
    finally:
        ended.set()
        thread.join()
