"""Builds the value of the topic `health`, and the details of one instance."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence

from sidecar.authority.fleet import SILENT, WRONG_ACCOUNT
from sidecar.authority.fleet_view import problems
from sidecar.authority.fleet_view.instances import Instance
from sidecar.console.health import advice, census, differences, history
from sidecar.console.health.census import Entry
from sidecar.console.health.monitor import Monitor, Observation
from sidecar.console.peer_view import View
from sidecar.console.peers import PeerStatus
from sidecar.console.server.context import Context
from sidecar.core.decision import faults
from sidecar.core.decision.partial_halts import PARTIAL_KINDS
from sidecar.core.lease.authority_watch import BEHIND_INTERVALS, SHORT, AuthorityWatch
from sidecar.core.reason import Reason
from sidecar.core.wording import list_names

# Rows are lists, because 4,000 objects would repeat these names for half a megabyte per update.
COLUMNS = (
    "name",
    "service",
    "state",
    "kind",
    "cause",
    "reasons",
    "validations",
    "lease_left_ms",
    "epoch",
    "version",
    "audit_backlog",
    "notes",
)
WARNINGS_MAX = 8
COMPARISONS_MAX = 12
FAULTS_MAX = 4
LARGE_FLEET = 1_000  # in a smaller one, a read is slow only because of a peer
SEE_FLEET = "see: epochgate status --fleet"

BEHIND_MIN_MS = 1_000  # the console reads the peers at different times
OTHER_PEERS_MAX = 8  # that only the sidecars name

VALIDATION_NAMES = (
    "Synchronization",
    "Policy",
    "Routing",
    "Runtime integrity",
    "Telemetry",
    "Signatures",
    "Audit log",
    "Consistency of the fleet",
)
HOLDS, FAILS, NOT_KNOWN = "+", "-", "?"
_VALIDATION_NUMBERS = range(1, len(VALIDATION_NAMES) + 1)


def describe_fleet(
    context: Context, monitor: Monitor, observation: Observation | None, entries: Sequence[Entry]
) -> dict[str, object]:
    """Return the fields that docs/reference/console.md lists."""
    view, watch = context.peers.view, monitor.authorities
    live = [entry.instance for entry in entries if entry.instance.state != SILENT]
    comparisons = list(differences.compare([one for one in live if not one.is_shut_down]))
    notes = defaultdict(list)
    for comparison in comparisons:
        for name in comparison.others:
            notes[name].append(comparison.what)
    found = problems.list_causes(live, watch)
    gaps = [f"{observation.gaps[0]}; {SEE_FLEET}"] if observation and observation.gaps else []
    warnings = [*_ignored_halts(entries), *gaps, *found, *problems.list_failing_workers(live)]
    warnings += _own_warnings(context, observation)
    causes = _group_causes(entries)
    return {
        **census.count(entries),
        "at_ms": observation and observation.at.wall,
        "failure": _describe_failure(context, monitor.failures),
        "epoch": view.epoch and view.epoch.seq,
        "figures": observation and history.sample(observation.sightings, 0)._asdict(),
        "halts": _describe_halts(context, entries),
        "causes": causes,
        "shared_cause": shared_cause(entries, found),
        "warnings": [advice.warning(text) for text in _first(warnings)],
        "differences": [one.as_json() for one in comparisons[:COMPARISONS_MAX]],
        "quorum": view.trust.body.quorum.r,
        "peers": describe_peers(context.peers.statuses, monitor.failures, view, live),
        "authorities": describe_authorities(watch, view, live),
        "public_ports": [
            {"url": one.url, "is_up": one.is_up, "problem": one.problem}
            for one in context.authorities.statuses
        ],
        "validation_names": VALIDATION_NAMES,
        "columns": COLUMNS,
        "instances": [_row(entry, notes.get(entry.instance.name, [])) for entry in entries],
    }


def describe_instance(entry: Entry, at_ms: int) -> dict[str, object]:
    """Return what the card of an instance shows beyond its row, and its signed report."""
    instance = entry.instance
    cause = entry.cause or problems.main_reason(instance.reasons)
    others = [] if entry.kind == "unknown" else [one for one in instance.reasons if one != cause]
    return {
        **instance.row(),
        "at_ms": at_ms,
        "since_ms": entry.sighting.since_ms,
        "explanations": [advice.explain(one) for one in (cause, *others) if one],
        "report": instance.member.report.raw,
    }


def _row(entry: Entry, differing: Sequence[str]) -> tuple[object, ...]:
    instance, body, figures = entry.instance, entry.instance.body, entry.instance.figures
    is_known = entry.kind in ("serving", "closed")
    own = {
        "ignores a halt": entry.ignores_halt,
        "no new lease": entry.kind == "serving" and instance.reasons,
        "clock": figures.is_clock_wrong,
        "workers": figures.failing_workers,
        "late sink": figures.late_sinks,
        "mirror": body.counters.get("mirror"),
    }
    return (
        instance.name,
        body.service,
        entry.state,
        entry.kind,
        entry.cause,
        instance.reasons if is_known else (),
        validation_results(entry),
        entry.sighting.lease_left_ms if is_known else None,
        body.epoch.seq if body.epoch and figures.has_follower else None,
        body.build[: differences.TEXT_MAX],
        entry.sighting.backlog,
        [*differing, *(note for note, applies in own.items() if applies and is_known)],
    )


def validation_results(entry: Entry) -> str:
    """Return one character for each validation; see `core/decision/validations.py`."""
    if entry.kind in ("unknown", "ended"):
        return NOT_KNOWN * len(VALIDATION_NAMES)
    body = entry.instance.body
    if entry.kind == "serving" and not entry.instance.reasons:
        return HOLDS * len(VALIDATION_NAMES)
    failing = {int(code[2]) for code in entry.instance.reasons}
    # These three also fail if there is nothing to validate, for which a report names no reason.
    needed = (
        (Reason.NOT_SYNCED, body.lease_ms_left),
        (Reason.POLICY_MISSING, body.policy_sha256),
        (Reason.ROUTE_DIGEST_MISMATCH, body.routes_sha256),
    )
    failing.update(reason.validation for reason, value in needed if not value)
    return "".join(FAILS if number in failing else HOLDS for number in _VALIDATION_NUMBERS)


def _group_causes(entries: Sequence[Entry]) -> list[dict[str, object]]:
    """Return the causes with their advice: those of closed gates first, each the largest first."""
    groups = defaultdict(list)
    for entry in entries:
        if cause := entry.cause:
            groups[entry.kind != "closed", cause].append(entry.instance)
    causes = []
    for (is_unknown, cause), members in sorted(
        groups.items(), key=lambda group: (group[0][0], -len(group[1]), group[0][1])
    ):
        parts = Counter(
            part
            for one in (() if is_unknown else members)
            for part in faults.name_faults(one.reasons, one.figures)
        )
        at_fault = [part for part, _ in parts.most_common(FAULTS_MAX)]
        causes.append({**advice.explain(cause), "count": len(members), "faults": at_fault})
    return causes


def shared_cause(entries: Sequence[Entry], found: Sequence[str]) -> dict[str, object] | None:
    """Return the reason that all closed gates have, if none serves and most are closed."""
    closed = [set(entry.instance.reasons) for entry in entries if entry.kind == "closed"]
    counts = census.count(entries)
    if counts["serving"] or 2 * len(closed) <= counts["total"]:
        return None
    code = problems.main_reason(sorted(set.intersection(*closed)))
    if not code:
        return None
    # A lost lease says little, so the authorities, clocks and peers that explain it are named.
    because = found[:FAULTS_MAX] if code in problems.CONSEQUENCES else []
    explanation = advice.explain(code)
    serves = "serves" if len(closed) == counts["total"] else "is known to serve"
    return {
        **explanation,
        "headline": f"No sidecar {serves}: {explanation['title']}.",
        "because": [advice.warning(text) for text in because],
    }


def describe_peers(
    statuses: Sequence[PeerStatus],
    failures: Mapping[str, str],
    view: View,
    live: Sequence[Instance],
) -> list[dict[str, object]]:
    """Return a row for each peer of the console, and for others that fail for a sidecar.

    Args:
        statuses: What the watcher of the peers has found.
        failures: Peer -> why it did not return the reports.
        view: The newest beats on any peer.
        live: The instances that report.
    """
    failing = Counter(peer for one in live for peer in one.figures.failing_peers)
    rows: list[dict[str, object]] = [
        {
            "id": peer.id,
            "is_up": peer.is_up,
            "problem": peer.problem or failures.get(peer.id),
            "round_trip_ms": peer.round_trip_ms,
            "lacks_beats_of": _lacks_beats(peer, view) if peer.is_up and view.beats else None,
            "fails_for": failing.pop(peer.id, 0),
        }
        for peer in statuses
    ]
    return rows + [{"id": id_, "fails_for": n} for id_, n in failing.most_common(OTHER_PEERS_MAX)]


def _lacks_beats(peer: PeerStatus, view: View) -> list[str]:
    names = []
    for key, seen in view.beats.items():
        interval_ms = seen.beat.body.interval_ms
        behind_ms = (seen.beat.seq - peer.beats.get(key, 0)) * interval_ms
        is_recent = (peer.heard_ms or 0) - seen.seen_ms <= seen.beat.body.ttl_ms
        if behind_ms > max(BEHIND_MIN_MS, BEHIND_INTERVALS * interval_ms) or not is_recent:
            names.append(key[:SHORT])
    return names


def describe_authorities(
    watch: AuthorityWatch, view: View, live: Sequence[Instance]
) -> list[dict[str, object]]:
    """Return a row for each key that may sign beats, with the envelope of its newest beat."""
    beats = {key[:SHORT]: seen for key, seen in view.beats.items()}
    silent = Counter(name for one in live for name in one.figures.silent_authorities)
    leases = Counter(
        one.body.beat.issuer[:SHORT] for one in live if one.is_running and one.body.beat
    )
    return [
        {
            "name": one.name,
            "state": one.state.value,
            "clock_offset_ms": one.ahead_ms,
            "beat": beats[one.name].raw if one.name in beats else None,
            "trust": view.trust.version,
            "silent_for": silent[one.name],
            "leases": leases[one.name],
        }
        for one in watch.authorities
    ]


def _describe_halts(context: Context, entries: Sequence[Entry]) -> list[dict[str, object]]:
    """Return the halts in force, first those that close the most gates."""
    instances = [entry.instance for entry in entries if entry.kind != "ended"]
    counted = [
        (sum(census.stops(halt, one) for one in instances), halt.body)
        for halt in context.peers.view.orders.active
    ]
    halts: list[dict[str, object]] = []
    for stops, body in sorted(counted, key=lambda pair: -pair[0]):
        kind, value = body.scope.kind, body.scope.value
        effect = f"It applies to {stops:,} sidecar{'' if stops == 1 else 's'}."
        if value and kind in PARTIAL_KINDS:
            effect = "The gates stay open, and deny the requests that match."
        halts.append(
            {
                "id": body.halt_id,
                "issued_ms": body.issued_at,
                "stops": stops,
                "effect": effect,
                "title": f"A halt stops {f'{kind} {value}' if value else 'the whole fleet'}.",
                "reason": context.hidden.reason(body.reason),
            }
        )
    return halts


def _describe_failure(context: Context, failures: Mapping[str, str]) -> str | None:
    if len(failures) < len(context.peers.statuses):
        return None
    if WRONG_ACCOUNT in failures.values():
        return (
            "The console's account on the peers cannot list what pods have written. The sidecars "
            "may still serve. Use the account viewer in the console's configuration."
        )
    results = "; ".join(f"{peer}: {result}" for peer, result in failures.items())
    return (
        f"No peer returns the reports ({results}). The sidecars may still serve. Check that the "
        "peers run, and check their addresses and users in the console's configuration."
    )


def _ignored_halts(entries: Sequence[Entry]) -> Iterator[str]:
    if names := [entry.instance.name for entry in entries if entry.ignores_halt]:
        yield (
            f"the gate of {list_names(names)} is still open, although a halt applies; see: "
            "epochgate status --fleet"
        )


def warn_of_slow_read(observation: Observation, ttl_ms: int) -> Iterator[str]:
    """Yield a warning if the fleet is so large that reports expire before they are read again."""
    if len(observation.sightings) >= LARGE_FLEET and 2 * observation.read_ms > ttl_ms:
        yield (
            f"the console needs {observation.read_ms / 1000:.1f} s to read this fleet, which is "
            f"more than half a lease, so serving sidecars may be shown as not known; {SEE_FLEET}"
        )


def _own_warnings(context: Context, observation: Observation | None) -> Iterator[str]:
    if observation:
        yield from warn_of_slow_read(observation, context.peers.ttl_ms)
    if observation and observation.departed:
        yield (
            f"the fleet no longer counts {list_names(observation.departed)}, which stopped "
            "reporting without a shutdown; see: epochgate explain silent-sidecar"
        )
    for conflict in context.peers.view.conflicts:
        yield f"{conflict.removesuffix('.')}; see: epochgate evidence"


def _first(warnings: Sequence[str]) -> Sequence[str]:
    if len(warnings) <= WARNINGS_MAX:
        return warnings
    more = f"There are {len(warnings) - WARNINGS_MAX + 1} more; see: epochgate status --fleet"
    return [*warnings[: WARNINGS_MAX - 1], more]
