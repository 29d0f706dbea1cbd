"""Counts the requests of a period for section 3.

The memory does not grow with the number of requests. Clients choose the names of models, so the
number of rows for them is limited, and names in denied requests can use only a part of the rows.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from msgspec import UNSET

from sidecar.audit.format import counted_denials
from sidecar.audit_report.decisions import running_models
from sidecar.audit_report.decisions.running_models import NEVER_MS, Models, RunningModels
from sidecar.audit_report.decisions.section import (
    Counts,
    EpochCounts,
    ModelCounts,
    ModelFiles,
    ReasonCount,
    Section,
)
from sidecar.audit_report.decisions.timeline import DENIED, OBSERVED, PERMITTED, TimelineCounter
from sidecar.audit_report.decisions.unnoticed_changes import Unnoticed, UnnoticedChanges
from sidecar.audit_report.governed.approvals import ApprovedModels
from sidecar.audit_report.period import Period
from sidecar.audit_report.record_ref import RecordRef
from sidecar.audit_report.wording import counted
from sidecar.core.log.record import (
    MODEL_ANNOTATION,
    RPC_METHOD_ANNOTATION,
    RUNS_ANNOTATION,
    SERVED_MODEL_ANNOTATION,
    TEST_ANNOTATION,
    TOOL_ANNOTATION,
    DecisionRecord,
    EpochRef,
    OutcomeRecord,
    Record,
    StateChangeRecord,
)
from sidecar.core.reason import BY_CODE
from sidecar.policy.diff.findings import Looser
from sidecar.policy.diff.model_review import review_model_files

MODEL_ROWS_MAX = 2000
DENIED_MODEL_ROWS_MAX = 200  # of these, rows that a denied request may begin

NOT_RECORDED = (
    "Requests to exempt health targets are forwarded without a decision, also during a halt, and "
    "are in no record.",
    "Requests that reached the service without passing a gate are in no record.",
    "The content of requests and responses is never recorded.",
)


class _Names(NamedTuple):
    model: str | None = None
    served: str | None = None
    tool: str | None = None


_NO_NAMES = _Names()
_NAME_KEYS = (MODEL_ANNOTATION, SERVED_MODEL_ANNOTATION, TOOL_ANNOTATION)
_NEEDS_NO_MODEL = frozenset((RUNS_ANNOTATION, RPC_METHOD_ANNOTATION))


class _Group(NamedTuple):
    epoch: EpochRef | None
    policy: str | None
    names: _Names
    running: Models
    is_rest: bool = False


@dataclass(slots=True)
class ReasonTally:
    """How often a reason code occurred, and where and when it occurred first."""

    first_ms: int
    first: RecordRef
    count: int = 0


@dataclass(slots=True)
class Permits:
    """How many requests one service permitted, and when it permitted the first."""

    first_ms: int
    count: int = 0


@dataclass(slots=True, eq=False)
class Tally:
    """The requests with the same epoch, policy and model. See `Counts` for the fields."""

    first: RecordRef
    first_ms: int
    last_ms: int
    requests: int = 0
    permitted: int = 0
    only_counted: int = 0
    sent: int = 0
    delegated: int = 0
    test_requests: int = 0
    without_subject: int = 0
    not_verified: int = 0
    outcomes: dict[str, int] = field(
        default_factory=lambda: {"permit": 0, "abort": 0, "error": 0, "late": 0}
    )
    denied: dict[str, ReasonTally] = field(default_factory=dict)
    observed: dict[str, ReasonTally] = field(default_factory=dict)
    by_service: dict[str, Permits] = field(default_factory=dict)
    unapproved: int = 0


def add_up(tallies: Sequence[Tally]) -> Counts:
    """Return the counts of all these requests."""
    requests = sum(tally.requests for tally in tallies)
    permitted = sum(tally.permitted for tally in tallies)
    completed, cut, failed, late = (
        sum(tally.outcomes[kind] for tally in tallies)
        for kind in ("permit", "abort", "error", "late")
    )
    observed = _by_reason(tally.observed for tally in tallies)
    return Counts(
        requests=requests,
        permitted=permitted,
        denied=requests - permitted,
        observed=sum(reason.count for reason in observed),
        only_counted=sum(tally.only_counted for tally in tallies),
        completed=completed,
        cut=cut,
        failed=failed,
        late=late,
        without_outcome=permitted - completed - cut - failed - late,
        sent=sum(tally.sent for tally in tallies),
        delegated=sum(tally.delegated for tally in tallies),
        test_requests=sum(tally.test_requests for tally in tallies),
        without_subject=sum(tally.without_subject for tally in tallies),
        not_verified=sum(tally.not_verified for tally in tallies),
        denied_by_reason=_by_reason(tally.denied for tally in tallies),
        observed_by_reason=observed,
    )


def _by_reason(groups: Iterable[dict[str, ReasonTally]]) -> tuple[ReasonCount, ...]:
    """Return one count for each reason code, the most frequent first."""
    by_code: dict[str, list[ReasonTally]] = {}
    for group in groups:
        for code, tally in group.items():
            by_code.setdefault(code, []).append(tally)
    counts = []
    for code, tallies in by_code.items():
        reason = BY_CODE.get(code)
        counts.append(
            ReasonCount(
                code=code,
                name="unknown" if reason is None else reason.slug,
                meaning="This version does not know the code" if reason is None else reason.title,
                count=sum(tally.count for tally in tallies),
                first=min(tallies, key=lambda tally: tally.first_ms).first,
            )
        )
    return tuple(sorted(counts, key=lambda reason: (-reason.count, reason.code)))


class Collector:
    """Counts decisions, and each outcome with its decision."""

    def __init__(self, period: Period) -> None:
        self._since_ms = period.since_ms or 0
        self._until_ms = NEVER_MS if period.until_ms is None else period.until_ms
        self._tallies: dict[_Group, Tally] = {}
        self._denied_rows = 0
        self._without_model = 0
        self._timeline = TimelineCounter()
        self._services = running_models.Services()
        self._measured = RunningModels()
        self._unnoticed = UnnoticedChanges()
        self._first_late: RecordRef | None = None
        self.begin_log("", 0)

    def begin_log(self, name: str, signed_size: int) -> None:
        """Begin the next log, of which a checkpoint covers the first `signed_size` records."""
        self._log, self._signed_size = name, signed_size
        self._service = self._services.of_log(name)
        self._open: dict[str, Tally] = {}
        # For each tally that this log adds to: its verified requests before this log.
        self._verified_before: dict[Tally, int] = {}
        self._use_models((), 0)

    def end_log(self, *, is_verified: bool) -> None:
        """End a log. If it did not verify, none of its requests counts as verified."""
        self._end_measurement()
        if not is_verified:
            for tally, verified in self._verified_before.items():
                tally.not_verified = tally.requests - verified

    def add(self, record: Record) -> None:
        """Count the next record of the log."""
        if isinstance(record, DecisionRecord):
            if self._since_ms <= record.ts < self._until_ms:
                self._add_decision(record)
        elif isinstance(record, OutcomeRecord):
            if (tally := self._open.pop(record.decision_id, None)) is not None:
                self._add_outcome(record, tally)
        elif record.type == "runtime":
            models = running_models.models_in(record)
            self._measured.add(self._log, record.ts, models)
            self._end_measurement(record.ts)
            self._use_models(models, NEVER_MS)
        elif record.type == "start":
            self._end_measurement()
            self._services.add(self._log, record)
            self._service = self._services.of_log(self._log)
            self._open.clear()
            self._use_models((), 0)
        elif self._since_ms <= record.ts < self._until_ms:
            self._add_counted_denials(record)

    def _end_measurement(self, at_ms: int | None = None) -> None:
        # For a worker, the main log has already shown when the next measurement came.
        if at_ms is None and 0 < self._running_until_ms < NEVER_MS:
            at_ms = self._running_until_ms
        self._unnoticed.end_measurement(self._log, self._service, self._running, at_ms)

    def _use_models(self, models: Models, until_ms: int) -> None:
        self._running, self._running_until_ms = models, until_ms
        self._recent: dict[tuple[EpochRef | None, str | None, _Names], Tally] = {}

    def _add_decision(self, record: DecisionRecord) -> None:
        wall_ms, annotations = record.ts, record.annotations
        if wall_ms >= self._running_until_ms:
            self._end_measurement()
            self._use_models(*self._measured.of_worker(self._log, wall_ms))
        names = _NO_NAMES if annotations is UNSET else _Names(*map(annotations.get, _NAME_KEYS))
        lacks_model = names == _NO_NAMES and _NEEDS_NO_MODEL.isdisjoint(annotations or ())
        self._without_model += 1 if lacks_model else 0
        tally = self._recent.get((record.epoch, record.policy_sha, names))
        if tally is None:
            tally = self._tally_of(record, names)
        tally.requests += 1
        if wall_ms > tally.last_ms:
            tally.last_ms = wall_ms
        elif wall_ms < tally.first_ms:
            tally.first_ms, tally.first = wall_ms, RecordRef(self._log, record.seq)
        if record.subject_h is None:
            tally.without_subject += 1
        if record.seq >= self._signed_size:
            tally.not_verified += 1
        if annotations is not UNSET and TEST_ANNOTATION in annotations:
            tally.test_requests += 1
        bucket = self._timeline.bucket(wall_ms)
        if record.decision == "deny":
            bucket[DENIED] += 1
            self._count_reason(tally.denied, record.reason or "none", record)
            return
        bucket[PERMITTED] += 1
        tally.permitted += 1
        permits = tally.by_service.get(self._service) or self._first_permit(tally, wall_ms)
        permits.count += 1
        permits.first_ms = min(permits.first_ms, wall_ms)
        self._open[record.decision_id] = tally
        self._unnoticed.add_permit(record, self._running)
        if record.reason is not None:
            bucket[OBSERVED] += 1
            self._count_reason(tally.observed, record.reason, record)

    def _first_permit(self, tally: Tally, wall_ms: int) -> Permits:
        return tally.by_service.setdefault(self._service, Permits(wall_ms))

    def _add_outcome(self, record: OutcomeRecord, tally: Tally) -> None:
        tally.outcomes[record.outcome] += 1
        if record.sent:
            tally.sent += 1
            if record.is_delegated:
                tally.delegated += 1
        if record.outcome == "late" and self._first_late is None:
            self._first_late = RecordRef(self._log, record.seq)

    def _add_counted_denials(self, record: StateChangeRecord) -> None:
        for code, count in counted_denials.denials_in(record).items():
            tally = self._tally(
                _Group(epoch=None, policy=None, names=_NO_NAMES, running=()), record
            )
            self._without_model += count
            tally.requests += count
            tally.only_counted += count
            tally.not_verified += count if record.seq >= self._signed_size else 0
            tally.first_ms = min(tally.first_ms, record.ts)
            tally.last_ms = max(tally.last_ms, record.ts)
            self._count_reason(tally.denied, code, record, count)
            self._timeline.bucket(record.ts)[DENIED] += count

    def _count_reason(
        self, by_code: dict[str, ReasonTally], code: str, record: Record, count: int = 1
    ) -> None:
        tally = by_code.get(code)
        if tally is None:
            tally = by_code[code] = ReasonTally(record.ts, RecordRef(self._log, record.seq))
        elif record.ts < tally.first_ms:
            tally.first_ms, tally.first = record.ts, RecordRef(self._log, record.seq)
        tally.count += count

    def _tally_of(self, record: DecisionRecord, names: _Names) -> Tally:
        group = _Group(record.epoch, record.policy_sha, names, self._running)
        if names != _NO_NAMES and group not in self._tallies:
            is_denied = record.decision == "deny"
            if len(self._tallies) >= MODEL_ROWS_MAX or (
                is_denied and self._denied_rows >= DENIED_MODEL_ROWS_MAX
            ):
                return self._tally(group._replace(names=_NO_NAMES, is_rest=True), record)
            if is_denied:
                self._denied_rows += 1
        tally = self._recent[group[:3]] = self._tally(group, record)
        return tally

    def _tally(self, group: _Group, record: Record) -> Tally:
        tally = self._tallies.get(group)
        if tally is None:
            first = RecordRef(self._log, record.seq)
            tally = self._tallies[group] = Tally(first, record.ts, record.ts)
        self._verified_before.setdefault(tally, tally.requests - tally.not_verified)
        return tally

    def section(
        self, notes: tuple[str, ...] = (), approved: ApprovedModels | None = None
    ) -> Section:
        """Return the counts.

        Args:
            notes: Further sentences about what they do not contain.
            approved: What the epochs approved; None if no measurements of files were given.
        """
        files = ModelFiles(is_included=False) if approved is None else self._judge_files(approved)
        total = add_up(list(self._tallies.values()))
        by_epoch: dict[EpochRef | None, list[Tally]] = {}
        for group, tally in self._tallies.items():
            by_epoch.setdefault(group.epoch, []).append(tally)
        epochs = sorted(
            (_epoch_counts(epoch, tallies) for epoch, tallies in by_epoch.items()),
            key=lambda counts: (counts.epoch or 0, counts.first_ms),
        )
        models = sorted(
            (_model_counts(group, tally) for group, tally in self._tallies.items()),
            key=lambda row: (
                row.epoch or 0,
                row.is_rest,
                row.requested_model or "",
                row.requested_tool or "",
            ),
        )
        return Section(
            total=total,
            epochs=tuple(epochs),
            models=tuple(models),
            timeline=self._timeline.timeline(),
            first_late=self._first_late,
            model_files=files,
            not_recorded=(*notes, *self._unknown(total), *NOT_RECORDED),
        )

    def _judge_files(self, approved: ApprovedModels) -> ModelFiles:
        """Count the requests with files that no epoch had approved, also in each tally."""
        first = self._measured.first_digests(self._services)
        files: dict[str, set[str]] = {}
        doubts, times, cannot_tell = set[str](), [], 0
        for group, tally in self._tallies.items():
            tally.unapproved, running = 0, dict(group.running)
            for service, permits in tally.by_service.items():
                replaced = [n for n, sha in group.running if first.get((service, n), sha) != sha]
                approvals = approved.up_to(group.epoch.seq if group.epoch else 0, service)
                review = review_model_files(running, approvals, replaced)
                for name in review.unapproved:
                    files.setdefault(name, set()).add(running[name])
                if review.unapproved:
                    tally.unapproved += permits.count
                    times.append(permits.first_ms)
                elif review.doubts:
                    cannot_tell += permits.count
                    doubts.update(review.doubts)
        return ModelFiles(
            unapproved=sum(tally.unapproved for tally in self._tallies.values()),
            files={name: tuple(sorted(files[name])) for name in sorted(files)},
            first_ms=min(times, default=None),
            cannot_tell=cannot_tell,
            before_noticed=sum(
                one.permits
                for one in self._unnoticed.found(self._measured)
                if _may_be_unapproved(one, approved)
            ),
            doubts=tuple(sorted(doubts)),
        )

    def _unknown(self, total: Counts) -> list[str]:
        """Return sentences about what the records of these requests do not say."""
        sentences = {
            "No requested model is recorded for {}. A sidecar records it only if its policy reads "
            "the model, and versions before 0.3.0 never do.": self._without_model,
            "No subject is recorded for {}, so a search for a person cannot find them. The policy "
            "sets no audit.subject, or the header was missing or repeated.": total.without_subject,
            "Only the reason and the rule are recorded for the denial of {}, because denials had "
            "used their share of a log, or a log had no space. They are listed without an epoch, "
            "at the time when their number was recorded.": total.only_counted,
            "No outcome is recorded for {} with a permit. They were still running, or their "
            "process ended first; the service may have received them.": total.without_outcome,
        }
        return [
            text.format(counted(count, "request")) for text, count in sentences.items() if count
        ]


def _may_be_unapproved(unnoticed: Unnoticed, approved: ApprovedModels) -> bool:
    files, approvals = dict(unnoticed.models), approved.up_to(unnoticed.epoch, unnoticed.service)
    return not files or review_model_files(files, approvals, files).looser is not Looser.NO


def _epoch_counts(epoch: EpochRef | None, tallies: list[Tally]) -> EpochCounts:
    return EpochCounts(
        epoch=None if epoch is None else epoch.seq,
        sha256=None if epoch is None else epoch.sha,
        first_ms=min(tally.first_ms for tally in tallies),
        last_ms=max(tally.last_ms for tally in tallies),
        counts=add_up(tallies),
    )


def _model_counts(group: _Group, tally: Tally) -> ModelCounts:
    return ModelCounts(
        requested_model=group.names.model,
        served_model=group.names.served,
        requested_tool=group.names.tool,
        epoch=None if group.epoch is None else group.epoch.seq,
        policy_sha256=group.policy,
        running_models=dict(group.running),
        permitted=tally.permitted,
        observed=sum(reason.count for reason in tally.observed.values()),
        denied=tally.requests - tally.permitted,
        sent=tally.sent,
        first=tally.first,
        not_verified=tally.not_verified,
        is_rest=group.is_rest,
        unapproved=tally.unapproved,
    )
