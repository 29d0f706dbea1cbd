"""Shares the last quarter of the room of a log store between services, and between their logs.

While the store is short of room, it counts what each service and each log has added since the
shortage began. A request is refused if both figures and twice its size together exceed what is
free. A service thus takes at most half of the room that the others leave, however large it was
before, and the log that has added most is refused first.

A sender can start any number of logs. Those that it starts during a shortage, or in large numbers
before one, are therefore counted as one log. The figures are only in memory.
"""

from collections import Counter, defaultdict
from dataclasses import dataclass, field

STARTS_PER_HOUR = 256  # further new logs of a service are counted as one
HOUR_MS = 3_600_000
_TOGETHER = ""  # no log has this name


class ShareError(Exception):
    """A service or a log has used up its share. Others still find room.

    Attributes:
        reason: `share` for bytes, or `logs` for the number of logs.
    """

    def __init__(self, reason: str, why: str) -> None:
        super().__init__(why)
        self.reason = reason


@dataclass(slots=True)
class Share:
    """What one service has in the store.

    Attributes:
        used_bytes: Space that its logs take.
        logs: Number of its logs, including those that were set aside.
        added_bytes: Space that it has added during this shortage.
        added_by_log: The same for each log.
        starts: Number of logs that it has started in this hour.
        crowd: Its logs that exceeded `STARTS_PER_HOUR`.
        late: Its logs that were started during this shortage.
    """

    used_bytes: int = 0
    logs: int = 0
    added_bytes: int = 0
    added_by_log: Counter[str] = field(default_factory=Counter)
    starts: int = 0
    crowd: set[str] = field(default_factory=set)
    late: set[str] = field(default_factory=set)

    def counted_as(self, log: str) -> str:
        """Return the key of a log in `added_by_log`."""
        return _TOGETHER if log in self.crowd or log in self.late else log


class Shares:
    """The shares of all services. Only one thread at a time may use it.

    Args:
        logs_max: Number of logs that one service may have.

    Attributes:
        of: The share of each service.
    """

    def __init__(self, logs_max: int) -> None:
        self.of = defaultdict[str, Share](Share)
        self._logs_max = logs_max
        self._is_short = False
        self._free_bytes = self._hour = 0

    def set_room(self, free_bytes: int, *, is_short: bool) -> None:
        """Note how much is free, and whether this is less than a quarter."""
        if self._is_short and not is_short:
            for share in self.of.values():
                share.added_bytes, share.added_by_log, share.late = 0, Counter(), set()
        self._free_bytes, self._is_short = free_bytes, is_short

    def set_time(self, now_ms: int) -> None:
        """Let each service start logs again when a new hour has begun."""
        if now_ms // HOUR_MS != self._hour:
            self._hour = now_ms // HOUR_MS
            for share in self.of.values():
                share.starts = 0

    def check(self, service: str, log: str, size_bytes: int, *, is_new: bool = False) -> None:
        """Raise ShareError unless a log may grow, or be started, with this many bytes."""
        share = self.of.get(service) or Share()
        if is_new and share.logs >= self._logs_max:
            why = f"the service {service} has {share.logs} logs, which is all that maxLogs permits"
            raise ShareError("logs", why)
        key = _TOGETHER if is_new else share.counted_as(log)
        by_log = share.added_by_log[key]
        if share.added_bytes + by_log + 2 * size_bytes > self._free_bytes:
            raise ShareError(
                "share",
                f"the last {self._free_bytes} free bytes are kept for others: since the store "
                f"became short of space, the service {service} has added {share.added_bytes} "
                f"bytes, {by_log} of them to {'its new logs' if key == _TOGETHER else 'this log'}",
            )

    def start_log(self, service: str, log: str) -> None:
        """Count a new log."""
        share = self.of[service]
        share.logs += 1
        share.starts += 1
        if share.starts > STARTS_PER_HOUR:
            share.crowd.add(log)
        elif self._is_short:
            share.late.add(log)

    def add(self, service: str, log: str, size_bytes: int) -> None:
        """Count what a log has added."""
        share = self.of[service]
        share.used_bytes += size_bytes
        if self._is_short:
            share.added_bytes += size_bytes
            share.added_by_log[share.counted_as(log)] += size_bytes

    def release(self, service: str, size_bytes: int, deleted_log: str | None) -> None:
        """Give a service back the space of its deleted records, and spread it over its logs."""
        share = self.of[service]
        share.used_bytes -= size_bytes
        if deleted_log is not None:
            share.logs -= 1
            share.crowd.discard(deleted_log)
            share.late.discard(deleted_log)
            share.added_by_log.pop(deleted_log, None)
        if before := share.added_bytes:
            share.added_bytes = max(0, before - size_bytes)
            for key, added in share.added_by_log.items():
                share.added_by_log[key] = added * share.added_bytes // before

    def set_measured(self, logs: Counter[str], used_bytes: Counter[str]) -> None:
        """Replace the counted figures by measured ones, and forget services without logs."""
        for service in {*self.of, *logs}:
            share = self.of[service]
            share.logs, share.used_bytes = logs[service], used_bytes[service]
            if not share.logs:
                del self.of[service]
