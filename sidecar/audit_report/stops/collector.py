"""Collect the stops of a period from orders and audit logs, for `halts` and for the report."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence

import msgspec

from sidecar.audit_report.period import Period
from sidecar.audit_report.stops.catalog import Catalog, KnownStop
from sidecar.audit_report.stops.coverage import Coverage
from sidecar.audit_report.stops.log_reader import LogReader
from sidecar.audit_report.stops.stop import Counts, Effect, Section, State, Stop
from sidecar.core.log.record import Record

EFFECTS_MAX = 200  # logs that are listed for one stop
WITHOUT_FILES = (
    "The policy or the route table of some permits was not found, so only their records were "
    "compared with halts of models and tools. Records do not show all aliases, or that a service "
    "runs no model or tool. The governance log has these files."
)


class StopCollector:
    """Follows the stops of a catalog, and those that the logs add to it, through several logs."""

    def __init__(self, period: Period, catalog: Catalog, coverage: Coverage) -> None:
        self._period, self._catalog, self._coverage = period, catalog, coverage
        self._name = ""
        self._reader: LogReader | None = None
        self._effects: defaultdict[KnownStop, list[Effect]] = defaultdict(list)
        self._in_period = Counter[str]()
        self._unexplained = 0

    def begin_log(self, name: str) -> None:
        """Begin a log with this origin. If it is the current log, its records are read anew."""
        if name != self._name:
            self._end_log()
        self._name = name
        self._reader = LogReader(name, self._catalog, self._period, self._coverage)

    def add(self, record: Record) -> None:
        """Read the next record of the current log, also if it lies outside the period."""
        assert self._reader is not None, "begin_log comes first"
        self._reader.add(record)

    def section(self) -> Section:
        """Return the stops that touch the period."""
        self._end_log()
        known = [stop for stop in self._catalog.all_stops() if self._touches_period(stop)]
        stops = tuple(self._describe(stop) for stop in known)
        limits = [*_limits(stops, self._unexplained)]
        if self._coverage.has_lacked_files:
            limits.append(WITHOUT_FILES)
        return Section(
            stops,
            self._in_period["refused"],
            self._in_period["cut"],
            tuple(fault for stop in known for fault in _faults(stop, self._effects[stop])),
            tuple(limits),
        )

    def _end_log(self) -> None:
        reader, self._reader = self._reader, None
        if reader is None:
            return
        for stop, effect in reader.finish().items():
            self._effects[stop].append(effect)
        self._in_period += reader.in_period
        self._unexplained += reader.unexplained

    def _touches_period(self, stop: KnownStop) -> bool:
        last_ms = stop.began_at if stop.kind == "drill" else stop.ended_at
        if stop.clears and all(clear.is_void for clear in stop.clears.values()):
            last_ms = None
        if last_ms is not None:
            # A sidecar obeys a halt until the clear has reached it.
            ends = (effect.cleared for effect in self._effects[stop] if effect.obeyed)
            last_ms = max([last_ms, *(moment.at for moment in ends if moment is not None)])
        return self._period.overlaps(stop.began_at, last_ms)

    def _describe(self, stop: KnownStop) -> Stop:
        effects = self._effects[stop]
        sums = (sum(column) for column in zip(*map(_numbers, effects), strict=True))
        listed = sorted(sorted(effects, key=_rank)[:EFFECTS_MAX], key=lambda effect: effect.log)
        clears = sorted(
            stop.clears.values(), key=lambda one: (one.recorded_at or one.issued_at, one.id)
        )
        return Stop(
            stop.id,
            stop.kind,
            "" if stop.scope is None else str(stop.scope),
            self._state(stop),
            stop.began_at,
            stop.halt,
            tuple(clears),
            tuple(listed),
            len(effects) - len(listed),
            Counts(*sums),
            self._cleared_at(stop),
        )

    def _cleared_at(self, stop: KnownStop) -> int | None:
        recorded = (clear.recorded_at for clear in stop.clears.values())
        in_logs = (one.cleared.at for one in self._effects[stop] if one.cleared is not None)
        return min(filter(None, (*recorded, *in_logs)), default=None)

    def _state(self, stop: KnownStop) -> State:
        # A clear is dated by its draft, and the halt lasts until the signed clear arrives.
        arrived_at = self._cleared_at(stop) or 0
        dates = (max(one.issued_at, arrived_at) for one in stop.clears.values() if not one.is_void)
        if any(self._period.overlaps(at_ms, last_ms=None) for at_ms in dates):
            return "cleared"
        return "drill" if stop.kind == "drill" else "in force"


def _numbers(effect: Effect) -> tuple[int, ...]:
    return msgspec.structs.astuple(effect.counts)


def _rank(effect: Effect) -> tuple[int, int, int, str]:
    """Sort the logs that let most requests pass, and then the slowest, to the front."""
    counts = effect.counts
    return -counts.passed_during, -counts.passed_before, -(effect.delay_ms or 0), effect.log


def _faults(stop: KnownStop, effects: Sequence[Effect]) -> Iterator[str]:
    if logs := sorted(effect.log for effect in effects if effect.counts.passed_during):
        count = sum(effect.counts.passed_during for effect in effects)
        others = f" and in {len(logs) - 1} more" if len(logs) > 1 else ""
        yield (
            f"Requests were permitted after the sidecar had recorded {stop.kind} {stop.id}: "
            f"{count} in the log {logs[0]}{others}."
        )


def _limits(stops: Sequence[Stop], unexplained: int) -> Iterator[str]:
    orders = [order for stop in stops for order in (stop.halt, *stop.clears) if order is not None]
    if unchecked := sum(order.signed_by is None for order in orders):
        yield (
            f"Nothing shows who signed {unchecked} of the {len(orders)} orders. The records of "
            "sidecars contain no signatures, and no valid ones were found elsewhere."
        )
    if unexplained:
        yield (
            f"No known halt or conflict explains {unexplained} of the refused and cut requests. "
            "The orders are in the governance log, and in the log of the main process if a pod "
            "has workers."
        )
    if any(stop.counts.shared for stop in stops):
        yield (
            "A denial does not name its order. Where stops overlap, each of them counts the "
            "requests that it could have caused."
        )
    if any(stop.counts.maybe_passed_before for stop in stops):
        yield (
            "Records contain no tenant in plain text, and not always the model or the tool. "
            "Requests of which they do not show whether a halt covered them are counted apart."
        )
    if any(effect.delay_ms is not None for stop in stops for effect in stop.effects):
        yield "A delay compares the clock of the signer with the clock of a pod."
