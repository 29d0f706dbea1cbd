"""The peers and the authorities, as the console, the authorities and the sidecars see them."""

from collections import Counter
from collections.abc import Mapping, Sequence

from sidecar.authority.fleet_view.instances import Instance
from sidecar.console.peer_view import View
from sidecar.console.peers import PeerStatus
from sidecar.core.lease.authority_watch import BEHIND_INTERVALS, SHORT, AuthorityWatch

BEHIND_MIN_MS = 1_000  # the console reads the peers at different times
OTHER_PEERS_MAX = 8  # that only the sidecars name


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
