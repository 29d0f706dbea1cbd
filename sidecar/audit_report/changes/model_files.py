"""Finds the replacements of model files in the measurements of all logs.

Files have no digest while they are read, as they are after each start. That is no change: only two
digests that differ are one.
"""

from collections.abc import Iterator
from typing import NamedTuple

import msgspec

from sidecar.audit_report.changes.section import Change, ChangedValue
from sidecar.audit_report.decisions import running_models
from sidecar.audit_report.decisions.running_models import Services
from sidecar.audit_report.governed.approvals import ApprovedModels
from sidecar.audit_report.period import Period
from sidecar.audit_report.record_ref import RecordRef
from sidecar.core.log.record import StateChangeRecord
from sidecar.policy.diff.findings import Looser
from sidecar.policy.diff.model_review import Approvals, review_model_files


class _Seen(NamedTuple):
    """A digest that is new in its log. `old` is None for the first one."""

    at_ms: int
    record: RecordRef
    name: str
    old: str | None
    new: str


class Replacements:
    """Collects measurements, and gives one change for each replacement."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._last: dict[tuple[str, str], str] = {}  # by log and name
        self._seen: list[_Seen] = []

    def add(self, log: str, record: StateChangeRecord) -> None:
        """Take the next `runtime` record of a log."""
        for name, digest in running_models.models_in(record):
            old, self._last[log, name] = self._last.get((log, name)), digest
            if old != digest:
                self._seen.append(_Seen(record.ts, RecordRef(log, record.seq), name, old, digest))

    def changes(self, period: Period, approved: ApprovedModels | None) -> list[Change]:
        """Return the replacements of a period. Sidecars that saw the same one share a change."""
        changes: list[Change] = []
        latest: dict[tuple[str, str | None, str], int] = {}
        for one in self._replacements():
            if one.at_ms not in period:
                continue
            service = self._services.of_log(one.record.log)
            change, key = _change(one, service, approved), (one.name, one.old, one.new)
            index = latest.get(key)
            if index is None or one.record.log in changes[index].logs:
                latest[key] = len(changes)
                changes.append(change)
                continue
            first = changes[index]
            gravest = max(first, change, key=lambda c: (bool(c.loosened), bool(c.doubts)))
            changes[index] = msgspec.structs.replace(
                gravest, at_ms=first.at_ms, record=first.record, logs=(*first.logs, *change.logs)
            )
        return changes

    def _replacements(self) -> Iterator[_Seen]:
        of_service: dict[tuple[str, str], str] = {}
        for one in sorted(self._seen, key=lambda one: one.at_ms):
            key = self._services.of_log(one.record.log), one.name
            # A new pod has a new log, so its files are compared with the last ones of its service.
            old, of_service[key] = one.old or of_service.get(key), one.new
            if old not in (None, one.new):
                yield one._replace(old=old)


def _change(one: _Seen, service: str, approved: ApprovedModels | None) -> Change:
    # Files are often replaced shortly before the epoch that approves them is signed. Section 3
    # counts the requests that were served in between.
    approvals = Approvals(is_complete=False)
    if approved is not None:
        approvals = approved.up_to(None, service)
    own = {name: digests for name, digests in approvals.approved.items() if name == one.name}
    review = review_model_files(
        {one.name: one.new}, Approvals({}, own, approvals.is_complete), replaced=(one.name,)
    )
    loosened = tuple(f"has model files {name} that no epoch approved" for name in review.unapproved)
    by = {
        Looser.YES: " by files that no epoch approved",
        Looser.NO: " by files that an epoch approved",
        Looser.UNKNOWN: "",
    }
    return Change(
        kind="model",
        at_ms=one.at_ms,
        record=one.record,
        logs=(one.record.log,),
        text=f"The model files {one.name} were replaced{by[review.looser]}.",
        values=(ChangedValue(name=f"model {one.name}", old=one.old, new=one.new),),
        looser=review.looser.value,
        doubts=review.doubts,
        loosened=loosened,
    )
