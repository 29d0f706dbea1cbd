"""Follow the stops through the records of one log.

Rules:

* A sidecar records all orders again after each start, sorted by digest. Only the first record of an
  order counts, and a clear may come before its halt.
* The log of a worker has no records of orders, and pruning may have removed those of other logs.
  Then the times of the signed orders, the transitions and the denials show the effect.
* A denial names a reason code, but no order. If several stops explain it, each counts it, and also
  counts it as shared.
* A sidecar cuts running requests directly before it records the halt. So a cut is counted a second
  later, for the stop that arrived nearest to it.
"""

import re
from collections import Counter, deque
from dataclasses import dataclass, field

from sidecar.audit.format.counted_denials import denials_in
from sidecar.audit.read.in_flight import CUT_BEFORE_MS
from sidecar.audit_report.period import Period
from sidecar.audit_report.stops.catalog import (
    STOP_CODES,
    Catalog,
    KnownStop,
    RecordedOrder,
    parse_recorded_order,
)
from sidecar.audit_report.stops.coverage import Coverage
from sidecar.audit_report.stops.stop import Counts, Effect, Moment
from sidecar.core.decision.snapshot import State
from sidecar.core.log.record import DecisionRecord, OutcomeRecord, Record, StateChangeRecord

RECENT_PERMITS = 10_000  # kept for a halt that becomes known only through this log
CLEAR_DELAY_MAX_MS = 60_000  # how long after a clear a log without orders may still obey the halt

_UNSURE_KINDS = ("model", "tool")
_ORIGIN = re.compile(r"(?:.*/)?(.*?)(-worker-[0-9]+|-follower)?", re.DOTALL)


@dataclass(eq=False, slots=True)
class Progress:
    """The effect of a stop in the records of one log that were read so far.

    Attributes:
        started_at: When the process had started that first met the stop.
        codes: The reason codes of the stop, which are looked up for each denial.
        coverage: Tells which requests are in the scope of a partial halt.
        obeyed: The first record that shows that the process had the stop.
        has_record: Whether the log has the record of the halt or of the conflict. Only then does
            the order of the records prove that a permit was given in spite of the stop.
        is_late: Whether `obeyed` is only the first stopped request, which may have come much later.
        is_incomplete: Whether permits between the signing and the effect may be missing.
        counts: The fields of `Counts`.
    """

    stop: KnownStop
    started_at: int
    codes: frozenset[str]
    coverage: Coverage
    obeyed: Moment | None = None
    cleared: Moment | None = None
    resumed: Moment | None = None
    has_record: bool = False
    is_late: bool = False
    is_incomplete: bool = False
    counts: Counter[str] = field(default_factory=Counter)

    @property
    def is_held(self) -> bool:
        """Whether the log has the record of the stop, and none of its clear."""
        return self.has_record and self.cleared is None

    def is_ordered_at(self, at: int) -> bool:
        """Return whether a time lies between the signing of the stop and its end."""
        ended_at = self.stop.ended_at
        return self.stop.began_at <= at and (ended_at is None or at < ended_at)

    def covers(self, decision: DecisionRecord) -> bool | None:
        """Return whether a request is in the scope of the stop, or None if that is not known."""
        scope = self.stop.scope
        return scope is None or not self.stop.is_partial or self.coverage.covers(scope, decision)

    def add_permit(self, permit: DecisionRecord) -> None:
        """Count a permit if it is in the scope of the stop and was given after the signing."""
        if self.is_held:
            if self.covers(permit):
                self.counts["passed_during"] += 1
        elif self.obeyed is None and self.stop.halt is not None and self.is_ordered_at(permit.ts):
            covered = self.covers(permit)
            if covered is not False:
                self.counts["passed_before" if covered else "maybe_passed_before"] += 1

    def effect(self, log: str, *, is_worker: bool) -> Effect | None:
        """Return the result, or None if the process only learnt of the stop after its end."""
        stop = self.stop
        was_running = self.started_at <= stop.began_at
        ended_at = stop.began_at if stop.kind == "drill" else stop.ended_at
        if not (was_running or self.counts or ended_at is None or self.started_at < ended_at):
            return None
        delay_ms = None
        if was_running and self.obeyed is not None and stop.halt is not None and not self.is_late:
            delay_ms = self.obeyed.at - stop.began_at
        notes = [
            self._source_note(is_worker=is_worker),
            "" if was_running or stop.halt is None else "The log or its process begins later.",
            "The clocks of the signer and of the pod differ." if (delay_ms or 0) < 0 else "",
            "More requests may have passed before the effect." if self.is_incomplete else "",
        ]
        return Effect(
            log,
            self.obeyed,
            delay_ms,
            self.cleared,
            self.resumed,
            Counts(**self.counts),
            " ".join(filter(None, notes)),
        )

    def _source_note(self, *, is_worker: bool) -> str:
        if self.has_record:
            return "" if self.obeyed else "The sidecar got the halt only together with its clear."
        cause = "Workers record no orders" if is_worker else "The log has no record of this order"
        if self.is_late:
            return f"{cause}, so the time is that of the first stopped request."
        if not is_worker:
            return f"{cause}."
        return "" if self.obeyed else f"{cause}; see the log of the main process."


class LogReader:
    """Reads the records of one log, oldest first.

    Attributes:
        in_period: Number of requests of the period that were `refused` and `cut`.
        unexplained: Number of those for which no stop is known.
    """

    def __init__(self, name: str, catalog: Catalog, period: Period, coverage: Coverage) -> None:
        parts = _ORIGIN.fullmatch(name)
        assert parts is not None, "the pattern matches every text"
        self.in_period = Counter[str]()
        self.unexplained = 0
        self._name, self._catalog, self._period = name, catalog, period
        self._coverage = coverage
        self._instance, self._is_worker = parts[1], "worker" in (parts[2] or "")
        self._upcoming = sorted(catalog.stops.values(), key=lambda stop: -stop.began_at)
        self._all: dict[KnownStop, Progress] = {}
        self._open: list[Progress] = []  # those that can still affect a request
        self._clears: dict[str, Moment] = {}
        self._permits: deque[DecisionRecord] = deque(maxlen=RECENT_PERMITS)
        self._cuts: dict[tuple[str, int], list[int]] = {}  # (code, time) -> [record, count]
        self._started_at = -1
        self._next_ms = 0  # time of the next call of `_advance`
        self._is_running = True  # a pruned log begins without a transition

    def add(self, record: Record) -> None:
        """Read the next record."""
        if type(record) is StateChangeRecord and record.type == "start":
            self._started_at, self._is_running = record.ts, False
        if record.ts >= self._next_ms:
            self._advance(record.ts)
        if type(record) is DecisionRecord:
            if record.decision == "permit":
                self._permits.append(record)
                for progress in self._open:
                    progress.add_permit(record)
            elif record.reason in STOP_CODES:
                self._add_denials(record.reason, Moment(record.ts, record.seq), 1, record)
        elif type(record) is OutcomeRecord:
            if record.reason in STOP_CODES:
                self._cuts.setdefault((record.reason, record.ts), [record.seq, 0])[1] += 1
        elif type(record) is StateChangeRecord:
            self._add_state_change(record)

    def finish(self) -> dict[KnownStop, Effect]:
        """Return the effect of each stop that concerns this log."""
        self._count_cuts(before_ms=None)
        effects = (
            (stop, progress.effect(self._name, is_worker=self._is_worker))
            for stop, progress in self._all.items()
        )
        return {stop: effect for stop, effect in effects if effect is not None}

    def _advance(self, now_ms: int) -> None:
        """Begin to follow the stops that were signed by now, and drop those that are over."""
        if self._started_at < 0:
            self._started_at = now_ms
        while self._upcoming and self._upcoming[-1].began_at <= now_ms:
            stop = self._upcoming.pop()
            if not (self._is_worker and stop.kind == "drill"):
                self._follow(stop)
        self._count_cuts(now_ms - CUT_BEFORE_MS)
        self._open = [progress for progress in self._open if not _is_over(progress, now_ms)]
        self._next_ms = now_ms + CUT_BEFORE_MS
        if self._upcoming:
            self._next_ms = min(self._next_ms, self._upcoming[-1].began_at)

    def _follow(self, stop: KnownStop) -> Progress | None:
        """Return the progress of a stop, or None if the stop does not concern this sidecar."""
        if stop not in self._all and stop.concerns(self._instance):
            progress = Progress(stop, self._started_at, stop.codes, self._coverage)
            self._all[stop] = progress
            if progress.codes:
                self._open.append(progress)
                self._count_recent_permits(progress)
        return self._all.get(stop)

    def _count_recent_permits(self, progress: Progress) -> None:
        permits, began_at = self._permits, progress.stop.began_at
        if permits and permits[-1].ts >= began_at:
            progress.is_incomplete = len(permits) == RECENT_PERMITS and permits[0].ts >= began_at
            for permit in permits:
                progress.add_permit(permit)

    def _add_state_change(self, record: StateChangeRecord) -> None:
        moment, detail = Moment(record.ts, record.seq), record.detail
        if record.type == "halt" and (order := parse_recorded_order(detail)) is not None:
            self._add_order(order, moment)
        elif record.type == "conflict" and isinstance(evidence := detail.get("evidence"), str):
            self._add_stop(self._catalog.add_conflict(evidence, self._instance, record.ts), moment)
        elif record.type == "transition":
            self._add_transition(detail.get("to"), str(detail.get("reason")), moment)
        elif record.type == "gap":
            first_ms = detail.get("first_ms")
            moment = Moment(first_ms, record.seq) if isinstance(first_ms, int) else moment
            for code, count in denials_in(record).items():
                if code in STOP_CODES:
                    self._add_denials(code, moment, count, record)

    def _add_order(self, order: RecordedOrder, moment: Moment) -> None:
        self._catalog.add_recorded(order)
        if order.clears is None:
            self._add_stop(self._catalog.stops[order.id], moment)
            return
        if order.clears in self._clears:
            return
        self._clears[order.clears] = moment
        stop = self._catalog.stops.get(order.clears)
        progress = None if stop is None else self._all.get(stop)
        if progress is not None and progress.stop.kind != "drill":
            progress.cleared = moment
            if progress.obeyed is not None and progress.obeyed.at == moment.at:
                progress.obeyed = None  # both orders were in one snapshot
            self._resume(moment)

    def _add_stop(self, stop: KnownStop, moment: Moment) -> None:
        progress = self._follow(stop)
        if progress is None or progress.has_record:
            return
        progress.has_record = True
        if stop.clears and stop.kind != "drill" and stop.id in self._clears:
            progress.cleared = self._clears[stop.id]
            self._resume(moment)
        else:
            progress.obeyed = progress.obeyed or moment
            if progress.codes and progress not in self._open:  # its clear has not arrived here
                self._open.append(progress)

    def _add_transition(self, state: object, code: str, moment: Moment) -> None:
        self._is_running = state == State.RUNNING.value
        self._resume(moment)
        # A beat can announce a halt before the order arrives, and a worker records only this.
        for progress in self._open:
            is_cause = code in progress.codes and not progress.stop.is_partial
            if is_cause and progress.cleared is None and progress.is_ordered_at(moment.at):
                progress.obeyed = progress.obeyed or moment

    def _resume(self, moment: Moment) -> None:
        """Mark the stops whose requests can pass again."""
        if not self._is_running:
            return
        held = {progress.stop.scope for progress in self._open if progress.is_held}
        for progress in self._open:
            stop = progress.stop
            if progress.obeyed is None or progress.resumed is not None:
                continue
            has_ended = progress.cleared is not None and stop.scope not in held
            if has_ended or (self._is_worker and not stop.is_partial):
                progress.resumed = moment

    def _add_denials(self, code: str, moment: Moment, count: int, record: Record) -> None:
        denial, until_ms = record if type(record) is DecisionRecord else None, record.ts
        with_code = [progress for progress in self._open if code in progress.codes]
        possible = [one for one in with_code if denial is None or one.covers(denial) is not False]
        if not possible:
            # The record can name another model or tool although the gate was not sure of it.
            possible = [
                one for one in with_code if one.stop.scope and one.stop.scope.kind in _UNSURE_KINDS
            ]
        if denial is None and not possible:
            # A worker can write its count long after a partial halt has ended.
            possible = [
                progress
                for progress in self._all.values()
                if code in progress.codes
                and progress.stop.began_at <= until_ms
                and (progress.stop.ended_at or until_ms) + CLEAR_DELAY_MAX_MS >= moment.at
            ]
        if len(possible) > 1:
            uncleared = [one for one in possible if one.cleared is None and one.resumed is None]
            possible = (
                [one for one in uncleared if one.is_held]
                or [one for one in uncleared if one.is_ordered_at(moment.at)]
                or _nearest(possible, moment.at)
            )
            # A closed gate denies a request before its route, model, tool or tenant is looked at.
            possible = [one for one in possible if not one.stop.is_partial] or possible
        self._count(possible, "refused", moment, count)

    def _count_cuts(self, before_ms: int | None) -> None:
        for code, at in [key for key in self._cuts if before_ms is None or key[1] < before_ms]:
            index, count = self._cuts.pop((code, at))
            possible = [progress for progress in self._open if code in progress.codes]
            self._count(_nearest(possible, at), "cut", Moment(at, index), count)

    def _count(self, causes: list[Progress], what: str, moment: Moment, count: int) -> None:
        for progress in causes:
            progress.counts[what] += count
            if len(causes) > 1:
                progress.counts["shared"] += count
            elif not progress.has_record and (
                progress.obeyed is None
                or (progress.is_late and moment.record < progress.obeyed.record)
            ):
                progress.obeyed, progress.is_late = moment, True
        if moment.at in self._period:
            self.in_period[what] += count
            self.unexplained += 0 if causes else count


def _nearest(possible: list[Progress], at: int) -> list[Progress]:
    """Return the stops that arrived nearest to a time; several if they arrived together."""
    distances = [
        abs((one.stop.began_at if one.obeyed is None else one.obeyed.at) - at) for one in possible
    ]
    least = min(distances, default=0)
    return [one for one, distance in zip(possible, distances, strict=True) if distance == least]


def _is_over(progress: Progress, now_ms: int) -> bool:
    if progress.resumed is not None:
        return now_ms - progress.resumed.at > 2 * CUT_BEFORE_MS  # its cuts are counted by then
    waits_for_gate = progress.cleared is not None or not progress.stop.is_partial
    if progress.is_held or (progress.obeyed is not None and waits_for_gate):
        return False
    ended_at = progress.stop.ended_at
    return ended_at is not None and now_ms - ended_at > CLEAR_DELAY_MAX_MS
