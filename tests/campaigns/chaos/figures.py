"""Figures of a run: one row of the table."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field

from tests.campaigns.chaos import checker, spans
from tests.campaigns.chaos.history import History
from tests.campaigns.chaos.schedule import AUTHORITIES

HEAD = (
    "seed", "faults", "requests", "permits", "denied", "late", "silent", "halted", "reopen",
    "promised", "false", "stalled", "verdict", "denials by reason",
)  # fmt: skip
LEGEND = """\
late: permits taken back because a pause made their write late. silent, halted: the longest
from the last beat of all, or from an acknowledged halt, to the last permit; ms. reopen: from
the calm to the first permit of the slowest; ms. promised: seconds in which the promise's
preconditions held, all sidecars together; false: requests denied in them. stalled: how long
the links themselves had to wait for a core; ms.
"""


@dataclass(slots=True)
class Figures:
    """The figures of one run.

    Attributes:
        seed: Seed of the run.
        faults: Number of faults and commands.
        requests: Number of recorded decisions.
        permits: Number of permits among them.
        denials: Reason -> number of denials.
        late: Number of permits that were aborted because their write was late.
        silent_ms: Longest time from the last beat before a silence to the last permit during it.
        halted_ms: Longest time from an acknowledged halt to the last permit before its clear.
        reopen_ms: Time from the end of the faults until the slowest sidecar permits again.
        promised_ms: Time in which permits are guaranteed, summed over the sidecars.
        promised_requests: Number of decisions in this time.
        false_denials: Reason -> number of denials in this time.
        stalled_ms: How long the process with all links was paused by the machine.
        ttl_ms: Limit for `silent_ms` and `halted_ms`.
    """

    seed: int = 0
    faults: int = 0
    requests: int = 0
    permits: int = 0
    denials: Counter[str] = field(default_factory=Counter)
    late: int = 0
    silent_ms: int | None = None
    halted_ms: int | None = None
    reopen_ms: int | None = None
    promised_ms: int = 0
    promised_requests: int = 0
    false_denials: Counter[str] = field(default_factory=Counter)
    stalled_ms: int = 0
    ttl_ms: int = 0

    def row(self, wrong: list[str]) -> tuple[str | float | None, ...]:
        """Return the row of the table."""
        return (
            str(self.seed), self.faults, self.requests, self.permits, self.denials.total(),
            self.late, self.silent_ms, self.halted_ms, self.reopen_ms,
            round(self.promised_ms / 1000, 1), self.false_denials.total(), self.stalled_ms,
            "BROKEN" if wrong else "ok", _counts(self.denials),
        )  # fmt: skip


def figures(history: History) -> Figures:
    """Return the figures of a run."""
    result = Figures(history.seed, ttl_ms=history.ttl_ms)
    commands = [c for c in history.commands if history.chaos_from <= c["began"] < history.calm_from]
    result.faults = len(history.spans) + len(commands)
    result.stalled_ms = sum(end - begin for begin, end in history.stalls)
    for name, journal in history.journals.items():
        denied = list(journal.decisions("deny"))
        permits = [record["ts"] for record in journal.decisions("permit")]
        result.denials.update(record["reason"] for record in denied)
        result.permits += len(permits)
        result.late += sum(end["outcome"] == "late" for end in journal.outcomes().values())
        good = spans.promised(history, name, AUTHORITIES)
        wrong = [record for record in denied if spans.within(record["ts"], good)]
        result.false_denials.update(record["reason"] for record in wrong)
        result.promised_ms += sum(end - begin for begin, end in good)
        result.promised_requests += len(wrong) + sum(spans.within(at, good) for at in permits)
        result.silent_ms = _most(result.silent_ms, _silences(history, permits))
        result.halted_ms = _most(result.halted_ms, _halts(history, permits))
        result.reopen_ms = _most(result.reopen_ms, [checker.reopened_ms(history, journal)])
    result.requests = result.permits + sum(result.denials.values())
    return result


def _silences(history: History, permits: list[int]) -> list[int | None]:
    issued = sorted(beat["issued_at"] for beat in history.beats)
    gaps = zip(issued, [*issued[1:], history.calm_to], strict=False)
    return [
        max((at - last for at in permits if last <= at < first), default=None)
        for last, first in gaps
        if first - last >= history.ttl_ms
    ]


def _halts(history: History, permits: list[int]) -> list[int | None]:
    return [
        max((at - order["ended"] for at in permits
             if order["ended"] <= at < checker.cleared_at(history, order)), default=0)
        for order in history.named("halt")
        if checker.acked(order)
    ]  # fmt: skip


def _most(known: int | None, more: Iterable[int | None]) -> int | None:
    return max((value for value in (known, *more) if value is not None), default=None)


def _counts(codes: Counter[str]) -> str:
    return " ".join(f"{code} {count}" for code, count in codes.most_common())


def total(rows: list[Figures]) -> list[str]:
    """Return a summary of all runs."""
    denials, false = Counter[str](), Counter[str]()
    for row in rows:
        denials += row.denials
        false += row.false_denials
    requests, promised = sum(r.requests for r in rows), sum(r.promised_requests for r in rows)
    wrong = sum(false.values())
    rate = f"{wrong} of {promised} requests ({100 * wrong / promised:.2f} %)" if promised else "-"
    return [
        f"{len(rows)} runs, {sum(r.faults for r in rows)} faults, {requests} requests, "
        f"{sum(r.permits for r in rows)} permits, {sum(r.late for r in rows)} late and taken back",
        f"denials: {_counts(denials)}",
        f"denied while the promise's preconditions held: {rate}, in "
        f"{sum(r.promised_ms for r in rows) / 1000:.0f} s {_counts(false)}",
    ]
