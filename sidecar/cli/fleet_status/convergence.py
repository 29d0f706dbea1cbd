"""`--watch`: wait until the fleet serves under a new epoch, and fail if it denies more requests.

* An instance counts as soon as a new report says that its gate is open under the epoch or a later
  one.
* Only instances in the scope of the epoch are waited for. If the epoch lists its instances, those
  that don't report are included; otherwise an instance is ignored after ten seconds without report.
* The watch does not succeed while reports of the services in question are left out.
* After the last instance has arrived, requests are counted until there are enough for a comparison.
"""

import asyncio
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import click
from msgspec import UNSET

from sidecar import terminal
from sidecar.authority.fleet import SILENT, Row
from sidecar.authority.fleet_view import denials
from sidecar.authority.fleet_view.denials import Baseline, DenialCount, Result
from sidecar.authority.fleet_view.instances import Instance
from sidecar.cli.fleet_status import live_fleet, reports
from sidecar.cli.fleet_status.live_fleet import LiveFleet
from sidecar.cli.fleet_status.overview import format_share
from sidecar.cli.fleet_status.watch_display import Display, FleetView, make_display
from sidecar.cli.options.common_options import DURATION
from sidecar.cli.options.peer_options import PeerTarget
from sidecar.core.objects.epoch import Epoch
from sidecar.core.wording import list_names
from sidecar.runtime.host import clock
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import CliError

DEFAULT_MAX_DENIALS = 5.0
MAX_DENIALS = click.option(
    "--max-denials",
    default=DEFAULT_MAX_DENIALS,
    show_default="5",
    type=click.FloatRange(0, 100),
    metavar="POINTS",
    help="With --watch, exit with status 1 if the share of denied requests of a service rises by "
    "more than this many percentage points. The epoch stays in force. 100 permits any rise.",
)
COMPARE_FOR = click.option(
    "--compare-for",
    "compare_ms",
    type=DURATION,
    help="With --watch, count requests for this time, such as 2m, after all sidecars have adopted "
    "the epoch. By default, counting ends when there are enough requests, or after 5s.",
)


@dataclass(frozen=True, slots=True)
class DenialCheck:
    """How `--watch` compares denials.

    Attributes:
        max_points: The largest permitted rise, in percentage points.
        compare_ms: How long to count requests; None to stop when there are enough.
        before: The requests of each service before the epoch.
    """

    max_points: float = DEFAULT_MAX_DENIALS
    compare_ms: int | None = None
    before: Mapping[str, Baseline] = field(default_factory=dict)

    def with_baseline(self, target: PeerTarget) -> "DenialCheck":
        """Return this check with the requests that sidecars report now. Call it before signing."""
        members = target.run(
            lambda peers: reports.read_instances(peers, target.trust, clock.now().wall)
        )
        return replace(self, before=denials.baselines(member.report.body for member in members))


NO_BASELINE = DenialCheck()


def take_denial_check(values: dict[str, Any]) -> DenialCheck:
    """Remove the values of `MAX_DENIALS` and `COMPARE_FOR` from those of a command."""
    return DenialCheck(values.pop("max_denials"), values.pop("compare_ms"))


def watch_fleet(
    target: PeerTarget,
    epoch: Epoch,
    timeout_ms: int,
    output: str,
    check: DenialCheck = NO_BASELINE,
    services: Collection[str] = (),
) -> None:
    """Show the fleet until every instance in the scope of an epoch serves under it.

    Args:
        target: The peers to read reports from.
        epoch: The epoch.
        timeout_ms: How long to wait for the instances.
        output: `table` or `json`.
        check: How to compare denials.
        services: The services that the epoch changes; all if there is none.

    Raises:
        CliError: denials have risen, or the timeout expired; the message names the services or the
            instances.
    """
    live, display = make_display(output)
    # A listed key of another service would count as missing if its report were not read.
    scope = epoch.predicate.scope
    only = () if scope.instances else services or scope.services

    async def job(peers: Sequence[Peer]) -> tuple[FleetView, Sequence[Instance]]:
        fleet = LiveFleet(peers, target.trust.domain, only=only, quorum=target.trust.body.quorum)
        view = await _watch(fleet, epoch, services, timeout_ms, check, display)
        return view, [one for one in fleet.instances if _is_in_scope(one, epoch, services)]

    with live:
        view, instances = target.run(job)
    display.end(view)
    live_fleet.print_warnings(instances)
    _check_denials(view, check)
    if view.missing:
        raise CliError(
            f"{view.line} after {timeout_ms} ms; behind: {list_names(view.missing)}; the epoch "
            f"stays in force: wait longer with epochgate wait --epoch {epoch.seq}, or undo it with "
            "epochgate epoch rollback",
            terminal.TIMED_OUT,
        )


def _check_denials(view: FleetView, check: DenialCheck) -> None:
    if few := [one.service for one in view.denials if one.result is Result.TOO_FEW]:
        terminal.print_text(
            f"warning: denials of {list_names(few)} have risen, but there were too few "
            "requests to rule out chance; check again with epochgate status --fleet",
            err=True,
        )
    if view.risen:
        changes = [
            f"{one.service} (before: {format_share(one.before.traffic) or 'no requests'}, "
            f"now: {format_share(one.after)})"
            for one in view.risen
        ]
        raise CliError(
            f"epoch {view.number}: the share of denied requests rose by more than "
            f"{check.max_points:g} percentage points for {list_names(changes)}; the epoch "
            "stays in force: undo it with epochgate epoch rollback, or permit an intended rise "
            "with --max-denials"
        )


def view_fleet(
    instances: Sequence[Instance], epoch: Epoch, elapsed_ms: int, services: Collection[str] = ()
) -> FleetView:
    """Return which of these instances serve under an epoch."""
    roster = epoch.predicate.scope.instances
    rows: list[Row] = []
    missing = []
    for one in instances:
        is_gone = one.is_gone and one.member.key_id not in roster
        is_counted = _is_in_scope(one, epoch, services) and not is_gone
        holds = _serves_epoch(one, epoch) if is_counted else None
        rows.append({**one.row(), "holds": holds, "gone": is_gone})
        if holds is False:
            missing.append(one.describe())
    for key_id in sorted(set(roster) - {one.member.key_id for one in instances}):
        rows.append(_silent_row(f"key {key_id[:16]}"))
        missing.append(f"key {key_id[:16]} (does not report)")
    serving = sum(row["holds"] is True for row in rows)
    return FleetView(
        epoch.seq, rows, missing or ([] if serving else ["nobody reports"]), serving, elapsed_ms
    )


async def _watch(
    fleet: LiveFleet,
    epoch: Epoch,
    services: Collection[str],
    timeout_ms: int,
    check: DenialCheck,
    display: Display,
) -> FleetView:
    loop, count = asyncio.get_running_loop(), DenialCount(check.before, check.max_points / 100)
    began_s = loop.time()
    timeout_s = began_s + timeout_ms / 1000
    counting_s = (denials.COUNT_MAX_MS if check.compare_ms is None else check.compare_ms) / 1000
    arrived_s: float | None = None
    await fleet.settle()
    while True:
        for one in fleet.instances:
            if _is_in_scope(one, epoch, services):
                count.add(
                    one.body, serves_epoch=_serves_epoch(one, epoch), valid_ms=one.unchanged_ms
                )
        elapsed_ms = round(((arrived_s or loop.time()) - began_s) * 1000)
        view = view_fleet(fleet.instances, epoch, elapsed_ms, services)
        gaps = fleet.list_gaps(frozenset(epoch.predicate.scope.instances))
        view = replace(view, missing=[*view.missing, *gaps], denials=count.compare())
        display.update(view)
        if any(one.has_clearly_risen for one in view.denials):
            return view
        ends_s = timeout_s
        if not view.missing:
            if check.compare_ms is None and all(one.is_clearly_fine for one in view.denials):
                return view
            arrived_s = arrived_s or loop.time()
            ends_s = arrived_s + counting_s
        elif arrived_s is not None:  # an instance has closed or started during the count
            ends_s = max(timeout_s, arrived_s + counting_s)
        if not await fleet.poll(ends_s):
            return view


def _silent_row(name: str) -> Row:
    return {
        "instance": name,
        "epoch": None,
        "policy": None,
        "state": SILENT,
        "reasons": [],
        "faults": [],
        "age_ms": None,
        "report_age_ms": None,
        "holds": False,
        "gone": False,
    }


def _is_in_scope(instance: Instance, epoch: Epoch, services: Collection[str]) -> bool:
    report, scope = instance.body, epoch.predicate.scope
    limits: tuple[tuple[str, Collection[str]], ...] = (
        (report.service, services),
        (report.service, scope.services),
        (report.region, scope.regions),
        (instance.member.key_id, scope.instances),
    )
    return all(not permitted or value in permitted for value, permitted in limits)


def _serves_epoch(instance: Instance, epoch: Epoch) -> bool:
    report, signed = instance.body, epoch.predicate
    if not instance.is_running or report.epoch is None:
        return False
    if report.epoch.sha256 != epoch.sha256:
        return report.epoch.seq > epoch.seq
    if signed.services is not UNSET:
        return True  # the service may have a policy and routes of its own
    wanted = (signed.policy.sha256, signed.routes.sha256)
    return (report.policy_sha256, report.routes_sha256) == wanted
