"""Write and read the figures about the gate that a report carries in its field `counters`.

The field takes any name with a number that is not negative, so older releases accept these figures
and ignore them. Reports of older releases lack them.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

SILENT_MIN_MS = 1_000  # no sidecar is called silent sooner after its last sign of life
SILENT_AFTER = "silent-after-ms"
NAMES_MAX = 16  # peers, authorities or sinks in one report, so that it stays below its size limit

# Results of `epochgate_requests_total` for which the client got an error response of the sidecar.
_DENIED = ("denied", "late", "upstream-error")
_FORWARDED = ("ok", "cut", "client-gone")
_PEER, _AUTHORITY, _SINK = "failing-peer.", "silent-authority.", "late-sink."
_AUTHORITY_CLOCK = "wrong-clock."
_SHARED_DIGEST_KEY, _OWN_DIGEST_KEY = "digest-key.", "own-digest-key."
_SHARED_KEY_PEERS = "shared-key-peers"
_NOT_IN_NAMES = re.compile(r"[^a-z0-9._-]")
_NAME_MAX = 63


@dataclass(frozen=True, slots=True)
class Traffic:
    """How many requests have ended, without those for exempt targets, and how many were denied."""

    requests: int = 0
    denied: int = 0

    def __add__(self, other: "Traffic") -> "Traffic":
        return Traffic(self.requests + other.requests, self.denied + other.denied)

    def since(self, earlier: "Traffic") -> "Traffic":
        """Return the requests that have ended after an earlier count."""
        requests = max(0, self.requests - earlier.requests)
        return Traffic(requests, min(requests, max(0, self.denied - earlier.denied)))

    @property
    def denied_share(self) -> float:
        """The part of the requests that was denied, from 0 to 1; 0 without requests."""
        return self.denied / self.requests if self.requests else 0.0


def total_traffic(counters: Mapping[str, int]) -> Traffic:
    """Return the requests since the start of the sidecar. All releases report them."""
    denied = sum(counters.get(name, 0) for name in _DENIED)
    return Traffic(denied + sum(counters.get(name, 0) for name in _FORWARDED), denied)


@dataclass(frozen=True, slots=True, kw_only=True)
class GateFigures:
    """What a sidecar reports besides its state and its reasons.

    Attributes:
        silent_after_ms: Time without a new report or nonce entry after which the sidecar no longer
            works; 0 if the report does not say.
        recent: The latest requests under the present rules, or None if the report does not say.
        recent_ms: The time in which these requests ended.
        clock_ahead_ms: How far its clock is ahead of the closest authority, or None if unknown.
        wrong_clocks: The authorities from whose clocks it differs by more than leases permit.
        is_clock_wrong: Whether that is true of all authorities that sign.
        failing_peers: The peers that fail, as the sidecar names them.
        silent_authorities: The authorities of which it gets no new beats.
        late_sinks: The required sinks that hold the gate.
        workers: Number of worker processes; 0 if there is only one process.
        failing_workers: How many of them are down, or deny requests for a reason of their own.
        has_follower: False if the sidecar cannot use its stored state, and so never gets a lease.
    """

    silent_after_ms: int = 0
    recent: Traffic | None = None
    recent_ms: int = 0
    clock_ahead_ms: int | None = None
    wrong_clocks: tuple[str, ...] = ()
    is_clock_wrong: bool = False
    failing_peers: tuple[str, ...] = ()
    silent_authorities: tuple[str, ...] = ()
    late_sinks: tuple[str, ...] = ()
    workers: int = 0
    failing_workers: int = 0
    has_follower: bool = True


def encode(figures: GateFigures) -> dict[str, int]:
    """Return the counters for a report."""
    numbers = {
        SILENT_AFTER: figures.silent_after_ms,
        "recent-ms": figures.recent_ms,
        "clock-wrong": int(figures.is_clock_wrong),
        "workers": figures.workers,
        "failing-workers": figures.failing_workers,
        "no-follower": int(not figures.has_follower),
    }
    counters = {name: number for name, number in numbers.items() if number}
    if figures.recent is not None:
        counters["recent-requests"] = figures.recent.requests
        counters["recent-denied"] = figures.recent.denied
    if (ahead_ms := figures.clock_ahead_ms) is not None:
        counters["clock-behind-ms" if ahead_ms < 0 else "clock-ahead-ms"] = abs(ahead_ms)
    return (
        counters
        | _flags(_PEER, figures.failing_peers)
        | _flags(_AUTHORITY, figures.silent_authorities)
        | _flags(_AUTHORITY_CLOCK, figures.wrong_clocks)
        | _flags(_SINK, figures.late_sinks)
    )


def decode(counters: Mapping[str, int]) -> GateFigures:
    """Return the figures in the counters of a report."""
    recent = None
    if "recent-requests" in counters:
        requests = counters["recent-requests"]
        recent = Traffic(requests, min(requests, counters.get("recent-denied", 0)))
    behind_ms = counters.get("clock-behind-ms")
    return GateFigures(
        silent_after_ms=counters.get(SILENT_AFTER, 0),
        recent=recent,
        recent_ms=counters.get("recent-ms", 0),
        clock_ahead_ms=counters.get("clock-ahead-ms") if behind_ms is None else -behind_ms,
        wrong_clocks=_names(_AUTHORITY_CLOCK, counters),
        is_clock_wrong=bool(counters.get("clock-wrong")),
        failing_peers=_names(_PEER, counters),
        silent_authorities=_names(_AUTHORITY, counters),
        late_sinks=_names(_SINK, counters),
        workers=counters.get("workers", 0),
        failing_workers=counters.get("failing-workers", 0),
        has_follower=has_follower(counters),
    )


def has_follower(counters: Mapping[str, int]) -> bool:
    """Return whether the sidecar of a report can get a lease at all."""
    return not counters.get("no-follower")


def encode_digest_key(key_id: str, *, is_own: bool) -> dict[str, int]:
    """Return the counter that names the digest key; `is_own` if the sidecar created it itself."""
    return _flags(_OWN_DIGEST_KEY if is_own else _SHARED_DIGEST_KEY, [key_id])


def shared_digest_key(counters: Mapping[str, int]) -> str | None:
    """Return the ID of the digest key that a sidecar was given, or None if it reports none."""
    return next(iter(_names(_SHARED_DIGEST_KEY, counters)), None)


def has_own_digest_key(counters: Mapping[str, int]) -> bool:
    """Return whether a sidecar says that it has created its digest key itself."""
    return bool(_names(_OWN_DIGEST_KEY, counters))


def encode_ways(*, shared: int, pod: int) -> dict[str, int]:
    """Return the counters for the number of peers on which a sidecar writes in each way."""
    numbers = {_SHARED_KEY_PEERS: shared, "pod-key-peers": pod}
    return {name: number for name, number in numbers.items() if number}


def writes_shared_keys(counters: Mapping[str, int]) -> bool:
    """Return whether a sidecar says that it writes to the shared hash on any peer."""
    return bool(counters.get(_SHARED_KEY_PEERS))


def _flags(prefix: str, names: Iterable[str]) -> dict[str, int]:
    # One invalid name would make the report invalid, and the sidecar could lose its lease.
    valid = [prefix + _NOT_IN_NAMES.sub("-", name.lower()) for name in names]
    return {name[:_NAME_MAX]: 1 for name in valid[:NAMES_MAX]}


def _names(prefix: str, counters: Mapping[str, int]) -> tuple[str, ...]:
    return tuple(name.removeprefix(prefix) for name in sorted(counters) if name.startswith(prefix))
