"""Checks that each request in a log ends exactly once, and counts the ends.

* A `deny` ends its request. A `permit` stays open until the one `outcome` with its ID.
* Denials that a `gap` record counts have ended too.
* An outcome without an open permit, or a second outcome, means damage: the recorder writes neither.
* If a permit is open when a process starts, the previous process ended while the request was
  running. Its end is unknown. It is counted, but is no damage.
* If the oldest records were pruned, the permit of an outcome may be among them. Until the next
  process starts, one such outcome per ID is accepted.
"""

from collections import Counter

from sidecar.audit.format import counted_denials
from sidecar.core.log.record import DecisionRecord, OutcomeRecord, Record

KINDS = ("permit", "deny", "abort", "error", "late")


class Outcomes:
    """Counts how requests ended.

    Args:
        pruned: Number of removed records before the first one.

    Attributes:
        ended: Number of requests by outcome.
        interrupted: Permits whose process ended before the request did.
        counted_denials: Denials without a record of their own; `ended` includes them.
    """

    __slots__ = ("_open", "_pruned", "_pruned_permits", "counted_denials", "ended", "interrupted")

    def __init__(self, pruned: int = 0) -> None:
        self.ended = Counter[str](dict.fromkeys(KINDS, 0))
        self.interrupted = self.counted_denials = 0
        self._open: set[str] = set()
        self._pruned = pruned
        self._pruned_permits: set[str] = set()

    @property
    def running(self) -> int:
        """Return the number of permits of the last process without an outcome."""
        return len(self._open)

    def add(self, record: Record) -> str | None:
        """Count the next record; return what is wrong with it, or None."""
        if isinstance(record, DecisionRecord):
            if record.decision == "deny":
                self.ended["deny"] += 1
            else:
                self._open.add(record.decision_id)
        elif isinstance(record, OutcomeRecord):
            if record.decision_id in self._open:
                self._open.remove(record.decision_id)
            elif self._is_pruned_permit(record.decision_id):
                self._pruned_permits.add(record.decision_id)
            else:
                return (
                    f"outcome of {record.decision_id!r}, but there is no open permit with this ID"
                )
            self.ended[record.outcome] += 1
        elif record.type == "start":
            self.interrupted += len(self._open)
            self._open.clear()
            self._pruned = 0
        else:
            count = sum(counted_denials.denials_in(record).values())
            self.ended["deny"] += count
            self.counted_denials += count
        return None

    def _is_pruned_permit(self, decision_id: str) -> bool:
        index = decision_id.rpartition("-")[2]
        is_index = index.isdecimal() and len(index) <= len(str(self._pruned))
        return is_index and int(index) < self._pruned and decision_id not in self._pruned_permits
