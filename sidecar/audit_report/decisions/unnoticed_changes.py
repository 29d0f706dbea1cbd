"""Counts the permits between a sidecar's last look at unchanged model files and the next one.

A record says when a sidecar noticed a change, not when the files were changed.
"""

from collections import Counter, deque
from collections.abc import Iterator
from typing import NamedTuple

from sidecar.audit_report.decisions.running_models import Models, RunningModels, main_log
from sidecar.core.log.record import DecisionRecord
from sidecar.gate.integrity.measurement import POLL_S

WINDOW_MS = int(2 * POLL_S * 1000)  # twice the usual pause between two looks, as one may be late


class Unnoticed(NamedTuple):
    """Permits of one service under one epoch, and the files that the sidecar measured next."""

    service: str
    epoch: int
    models: Models
    permits: int


class UnnoticedChanges:
    """Takes the permits of one log after the other."""

    def __init__(self) -> None:
        self._recent: deque[tuple[int, int]] = deque()  # time and epoch of each permit
        # By main log, service, time of the next measurement, the files before it, and epoch.
        self._permits = Counter[tuple[str, str, int, Models, int]]()

    def add_permit(self, permit: DecisionRecord, models: Models) -> None:
        """Take the next permit, with the files that its sidecar had measured."""
        if models:
            self._recent.append((permit.ts, permit.epoch.seq if permit.epoch else 0))
            while self._recent[0][0] < permit.ts - WINDOW_MS:
                self._recent.popleft()

    def end_measurement(self, log: str, service: str, models: Models, at_ms: int | None) -> None:
        """Note that `models` were measured until a time; None if no measurement follows them."""
        for wall_ms, epoch in self._recent:
            if at_ms is not None and at_ms - WINDOW_MS <= wall_ms:
                self._permits[main_log(log), service, at_ms, models, epoch] += 1
        self._recent.clear()

    def found(self, measured: RunningModels) -> Iterator[Unnoticed]:
        """Yield the permits after which the files turned out to be other ones."""
        for (log, service, at_ms, models, epoch), permits in self._permits.items():
            # Files have no digest while they are read. They may prove to be the same.
            later = {name: measured.next_digest(log, name, at_ms) for name, _ in models}
            if later != dict(models):
                known = tuple((name, digest) for name, digest in later.items() if digest)
                yield Unnoticed(service, epoch, known, permits)
