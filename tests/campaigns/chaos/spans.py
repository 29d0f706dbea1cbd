"""Calculate with spans of time, and find the times in which the protocol guarantees permits.

A time is a whole number of milliseconds; a span is half-open, [begin, end). All functions are pure.
"""

from collections.abc import Iterable, Sequence
from itertools import pairwise

from tests.campaigns.chaos.history import History, Span

Time = tuple[int, int]
FOREVER = 2**62
LOST = ("peer empty", "peer old", "peer flushed")
PEER_KINDS = (*LOST, "peer stopped", "majority stopped")
PROCESS_KINDS = (
    "authority killed", "authority stopped", "authorities silent", "sidecar killed",
    "sidecar stopped", "sidecar stopped long",
)  # fmt: skip


def merged(times: Iterable[Time]) -> list[Time]:
    """Return the same times as disjoint spans, in order."""
    spans: list[Time] = []
    for begin, end in sorted(times):
        if spans and begin <= spans[-1][1]:
            spans[-1] = (spans[-1][0], max(end, spans[-1][1]))
        elif begin < end:
            spans.append((begin, end))
    return spans


def free(bad: Iterable[Time], begin: int, end: int) -> list[Time]:
    """Return [begin, end) without the bad times."""
    spans: list[Time] = []
    for start, stop in merged(bad):
        if begin < min(start, end):
            spans.append((begin, min(start, end)))
        begin = max(begin, stop)
    return [*spans, (begin, end)] if begin < end else spans


def within(at: int, times: Iterable[Time]) -> bool:
    return any(begin <= at < end for begin, end in times)


def time(span: Span, after_ms: int = 0) -> Time:
    return span.begin, FOREVER if span.end is None else span.end + after_ms


def peer_bad(history: History, peer: str, settle_ms: int = 0) -> list[Time]:
    """Return when a peer was down, or had lost data; `settle_ms` extends the latter."""
    return [
        time(span, settle_ms if span.kind in LOST else 0)
        for span in history.spans
        if span.kind in PEER_KINDS and peer in span.who
    ]


def process_bad(history: History, process: str) -> list[Time]:
    """Return when a process was killed or stopped."""
    kinds = PROCESS_KINDS
    return [time(s) for s in history.spans if s.kind in kinds and process in s.who]


def link_bad(history: History, process: str, peer: str) -> list[Time]:
    """Return when the link between a process and a peer was disturbed."""
    return [time(s) for s in history.spans if s.mode and process in s.who and peer in s.peers]


def lost_at(history: History, peer: str, begin: int, end: int) -> bool:
    """Return whether a peer may have lost data between `begin` and `end`."""
    losses = [s for s in history.spans if s.kind in LOST and peer in s.who]
    return any(s.begin <= end and (s.end is None or s.end >= begin) for s in losses)


def halted(history: History) -> list[Time]:
    """Return the times from a halt until every sidecar must know that it is cleared."""
    times = []
    for order in history.named("halt"):
        clears = [c for c in history.named("clear") if c["json"]["clears"] == halt_id(order)]
        end = max((c["ended"] for c in clears), default=FOREVER)
        times.append((order["began"], min(end + settle_ms(history), FOREVER)))
    return times


def halt_id(order: dict[str, object]) -> object:
    output = order["json"]
    assert isinstance(output, dict)
    return output["halt_id"]


def settle_ms(history: History) -> int:
    """Return how long the fleet may take to recover when all faults are undone."""
    return history.ttl_ms


def promised(history: History, sidecar: str, authorities: Sequence[str]) -> list[Time]:
    """Return when a sidecar has to permit requests.

    That is the case if a majority of peers and one authority run, all of them and the sidecar have
    been connected for long enough, nothing is halted, and no epoch with immediate activation was
    just issued. Times in which the machine paused the links are excluded.
    """
    begin, end = history.chaos_from, history.calm_to
    never = [*process_bad(history, sidecar), *halted(history), *history.stalls]
    never += [
        (c["began"], c["ended"] + settle_ms(history))
        for c in history.commands
        if c["words"][0] == "epoch" and c.get("at_once")
    ]
    ways = {
        authority: [
            _both_bad(history, sidecar, authority, peer) + process_bad(history, authority)
            for peer in history.peers
        ]
        for authority in authorities
    }
    cuts = {begin, end, *(edge for edge in _edges(never) if begin < edge < end)}
    for bads in ways.values():
        cuts |= {edge for bad in bads for edge in _edges(bad) if begin < edge < end}
    points = sorted(cuts)
    good = [
        (a, b)
        for a, b in pairwise(points)
        if not within(a, never) and any(_enough(history, bads, a) for bads in ways.values())
    ]
    settled = settle_ms(history)
    return [(a + settled, b) for a, b in merged(good) if a + settled < b]


def _both_bad(history: History, sidecar: str, authority: str, peer: str) -> list[Time]:
    return [
        *peer_bad(history, peer, settle_ms(history)),
        *link_bad(history, sidecar, peer),
        *link_bad(history, authority, peer),
    ]


def _enough(history: History, bads: Sequence[Sequence[Time]], at: int) -> bool:
    return sum(not within(at, bad) for bad in bads) >= history.quorum


def _edges(times: Iterable[Time]) -> set[int]:
    return {edge for begin, end in times for edge in (begin, end)}
