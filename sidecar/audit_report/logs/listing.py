"""What the records of the authorities say about the logs that must exist, arranged by log."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from sidecar.audit_report.governance import Governance
from sidecar.audit_report.logs.remembered import Remembered
from sidecar.audit_report.logs.section import Span
from sidecar.audit_report.period import Period
from sidecar.audit_report.wording import counted, time_text
from sidecar.authority.instances.day_list import ListedInstance
from sidecar.core.issuer import governance as governance_log
from sidecar.core.log.note import NoteKey
from sidecar.core.objects.trust import Role

SOURCE = "the list of instances"
# An authority begins its list within this time after its start, and ends it as long before its
# stop. The peers keep the reports of that time until an authority has read them.
_START_MAX_MS = 10_000
_NEVER = 2**63


@dataclass(frozen=True, slots=True)
class ListedLog:
    """One log in the lists.

    Attributes:
        keys: Its key; there are several only if the lists contradict each other.
        reported: The first and the last report of its instance, in the lists that were read.
        heads: Its last checkpoint in each of these lists.
    """

    instance: str
    service: str
    version: str
    keys: tuple[NoteKey, ...]
    reported: Span
    heads: tuple[Remembered, ...]

    @property
    def current_ms(self) -> int:
        """The last time at which the authority knew the size of the log."""
        return max(head.current_ms or 0 for head in self.heads)


class Listing:
    """The lists of instances of a domain.

    Attributes:
        authorities: The log keys whose governance log is there from its start, as in an origin.
        lease_max_ms: For how long a sidecar can permit requests after the last beat.
        logs: The listed logs by their origin, also those of other times than the period.
        covered: The times in which an authority read the reports, in order.
        faults: Why the lists of the period cannot be relied on, one sentence each.
        witnesses: The witnesses of all trust documents, each with the end of its key.
    """

    def __init__(self, governance: Governance, period: Period) -> None:
        assert governance.trust is not None, "nothing is verified without a trust document"
        self._governance = governance
        lists = governance.instances
        self._runs = list(self._find_runs())
        self.domain = governance.trust.domain
        self.authorities = tuple(
            {
                governance_log.key_name(log.key.name)
                for log in governance.logs
                if log.key and log.records and governance_log.generation(log.key.name) == 1
            }
        )
        limits = [document.body.limits for document in governance.history.chain]
        self.lease_max_ms = max(one.ttl_max_ms + one.skew_max_ms for one in limits)
        self.has_folders = bool(governance.folders)
        self.logs = _by_origin(lists.entries)
        self.covered = tuple(Span(span.since_ms, span.until_ms) for span in lists.covered)
        self.faults = [*lists.faults_during(period), *governance.faults]
        self.faults += [
            f"the list of instances was full at {time_text(one.since_ms)}, and left out "
            f"{counted(one.count, 'instance')}, such as {', '.join(one.names[:3])}"
            for one in lists.surplus_during(period)
        ]
        self.witnesses = {
            key: end_ms
            for document in governance.history.chain
            for key, end_ms in document.witnesses.keys.items()
        }

    def was_stopped(self, first_ms: int, last_ms: int) -> bool:
        """Return whether the governance logs show that their authorities did not run in a gap."""
        if self._governance.faults:
            return False
        for start_ms, stop_ms in self._runs:
            if start_ms >= last_ms or stop_ms <= first_ms:
                continue
            run = Period(start_ms, stop_ms + 1)
            listed = [span for span in self.covered if run.overlaps(span.first_ms, span.last_ms)]
            is_starting = listed and last_ms <= listed[0].first_ms <= start_ms + _START_MAX_MS
            is_stopping = listed and stop_ms - _START_MAX_MS <= listed[-1].last_ms <= first_ms
            if not (is_starting or is_stopping):
                return False
        return True

    def _find_runs(self) -> Iterator[tuple[int, int]]:
        """Yield from when to when each authority process can have run."""
        for log in self._governance.logs:
            start_ms = None
            for record in log.records:
                if record.type in ("start", "stop"):
                    if start_ms is not None:
                        yield start_ms, record.ts
                    start_ms = record.ts if record.type == "start" else None
            if start_ms is not None:
                yield start_ms, _NEVER

    def count_absent_keys(self, first_ms: int, last_ms: int) -> int | None:
        """Return how many log keys of a time have no governance log in the folders.

        Returns:
            None if the folders have no log of a trust document of that time, or lack the document.
        """
        chain = self._governance.history.chain
        if chain[0].version > 1 and first_ms < chain[0].body.issued_at:
            return None
        absent: set[str] = set()
        ends = [*(document.body.issued_at for document in chain[1:]), _NEVER]
        for document, end_ms in zip(chain, ends, strict=True):
            if document.body.issued_at < last_ms and first_ms < end_ms:
                keys = document.keys[Role.LOG]
                others = [key for key in keys if not key.startswith(self.authorities)]
                if len(others) == len(keys):
                    return None
                absent.update(others)
        return len(absent)


def _by_origin(entries: Sequence[ListedInstance]) -> dict[str, ListedLog]:
    logs: dict[str, ListedLog] = {}
    for entry in sorted(entries, key=lambda entry: entry.last_report_ms):
        for log in entry.logs:
            head = Remembered(
                SOURCE,
                "checkpoint",
                log.origin,
                log.size,
                bytes.fromhex(log.root),
                seen_ms=log.seen_ms,
                current_ms=entry.last_report_ms,
            )
            keys, first_ms = [entry.log_key(log)], entry.first_report_ms
            heads = [head]
            if (known := logs.get(log.origin)) is not None:
                keys, first_ms = [*known.keys, *keys], min(first_ms, known.reported.first_ms)
                heads = [*known.heads, head]
                if ((before := heads[-2]).size, before.digest) == (head.size, head.digest):
                    heads[-2:] = [replace(before, current_ms=head.current_ms)]
            logs[log.origin] = ListedLog(
                entry.instance,
                entry.service,
                entry.version,
                tuple(dict.fromkeys(keys)),
                Span(first_ms, entry.last_report_ms),
                tuple(heads),
            )
    return logs
