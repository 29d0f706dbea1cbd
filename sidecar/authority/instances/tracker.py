"""Collect the list of instances of one day. This module does no I/O.

Rules:

* An entry contains only what its instance has signed, and the times at which that was read. An
  instance can name only logs whose origin begins with its own name.
* Of each log, the longest checkpoint is kept, so a log that was cut does not change the list.
* Whoever can write to a peer can invent instances, so the list has limits. Each service has its
  share of them. Entries always stay, and further instances are counted and named as the surplus.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass, field

from sidecar.authority.instances import day_list
from sidecar.authority.instances.day_list import (
    DayList,
    ListedInstance,
    ListedLog,
    Previous,
    Span,
    Surplus,
)
from sidecar.authority.instances.service_shares import ServiceShares
from sidecar.core.issuer import fleet
from sidecar.core.log import checkpoint, merkle
from sidecar.core.objects.report import ReportBody
from sidecar.runtime.config.keys import WORKERS_MAX

INSTANCES_MAX = 3 * fleet.INSTANCES_MAX // 2  # of one service in a day; twice as many in all
LOGS_MAX = 2 * INSTANCES_MAX
SPANS_MAX = 1024
NAMED_MAX = 256  # of the surplus
COUNTED_MAX = 65_536
VERSION_LETTERS = 64
WORKERS_GUESSED = 8  # logs that are looked for after the last known one

_SUFFIX = re.compile(r"(-follower|-worker-(0|[1-9][0-9]?))?")


@dataclass(slots=True)
class _Entry:
    service: str
    public: str
    version: str
    first_ms: int
    last_ms: int
    logs: dict[str, ListedLog] = field(default_factory=dict)
    first_service: str = field(init=False)  # whose share holds this entry

    def __post_init__(self) -> None:
        self.first_service = self.service


class DayTracker:
    """The list of one day while it grows.

    Args:
        domain: Name of the domain.
        day: The day, such as 2026-12-01.

    Attributes:
        surplus: What the list has left out, or None.
    """

    def __init__(self, domain: str, day: str) -> None:
        self.domain, self.day = domain, day
        self.surplus: Surplus | None = None
        self._entries: dict[str, _Entry] = {}
        self._places, self._log_places = ServiceShares(INSTANCES_MAX), ServiceShares(LOGS_MAX)
        self._spans: dict[int, int] = {}  # start -> end
        self._left_out: set[str] = set()

    def add_report(self, body: ReportBody, first_ms: int, seen_ms: int) -> bool:
        """Add a verified report, and return whether its instance is in the list.

        Args:
            body: The report.
            first_ms: The time of the first report, if the instance is new.
            seen_ms: When the authority read this report.
        """
        name = body.instance
        entry = self._entries.get(name)
        if entry is None and self._places.take(body.service):
            entry = self._entries[name] = _Entry(body.service, body.public, "", first_ms, seen_ms)
        if entry is None or entry.public != body.public:
            self.leave_out([name], seen_ms)
            return False
        entry.service, entry.version = body.service, body.build[:VERSION_LETTERS]
        entry.first_ms, entry.last_ms = min(entry.first_ms, seen_ms), max(entry.last_ms, seen_ms)
        if (head := body.audit) is not None:
            self.add_log(
                name, ListedLog(origin=head.origin, size=head.size, root=head.root, seen_ms=seen_ms)
            )
        workers = min(body.counters.get("workers", 0), WORKERS_MAX)
        for origin in self._worker_origins(name, workers):
            if origin not in entry.logs:
                root = merkle.EMPTY_ROOT.hex()
                self.add_log(name, ListedLog(origin=origin, size=0, root=root, seen_ms=seen_ms))
        return True

    def add_log(self, name: str, log: ListedLog) -> bool:
        """Add a checkpoint that an instance has signed; return whether the log is new."""
        entry, own = self._entries.get(name), checkpoint.origin(self.domain, name)
        if entry is None:
            return False
        if (known := entry.logs.get(log.origin)) is not None:
            if log.size > known.size:
                entry.logs[log.origin] = log
            return False
        if not log.origin.startswith(own) or not _SUFFIX.fullmatch(log.origin, len(own)):
            return False
        if not self._log_places.take(entry.first_service):
            self.leave_out([name], log.seen_ms)
            return False
        entry.logs[log.origin] = log
        return True

    def origins_to_read(self, name: str) -> list[str]:
        """Return the logs that an instance has or may have, to look for their checkpoints.

        Reports name only one log, and those of the first release do not count the workers.
        """
        own = checkpoint.origin(self.domain, name)
        logs = self._entries[name].logs if name in self._entries else {}
        if logs.keys() == {own}:
            return [own]
        workers = self._worker_origins(name, min(len(logs) + WORKERS_GUESSED, WORKERS_MAX))
        return list(dict.fromkeys((own, f"{own}-follower", *logs, *workers)))

    def leave_out(self, names: Iterable[str], seen_ms: int) -> None:
        """Count instances that the list cannot take."""
        for name in names:
            self._add_surplus(Surplus(count=1, names=(name,), since_ms=seen_ms, until_ms=seen_ms))

    def cover(self, since_ms: int, until_ms: int) -> None:
        """Say that the list has all instances of this time."""
        self._spans[since_ms] = max(until_ms, self._spans.get(since_ms, 0))
        if len(self._spans) > SPANS_MAX:
            del self._spans[min(self._spans, key=lambda start: self._spans[start] - start)]

    def merge(self, stored: DayList) -> None:
        """Add the list that an earlier process has written on this day."""
        for one in stored.instances:
            new = _Entry(one.service, one.public, one.version, one.first_report_ms, 0)
            entry = self._entries.setdefault(one.instance, new)
            entry.first_ms = min(entry.first_ms, one.first_report_ms)
            entry.last_ms = max(entry.last_ms, one.last_report_ms)
            self._places.add(entry.first_service, entry is new)
            for log in one.logs:  # no limit removes a stored log
                self._log_places.add(entry.first_service, log.origin not in entry.logs)
                entry.logs.setdefault(log.origin, log)
                self.add_log(one.instance, log)
        self._remove_newest_beyond_limit({one.instance for one in stored.instances})
        for span in stored.covered:
            self.cover(span.since_ms, span.until_ms)
        if stored.surplus is not None:
            self._add_surplus(stored.surplus)

    def body(self, previous: Previous | None) -> DayList:
        """Return the list as it is signed."""
        instances = tuple(
            ListedInstance(
                instance=name,
                service=one.service,
                public=one.public,
                version=one.version,
                first_report_ms=one.first_ms,
                last_report_ms=one.last_ms,
                logs=tuple(one.logs.values()),
            )
            for name, one in self._entries.items()
        )
        covered = tuple(Span(since_ms=a, until_ms=b) for a, b in sorted(self._spans.items()))
        return DayList(
            type=day_list.TYPE,
            domain=self.domain,
            day=self.day,
            previous=previous,
            covered=covered,
            instances=instances,
            surplus=self.surplus,
        )

    def _remove_newest_beyond_limit(self, stored: set[str]) -> None:
        for name in [name for name in reversed(self._entries) if name not in stored]:
            service = self._entries[name].first_service
            if not self._places.is_exceeded(service) and not self._log_places.is_exceeded(service):
                continue
            entry = self._entries.pop(name)
            self._places.add(service, -1)
            self._log_places.add(service, -len(entry.logs))
            self.leave_out([name], entry.first_ms)
            self.leave_out([name], entry.last_ms)

    def _add_surplus(self, more: Surplus) -> None:
        before = self.surplus or more
        new = [name for name in more.names if name not in self._left_out]
        self._left_out.update(new[: COUNTED_MAX - len(self._left_out)])
        names = before.names
        if new and len(names) < NAMED_MAX:
            names = tuple(dict.fromkeys((*names, *new)))[:NAMED_MAX]
        self.surplus = Surplus(
            count=max(before.count, more.count, len(self._left_out)),
            names=names,
            since_ms=min(before.since_ms, more.since_ms),
            until_ms=max(before.until_ms, more.until_ms),
        )

    def _worker_origins(self, name: str, count: int) -> list[str]:
        return [checkpoint.origin(self.domain, f"{name}-worker-{at}") for at in range(count)]
