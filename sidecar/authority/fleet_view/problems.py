"""Say what is wrong in a fleet, one line for each cause: authorities, clocks, peers and gates."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from sidecar.authority.fleet import SILENT
from sidecar.authority.fleet_view.instances import UNKNOWN, Instance
from sidecar.core.decision import faults
from sidecar.core.lease.authority_watch import Authority, AuthorityWatch
from sidecar.core.reason import BY_CODE, Reason
from sidecar.core.wording import list_names
from sidecar.runtime.telemetry.diagnosis.problems import (
    CLOCK_ADVICE,
    describe_offset,
    describe_silence,
)

# These reasons come with any lost lease. Another reason in the same report says more.
CONSEQUENCES = frozenset(
    reason.code
    for reason in (
        Reason.NOT_SYNCED,
        Reason.LEASE_EXPIRED,
        Reason.BEAT_STALE,
        Reason.NONCE_MISSING,
        Reason.QUORUM_LOST,
        Reason.STARTING,
    )
)


def list_problems(instances: Sequence[Instance], watch: AuthorityWatch) -> list[str]:
    """Return the problems of a fleet, each with what to do; causes come before their effects."""
    live = [one for one in instances if one.state != SILENT]
    return [
        *list_causes(live, watch),
        *_closed_gates(live),
        *list_failing_workers(live),
        *_silent_sidecars(instances),
    ]


def list_causes(live: Sequence[Instance], watch: AuthorityWatch) -> list[str]:
    """Return the problems of authorities, clocks and peers. Pass no silent sidecars."""
    return [*_authorities(watch), *_clocks(live, watch), *_peers(live)]


def main_reason(codes: Sequence[str]) -> str:
    """Return the reason code that says most about a closed gate, or "" if there is none."""
    return min(codes, key=lambda code: code in CONSEQUENCES, default="")


def _authorities(watch: AuthorityWatch) -> Iterator[str]:
    read = watch.latest
    if read is not None and len(read.by_peer) >= read.quorum and not any(read.by_peer.values()):
        yield "no authority has published a beat; see: epochgate explain silent-authority"
        return
    for authority in watch.authorities:
        if problem := describe_silence(authority, watch):
            yield problem


def _clocks(live: Sequence[Instance], watch: AuthorityWatch) -> Iterator[str]:
    """Blame an authority if most clocks, with that of this machine, differ from its clock."""
    measured = [one for one in live if one.figures.clock_ahead_ms is not None]
    blamed = set()
    for authority in watch.authorities:
        differing = [one for one in measured if authority.name in one.figures.wrong_clocks]
        clocks = len(measured) + (0 if authority.ahead_ms is None else 1)
        wrong = len(differing) + (1 if authority.is_clock_wrong else 0)
        if differing and 2 * wrong > clocks:
            blamed.add(authority.name)
            yield _describe_authority_clock(authority, differing, len(measured))
    for one in measured:
        figures = one.figures
        if figures.is_clock_wrong and not blamed.issuperset(figures.wrong_clocks):
            offset = describe_offset(figures.clock_ahead_ms or 0)
            yield f"the clock of {one.name} is {offset} that of the authority; {CLOCK_ADVICE}"


def _describe_authority_clock(authority: Authority, differing: Sequence[Instance], of: int) -> str:
    offsets = [authority.ahead_ms] if authority.is_clock_wrong else []
    offsets += [one.figures.clock_ahead_ms for one in differing if one.figures.is_clock_wrong]
    relation = f"is {describe_offset(-(offsets[0] or 0))}" if offsets else "differs from"
    here = " and of this machine" if authority.is_clock_wrong else ""
    return (
        f"the clock of authority {authority.name} {relation} the clocks of {len(differing)} of "
        f"{of} sidecars{here}; {CLOCK_ADVICE}"
    )


def _peers(live: Sequence[Instance]) -> Iterator[str]:
    by_peer = defaultdict(list)
    for one in live:
        for peer in one.figures.failing_peers:
            by_peer[peer].append(one.name)
    for peer, names in sorted(by_peer.items()):
        who = "all sidecars" if len(names) == len(live) else list_names(names)
        yield f"peer {peer} fails for {who}; `epochgate status` beside a sidecar says why"


def _closed_gates(live: Sequence[Instance]) -> Iterator[str]:
    by_cause = defaultdict(list)
    for one in live:
        if not one.is_running and not one.is_shut_down and one.state != UNKNOWN:
            code = main_reason(one.reasons)
            by_cause[code, ", ".join(faults.name_faults(one.reasons, one.figures))].append(one.name)
    for (code, parts), names in sorted(by_cause.items()):
        title = f" ({BY_CODE[code].title})" if code in BY_CODE else ""
        text = f"{list_names(names)} {'denies' if len(names) == 1 else 'deny'} requests"
        text += f" with {code}{title}" if code else ""
        text += f"; at fault: {parts}" if parts else ""
        yield f"{text}; see: epochgate explain {code or 'closed-sidecar'}"


def list_failing_workers(live: Sequence[Instance]) -> Iterator[str]:
    """Yield a line for each sidecar that serves without some of its workers."""
    for one in live:
        if one.is_running and (figures := one.figures).failing_workers:
            count = f"{figures.failing_workers} of {figures.workers}"
            yield f"{one.name} serves without {count} workers; its log says why"


def _silent_sidecars(instances: Sequence[Instance]) -> Iterator[str]:
    if names := [one.name for one in instances if one.state == SILENT and not one.is_shut_down]:
        yield (
            f"no new report from {list_names(names)}: the process has ended, hangs, or cannot "
            "reach the peers; see: epochgate explain silent-sidecar"
        )
