"""How far one stop has come in one log, and what it has done there."""

from collections import Counter
from dataclasses import dataclass, field

from sidecar.audit_report.stops.catalog import KnownStop
from sidecar.audit_report.stops.coverage import Coverage
from sidecar.audit_report.stops.stop import Counts, Effect, Moment
from sidecar.core.log.record import DecisionRecord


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
        """Return whether a time lies between the signing of the stop and that of its clear."""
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
            log, self.obeyed, delay_ms, self.cleared, self.resumed, Counts(**self.counts),
            " ".join(filter(None, notes)),
        )  # fmt: skip

    def _source_note(self, *, is_worker: bool) -> str:
        if self.has_record:
            return "" if self.obeyed else "The sidecar got the halt only together with its clear."
        cause = "Workers record no orders" if is_worker else "The log has no record of this order"
        if self.is_late:
            return f"{cause}, so the time is that of the first stopped request."
        if not is_worker:
            return f"{cause}."
        return "" if self.obeyed else f"{cause}; see the log of the follower."
