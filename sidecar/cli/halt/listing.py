"""`epochgate halts`: list halts with their clears and signers, and what they did in audit logs."""

from collections.abc import Callable, Sequence
from functools import lru_cache
from pathlib import Path

import click
import msgspec

from sidecar import terminal
from sidecar.audit.read import journal_set, verifier
from sidecar.audit_report.governance import Governance
from sidecar.audit_report.period import Period
from sidecar.audit_report.stops import coverage
from sidecar.audit_report.stops.catalog import Catalog
from sidecar.audit_report.stops.collector import StopCollector
from sidecar.audit_report.stops.coverage import Coverage
from sidecar.audit_report.stops.section import add_history
from sidecar.audit_report.stops.stop import Counts, Effect, Moment, Order, Stop
from sidecar.authority.evidence.history import order_signers
from sidecar.authority.signing import peer_objects, regions
from sidecar.authority.signing.peer_holdings import HoldingsReader
from sidecar.authority.signing.peer_orders import PeerOrders, read_all_orders
from sidecar.cli.halt import delivery
from sidecar.cli.options.common_options import EXISTING_FOLDER, output_option
from sidecar.cli.options.governance_options import GOVERNANCE, GovernanceOptions
from sidecar.cli.options.journal_options import progress_reporter, read_stored_key
from sidecar.cli.options.peer_options import PeerOptions, PeerTarget, find_trust_file, peer_options
from sidecar.cli.options.period_options import period_options
from sidecar.cli.output.next_command import format_command
from sidecar.cli.output.unreached_regions import REPAIR
from sidecar.core.log.record import Record
from sidecar.core.objects.epoch import Predicate
from sidecar.core.objects.halt import OrderSet
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.core.wording import format_time_ms
from sidecar.runtime.host import clock
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.peer_failures import OK, explain_failures
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import CliError

EXAMPLE = """\b
Example:
  epochgate halts
  epochgate halts --audit AUDIT_FOLDER --since 7d
"""

_EFFECT_HEADERS = ("log", "obeyed", "delay", "resumed", "refused", "cut", "passed before")


@click.command(epilog=EXAMPLE)
@peer_options
@click.option(
    "--audit",
    "logs",
    type=EXISTING_FOLDER,
    multiple=True,
    metavar="FOLDER",
    help="Folder with audit logs or exports, at any depth. The command shows what each "
    "halt did in them. Can be repeated.",
)
@GOVERNANCE
@period_options
@output_option
def halts(
    *,
    options: PeerOptions,
    logs: tuple[Path, ...],
    governance_folders: tuple[Path, ...],
    period: Period,
    output: str,
) -> None:
    """List all halts, oldest first, with their clears and who signed them.

    The list includes cleared halts. It also includes test halts, which stop nothing. The peers keep
    test halts for five minutes, and ended halts until `epochgate clear --compact`. "Signed by" is
    what the signatures prove. "Says it is" is the text of --by, which proves nothing. The halts and
    clears are read from the peers, or with --governance from the records of the authorities.
    --since and --until select the halts that were in force at some time in between.

    With --audit, the command also shows when each sidecar obeyed and resumed, how many requests it
    refused and cut, and how many passed between the signing and the effect. With --audit or
    --governance, it also lists quarantines.

    Exit status 80: a log does not verify, or a request was permitted in spite of a halt. 75: the
    command was given the peers of several regions, and one of them was not read or lacks a halt
    that is in force.
    """
    catalog, faults, region_problem = Catalog(), list[str](), None
    in_scope = coverage.from_governance(Governance())
    if governance_folders:
        trust_file = find_trust_file(options.trust_file, options.config)
        governance = GovernanceOptions(governance_folders, trust_file).load(period)
        add_history(catalog, governance.history, period)
        faults += governance.faults
        in_scope = coverage.from_governance(governance)
    elif options.config or options.peers or not logs:
        target = options.resolve()
        found = target.run(lambda peers: read_all_orders(peers, target.trust, clock.now().wall))
        region_problem = _add_from_peers(catalog, target, found)
        in_scope = _coverage_from_peers(target, found)
    collector = StopCollector(period, catalog, in_scope)
    faults += _read_logs(logs, collector)
    section = collector.section()
    has_records = bool(logs or governance_folders)
    stops = [stop for stop in section.stops if has_records or stop.halt is not None]
    if output == "json":
        terminal.print_json([stop_as_json(stop, has_logs=bool(logs)) for stop in stops])
    else:
        print_stops(stops, has_logs=bool(logs))
    for limit in section.limits:
        terminal.print_text(f"note: {limit}", err=True)
    if faults := [*faults, *section.faults]:
        for fault in faults[:-1]:
            terminal.print_text(f"error: halts: {fault}", err=True)
        raise CliError(f"halts: {faults[-1]}", terminal.VERIFICATION_FAILED)
    if region_problem is not None:
        raise CliError(f"halts: {region_problem}", terminal.INCOMPLETE)


def _coverage_from_peers(target: PeerTarget, found: PeerOrders) -> Coverage:
    """Return a comparison that reads files from the answering peers when it needs them."""
    trust = found.trust

    def find_epoch(sha256: str) -> Predicate | None:
        keys = (redis_keys.epoch_key(trust.domain, sha256),)
        raws, _ = target.run(lambda peers: peer_reads.read_unverified(answering(peers), keys))
        epochs = filter(None, (peer_objects.open_linked(raw, sha256) for raw in raws))
        return next((epoch.predicate for epoch in epochs), None)

    def find_blob(sha256: str) -> bytes | None:
        blobs = target.run(lambda peers: peer_objects.read_blobs(answering(peers), trust, [sha256]))
        return blobs.get(sha256)

    def answering(peers: Sequence[Peer]) -> Sequence[Peer]:
        return peer_reads.answering(peers, found.results)

    cached = lru_cache(coverage.FILES_MAX)
    return Coverage(cached(find_epoch), cached(find_blob))


def _add_from_peers(catalog: Catalog, target: PeerTarget, found: PeerOrders) -> str | None:
    """Add the orders on the peers. Return why the list may not hold for each region, or None."""
    answered, need = found.answered, found.trust.body.quorum.r
    if not answered:
        why = explain_failures(found.results)
        raise CliError(f"halts: no peer answered {why}", terminal.UNAVAILABLE)
    if answered < need:
        terminal.print_text(
            f"warning: halts: {answered} of {need} needed peers answered; halts may be missing "
            f"{explain_failures(found.results)}",
            err=True,
        )
    doubtful = {order.body.clears or order.body.halt_id for order in found.outdated.orders}
    for halt_id in sorted(doubtful & {order.body.halt_id for order in found.orders.active}):
        terminal.print_text(
            f"warning: halts: trust version {found.trust.version} does not accept the key of halt "
            f"{halt_id} or of its clear, so sidecars may disagree about this halt; end it with: "
            f"{delivery.clear_command(found.trust, halt_id)}",
            err=True,
        )
    orders = found.orders.union(found.outdated.with_drills)
    void = {order.sha256 for order in found.outdated.with_drills}
    for order in orders.with_drills:
        catalog.add_signed(order, order_signers(found.chain, order), is_void=order.sha256 in void)
    if orders.compacted_by is not None:
        _print_compaction(orders, found.trust, is_void=orders.compacted_by.sha256 in void)
    if unread := regions.describe_unread(found.results, found.trust.body.quorum):
        return f"the list may be incomplete, because {unread}"
    if regions.has_several(found.results, found.trust.body.quorum) and found.orders.active:
        return target.run(lambda peers: _describe_undelivered(peers, found))
    return None


def _print_compaction(orders: OrderSet, trust: Trust, *, is_void: bool) -> None:
    terminal.print_text(
        f"note: a compaction has replaced earlier test halts and {len(orders.compaction.halts)} "
        "ended halts on the peers; to list them, use --governance",
        err=True,
    )
    if is_void:
        keys = ("resume", trust.role_keys(Role.RESUME).threshold)
        terminal.print_text(
            f"warning: halts: trust version {trust.version} does not accept the keys of this "
            "compaction, so new sidecars deny all requests (EG907); sign it again with: "
            f"{format_command('clear', '--compact', keys=keys)}",
            err=True,
        )


async def _describe_undelivered(peers: Sequence[Peer], found: PeerOrders) -> str | None:
    quorum = found.trust.body.quorum
    answering = peer_reads.answering(peers, found.results)
    reader = HoldingsReader(answering, found.trust, clock.now().wall)
    await reader.read_orders()
    for halt in reader.links.orders.active:
        results = dict.fromkeys(found.results, "unknown")
        results |= {
            peer: OK for peer, held in reader.holdings.items() if halt.sha256 in held.orders
        }
        if lacking := regions.find_unreached(results, quorum, quorum.w):
            return (
                f"{', '.join(lacking)} may form a region that lacks halt {halt.body.halt_id} and "
                f"goes on serving; run: {format_command(*REPAIR)}"
            )
    return None


def _read_logs(folders: Sequence[Path], collector: StopCollector) -> list[str]:
    """Verify the logs, give their records to the collector, and return what is wrong with them."""
    faults = []
    keys = {log: read_stored_key(log) for log in journal_set.find_distinct(folders)}
    names = {log: key.name if key else journal_set.claimed_name(log) for log, key in keys.items()}
    # The log of a follower has the orders, and its name comes before those of its workers.
    previous = None
    for log in sorted(keys, key=lambda log: (names[log], log)):
        name = names[log]
        if not name or name == previous:
            problem = "another folder has other records of this log" if name else "it has no name"
            faults.append(f"{log} was left out, because {problem}; see: epochgate audit verify")
            continue
        previous = name

        def begin_reading(name: str = name) -> Callable[[Record], None]:
            collector.begin_log(name)
            return collector.add

        report = verifier.verify(log, keys[log], progress_reporter(), begin_reading)
        if report.fault is not None:
            faults.append(
                f"{log} does not verify, so its numbers may be wrong or incomplete: "
                f"{report.fault.why}; see: epochgate audit verify"
            )
        elif not report.verified:
            terminal.print_text(f"note: {log}: no signed checkpoint covers the records", err=True)
    terminal.show_progress("")
    return faults


def print_stops(stops: Sequence[Stop], *, has_logs: bool) -> None:
    """Print stops for people. Drills get details only if logs were read."""
    terminal.table(["id", "scope", "state", "when", "reason"], map(_row, stops))
    for stop in stops:
        if stop.kind == "drill" and not has_logs:
            continue
        scope = f" of {stop.scope}" if stop.scope not in ("", "global", "drill") else ""
        terminal.print_text("", f"{stop.kind} {stop.id}{scope}")
        if stop.halt is not None:
            _print_order("ordered", stop.halt, stop.halt.issued_at)
        for clear in stop.clears:
            _print_order("cleared", clear, clear.recorded_at or stop.cleared_at)
        if has_logs:
            _print_effects(stop)


def stop_as_json(stop: Stop, *, has_logs: bool) -> dict[str, object]:
    """Return a stop as JSON values. Without logs, it has no effects and no counts."""
    kind, _, value = (stop.scope or stop.kind).partition(":")
    fields: dict[str, object] = msgspec.to_builtins(stop)
    wanted = (
        "kind",
        "halt",
        "clears",
        *(("effects", "effects_left_out", "counts") if has_logs else ()),
    )
    return {
        "id": stop.id,
        "scope": kind,
        "value": value,
        "state": stop.state,
        "issued_at": stop.began_at,
        "cleared_at": stop.cleared_at,
        "requested_by": stop.halt and stop.halt.says_it_is,
        "reason": stop.halt and stop.halt.reason,
        **{name: fields[name] for name in wanted},
    }


def _row(stop: Stop) -> list[object]:
    when, reason = format_time_ms(stop.began_at), stop.halt and stop.halt.reason
    return [stop.id, stop.scope or stop.kind, stop.state, when, reason]


def _print_order(title: str, order: Order, at_ms: int | None) -> None:
    drafted = [("  drafted", format_time_ms(order.issued_at))] * (at_ms != order.issued_at)
    for name, value in (
        (title, "at a time that only the logs show" if at_ms is None else format_time_ms(at_ms)),
        *drafted,
        ("  signed by", order.signed_by or "not known"),
        ("  says it is", order.says_it_is),
        ("  reason", order.reason),
    ):
        terminal.print_text(f"  {name + ':':14}{value}")
    if order.is_void:
        terminal.print_text("    This clear no longer counts, because its keys were revoked.")


def _print_effects(stop: Stop) -> None:
    if not stop.effects:
        terminal.print_text("  None of these logs belongs to a sidecar that it concerned.")
        return
    terminal.print_text()
    rows = [_effect_row(effect) for effect in stop.effects]
    if stop.kind == "drill":
        terminal.table(["log", "received", "delay"], (row[:3] for row in rows))
    else:
        total = [["all", "", "", "", *_counts(stop.counts)]] if len(rows) > 1 else []
        terminal.table(_EFFECT_HEADERS, [*rows, *total])
    if stop.effects_left_out:
        terminal.print_text(f"{stop.effects_left_out} more logs are counted, but not listed.")
    for effect in stop.effects:
        if effect.note:
            terminal.print_text(f"{_name(effect)}: {effect.note}")


def _effect_row(effect: Effect) -> list[object]:
    delay = None if effect.delay_ms is None else f"{effect.delay_ms} ms"
    times = (_time(effect.obeyed), delay, _time(effect.resumed))
    return [_name(effect), *times, *_counts(effect.counts)]


def _counts(counts: Counts) -> tuple[object, ...]:
    maybe = f", perhaps {counts.maybe_passed_before} more" if counts.maybe_passed_before else ""
    return counts.refused, counts.cut, f"{counts.passed_before}{maybe}"


def _name(effect: Effect) -> str:
    return effect.log.rpartition("/")[2]


def _time(moment: Moment | None) -> str | None:
    return None if moment is None else format_time_ms(moment.at)
