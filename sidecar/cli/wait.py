"""`epochgate wait`: wait until the fleet serves under an epoch."""

import asyncio
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from typing import NamedTuple

import click

from sidecar import terminal
from sidecar.authority.fleet_view.instances import Instance
from sidecar.authority.signing import peer_objects
from sidecar.cli.fleet_status import live_fleet
from sidecar.cli.fleet_status.live_fleet import LiveFleet
from sidecar.cli.options.common_options import DURATION, output_option
from sidecar.cli.options.peer_options import PeerOptions, peer_options
from sidecar.core.objects.trust import Role
from sidecar.core.wording import list_names
from sidecar.runtime.host import clock
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import CliError

_NOBODY = "nobody reports"

EXAMPLE = """\b
Example:
  epochgate wait --epoch 1 --all --timeout 60s
"""


@click.command(epilog=EXAMPLE)
@peer_options
@click.option(
    "--epoch",
    "number",
    required=True,
    type=click.IntRange(1),
    help="Number of the epoch to wait for.",
)
@click.option(
    "--all",
    "everybody",
    is_flag=True,
    help="Wait for every sidecar that the newest epoch lists, even if the sidecar sends "
    "no reports. `epochgate epoch issue --instance` creates this list. Without a "
    "list, --all has no effect.",
)
@click.option(
    "--service",
    "services",
    multiple=True,
    metavar="NAME",
    help="Wait only for the sidecars of this service. Repeat the option for several services.",
)
@click.option(
    "--timeout",
    "timeout_ms",
    default="60s",
    show_default=True,
    type=DURATION,
    help="Maximum time to wait, such as 60s or 5m.",
)
@output_option
def wait(
    *,
    options: PeerOptions,
    number: int,
    everybody: bool,
    services: tuple[str, ...],
    timeout_ms: int,
    output: str,
) -> None:
    """Wait until every sidecar has adopted an epoch and its gate is open.

    A sidecar counts after it has sent a new report. The command does not wait for sidecars that
    already use a later epoch. It also ignores sidecars that shut down or have not reported for ten
    seconds. If --timeout expires first, the command lists the sidecars that are behind and exits
    with status 124. It does the same if it cannot read the reports of all sidecars, for example
    because the peers of one region do not answer.
    """
    if everybody and services:
        raise click.UsageError("--all waits for listed sidecars of any service; omit --service")
    target = options.resolve()

    async def job(peers: Sequence[Peer]) -> tuple[_Progress, str]:
        now = clock.now().wall
        trust = await peer_reads.find_newest_trust(peers, target.trust, now)
        newest = (await peer_objects.read_state(peers, trust, now, trust.body.quorum.r)).newest
        roster = frozenset(() if newest is None else newest.predicate.scope.instances)
        ends_s = asyncio.get_running_loop().time() + timeout_ms / 1000
        issuers, quorum = trust.keys[Role.BEAT], trust.body.quorum
        fleet = LiveFleet(peers, trust.domain, services, issuers, quorum=quorum)
        progress = await _wait_for_epoch(fleet, number, roster, everybody=everybody, ends_s=ends_s)
        return progress, fleet.reader.timeout_advice

    try:
        (serving, missing, gone, gaps), advice = target.run(job)
    except CeremonyError as error:
        raise CliError(f"wait: {error}", terminal.BAD_DATA) from None
    live_fleet.print_warnings([*serving, *gone])
    if output == "json":
        terminal.print_json(
            {
                "epoch": number,
                "reached": [one.name for one in serving],
                "missing": missing + gaps,
                "ignored": [one.name for one in gone],
            }
        )
    if gaps:
        raise CliError(
            f"wait: epoch {number}: cannot look at all sidecars after {timeout_ms} ms: "
            f"{'; '.join(gaps)}; {len(serving)} serve, and {len(set(missing) - {_NOBODY})} do not; "
            f"{live_fleet.GAP_ADVICE}",
            terminal.TIMED_OUT,
        )
    if missing:
        raise CliError(
            f"wait: epoch {number}: {len(serving)} of {len(serving) + len(missing)} after "
            f"{timeout_ms} ms; behind: {list_names(missing)}{advice}",
            terminal.TIMED_OUT,
        )
    if output != "json":
        terminal.print_text(f"epoch {number}: {len(serving)} of {len(serving)}")


class _Progress(NamedTuple):
    serving: list[Instance]
    missing: list[str]  # each with its state
    gone: list[Instance]
    gaps: list[str]  # why further sidecars may exist


async def _wait_for_epoch(
    fleet: LiveFleet, number: int, roster: AbstractSet[str], *, everybody: bool, ends_s: float
) -> _Progress:
    printed = ""
    await fleet.settle()
    while True:
        progress = _count(fleet.instances, number, roster, everybody=everybody)
        progress.gaps.extend(fleet.list_gaps(roster))
        if not progress.missing and not progress.gaps:
            return progress
        behind = 0 if progress.missing == [_NOBODY] else len(progress.missing)
        line = f"epoch {number}: {len(progress.serving)} of {len(progress.serving) + behind}"
        line += "".join(f"; {gap}" for gap in progress.gaps[:1])
        if line != printed:
            terminal.print_text(line, err=True)
            printed = line
        if not await fleet.poll(ends_s):
            return progress


def _count(
    instances: Sequence[Instance], number: int, roster: AbstractSet[str], *, everybody: bool
) -> _Progress:
    progress = _Progress([], [], [], [])
    for one in instances:
        if roster and one.member.key_id not in roster:
            continue
        if one.is_gone and not (everybody and roster):
            progress.gone.append(one)
        elif one.is_running and one.body.epoch is not None and one.body.epoch.seq >= number:
            progress.serving.append(one)
        else:
            progress.missing.append(one.describe())
    if everybody:
        unseen = sorted(roster - {one.member.key_id for one in instances})
        progress.missing.extend(f"key {key_id[:16]} (does not report)" for key_id in unseen)
    if not progress.serving and not progress.missing:
        progress.missing.append(_NOBODY)
    return progress
