"""`epochgate status --fleet`: the sidecars and authorities of a fleet, and what is wrong."""

import asyncio
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from sidecar import terminal
from sidecar.authority.archive import named_blobs
from sidecar.authority.fleet import SILENT
from sidecar.authority.fleet_view import problems
from sidecar.authority.fleet_view.authorities import add_reported_silence, beats_read
from sidecar.authority.fleet_view.instances import CONFIRM_MAX_MS, Instance
from sidecar.authority.fleet_view.region_problems import find_region_problems
from sidecar.authority.signing import peer_objects, regions
from sidecar.authority.signing.epoch_impact import divergence_warnings
from sidecar.cli.fleet_status.live_fleet import POLL_S, LiveFleet
from sidecar.cli.options.peer_options import PeerOptions
from sidecar.core.decision.report_counters import Traffic
from sidecar.core.lease.authority_watch import AuthorityState, AuthorityWatch, Beats, BeatsRead
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.core.rules import enforcement
from sidecar.core.rules.enforcement import OBSERVED, PARTLY_OBSERVED, UNKNOWN, Enforcement
from sidecar.runtime.host import clock
from sidecar.runtime.sync import peer_failures, peer_reads
from sidecar.runtime.sync.peer_failures import CeremonyError, advise, explain_failures
from sidecar.runtime.sync.redis_client import Peer
from sidecar.runtime.telemetry.diagnosis.diagnosis import describe_authority
from sidecar.terminal import CliError

DIGEST_DIGITS = 8
OLD_FIGURES_MS = 5_000  # the table shows the age of older counts
HEADERS = (
    "instance",
    "service",
    "state",
    "epoch",
    "trust",
    "lease",
    "age",
    "policy",
    "enforcement",
    "build",
    "denied",
    "reasons",
)

EPOCHS_MAX = 16  # different epochs that are read; each pod could report another one


@dataclass(frozen=True, slots=True)
class Overview:
    """The sidecars, the authorities, and for each peer that failed the reason."""

    instances: Sequence[Instance]
    watch: AuthorityWatch
    failed: dict[str, str]
    enforcement: Mapping[str, Enforcement] = field(default_factory=dict)  # by name of the sidecar
    gaps: Sequence[str] = ()  # why sidecars may be missing
    surplus: Mapping[str, Sequence[str]] = field(default_factory=dict)  # names by service
    is_unreadable: bool = False  # peers have answered, but none of them with the reports
    warnings: Sequence[str] = ()  # about the epoch that the beats name
    unread: Sequence[str] = ()  # the peers that may form a region that was not read


def print_fleet(
    config: Path | None, output: str, services: Sequence[str] = (), *, one_line: bool = False
) -> None:
    """Print the state of each sidecar and each authority, and the problems of the fleet.

    Args:
        config: authority.yaml, which lists the peers.
        output: `table` or `json`.
        services: Show only the sidecars of these services; all if there is none.
        one_line: Whether JSON is printed as one line.

    Raises:
        CliError: no peer returned the reports, or a region may not have been read.
    """
    target = PeerOptions(trust_file=None, config=config, peers=()).resolve()
    seen = target.run(lambda peers: read_overview(peers, target.trust, services))
    if len(seen.failed) == len(target.addresses):
        what = "returned the reports" if seen.is_unreadable else "answered"
        why = explain_failures(seen.failed)
        raise CliError(f"fleet: no peer {what} {why}", terminal.UNAVAILABLE)
    found = [*seen.gaps, *problems.list_problems(seen.instances, seen.watch), *seen.warnings]
    if output == "json":
        (terminal.print_json_line if one_line else terminal.print_json)(
            {
                "instances": [
                    {**one.row(), "enforcement": seen.enforcement.get(one.name)}
                    for one in seen.instances
                ],
                "failed": seen.failed,
                "authorities": {
                    one.name: describe_authority(one) for one in seen.watch.authorities
                },
                "problems": found,
                "complete": not seen.gaps and not seen.unread,
                "left_out": seen.surplus,
                **({"unreached": seen.unread} if seen.unread else {}),
            }
        )
    else:
        _print_table(seen, found)
    if seen.unread and not one_line:  # --watch goes on, so that it shows when the region is back
        raise CliError(
            f"fleet: {', '.join(seen.unread)} may form a region that was not read, so sidecars may "
            f"be missing; {advise(seen.failed)}",
            terminal.INCOMPLETE,
        )


def _print_table(seen: Overview, found: Sequence[str]) -> None:
    terminal.table(HEADERS, (_cells(one, seen.enforcement.get(one.name)) for one in seen.instances))
    # On standard error, so that scripts still get one line for each sidecar.
    used = [one for one in seen.watch.authorities if one.beat is not None]
    if used:
        states = ", ".join(f"{one.name} {one.state.value}" for one in used)
        terminal.print_text("", f"authorities: {states}", err=True)
    for peer, result in sorted(seen.failed.items()):
        terminal.print_text(f"note: peer {peer}: {result}", err=True)
    for problem in found:
        terminal.print_text(f"warning: {problem}", err=True)


async def read_overview(
    peers: Sequence[Peer], trust: Trust, services: Sequence[str] = ()
) -> Overview:
    """Read the peers until each sidecar and authority has written something new, or is silent."""
    watch = AuthorityWatch()
    _, results = await peer_reads.read_unverified(peers, (redis_keys.head_key(trust.domain),))
    failed = {peer: result for peer, result in results.items() if result != peer_failures.OK}
    peers = peer_reads.answering(peers, results)  # a peer that hangs would delay each read
    if not peers:
        return Overview((), watch, failed)
    try:
        trust = await peer_reads.find_newest_trust(peers, trust, clock.now().wall)
    except CeremonyError as error:
        terminal.print_text(f"warning: {error}", err=True)
    live = LiveFleet(peers, trust.domain, services, trust.keys[Role.BEAT])
    loop, reader = asyncio.get_running_loop(), live.reader
    ends_s = loop.time() + CONFIRM_MAX_MS / 1000 + 2 * POLL_S
    while True:
        is_last = loop.time() >= ends_s
        watch.update(await _read_beats(peers, trust), clock.now())
        await live.read()
        is_read = not reader.gaps or reader.surplus
        if is_last or (is_read and live.is_settled and _is_settled(watch, live.instances)):
            add_reported_silence(watch, live.instances)
            working = [peer for peer in peers if peer.id not in live.failures]
            words = await read_enforcement(working, trust, live.instances)
            beats = [one.beat for one in watch.authorities if one.beat is not None]
            results |= live.failures
            warnings = await find_region_problems(working, trust, results)
            warnings += await read_epoch_warnings(working, trust, beats)
            quorum = trust.body.quorum
            return Overview(
                live.instances,
                watch,
                failed | live.failures,
                words,
                reader.gaps,
                reader.surplus,
                is_unreadable=not working,
                warnings=warnings,
                unread=regions.find_unreached(results, quorum, quorum.r),
            )
        await asyncio.sleep(POLL_S)


async def _read_beats(peers: Sequence[Peer], trust: Trust) -> BeatsRead:
    sent = clock.now()
    issuers = sorted(trust.usable_keys(Role.BEAT, sent.wall))
    keys = tuple(redis_keys.beat_key(trust.domain, issuer) for issuer in issuers)
    replies = await asyncio.gather(*(peer_reads.read_unverified([one], keys) for one in peers))
    by_peer: dict[str, Beats] = {
        peer.id: [beat for raw in raws if (beat := peer_reads.open_beat(raw, trust, sent.wall))]
        for peer, (raws, results) in zip(peers, replies, strict=True)
        if results[peer.id] == peer_failures.OK
    }
    return beats_read(sent, by_peer, trust)


async def read_enforcement(
    peers: Sequence[Peer], trust: Trust, instances: Sequence[Instance]
) -> dict[str, Enforcement]:
    """Return name -> word for each sidecar that reports an epoch and a policy."""
    reported = Counter(one.body.epoch.sha256 for one in instances if one.body.epoch is not None)
    digests = [sha256 for sha256, _ in reported.most_common(EPOCHS_MAX)]
    if not digests:
        return {}
    keys = tuple(redis_keys.epoch_key(trust.domain, sha256) for sha256 in digests)
    raws, results = await peer_reads.read_unverified(peers, keys)
    epochs = {
        sha256: epoch.predicate
        for sha256 in digests
        for raw in raws
        if (epoch := peer_objects.open_linked(raw, sha256))
    }
    peers = peer_reads.answering(peers, results)
    blobs = await named_blobs.fetch_named(peers, trust, [*epochs.values()])
    of_policy = cache(lambda sha256: enforcement.of_policy(blobs.get(sha256)))
    words: dict[str, Enforcement] = {}
    for one in instances:
        mark, policy = one.body.epoch, one.body.policy_sha256
        if mark is None or policy is None:
            continue
        if (signed := epochs.get(mark.sha256)) is None:
            words[one.name] = UNKNOWN
        elif signed.enforcement == "observe":
            words[one.name] = OBSERVED
        elif of_policy(policy) == PARTLY_OBSERVED:
            words[one.name] = enforcement.of_policy(blobs[policy], one.member.key_id)
        else:
            words[one.name] = of_policy(policy)
    return words


async def read_epoch_warnings(
    peers: Sequence[Peer], trust: Trust, beats: Sequence[Beat]
) -> list[str]:
    """Return what has no effect in the newest epoch that verified beats name."""
    if not beats:
        return []
    sha256 = max((beat.body.epoch for beat in beats), key=lambda mark: mark.seq).sha256
    key = redis_keys.epoch_key(trust.domain, sha256)
    raws, _ = await peer_reads.read_unverified(peers, (key,))
    for raw in raws:
        if epoch := peer_objects.open_linked(raw, sha256):
            signed = epoch.predicate
            return divergence_warnings(signed.telemetry.max_diverged, signed.scope.instances)
    return []


def _is_settled(watch: AuthorityWatch, instances: Sequence[Instance]) -> bool:
    # If a sidecar finds a clock wrong, the clock of this machine helps to tell which one it is.
    doubted = {name for one in instances for name in one.figures.wrong_clocks}
    return all(
        one.beat is None
        or one.state is AuthorityState.SILENT
        or (one.has_signed and (one.name not in doubted or one.ahead_ms is not None))
        for one in watch.authorities
    )


def format_share(traffic: Traffic | None) -> str | None:
    """Return a text such as `12.5% of 80`, or None without requests."""
    if traffic is None or not traffic.requests:
        return None
    return f"{100 * traffic.denied_share:.1f}".removesuffix(".0") + f"% of {traffic.requests}"


def _cells(instance: Instance, enforcement: Enforcement | None) -> list[object]:
    row, is_silent = instance.row(), instance.state == SILENT
    denied = None if is_silent else format_share(instance.figures.recent)
    if denied and instance.report_age_ms >= OLD_FIGURES_MS:
        denied += f" ({instance.report_age_ms // 1000} s ago)"
    return [
        instance.name,
        row["service"],
        instance.state + (" (mirror)" if row["mirror"] else ""),
        row["epoch"],
        row["trust"],
        None if is_silent else f"{row['lease_ms_left']} ms",
        f"{instance.age_ms} ms",
        (instance.body.policy_sha256 or "")[:DIGEST_DIGITS] or None,
        enforcement,
        row["build"],
        denied,
        " ".join(instance.reasons) or None,
    ]
