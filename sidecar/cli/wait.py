"""`epochgate wait`: wait until the fleet serves under an epoch."""

import asyncio
from collections.abc import Sequence

import click

from sidecar import clock
from sidecar.authority.fleet import FleetReader, members_in_roster
from sidecar.authority.signing import peer_objects
from sidecar.authority.signing.object_signer import CeremonyError
from sidecar.cli.fleet_status import reports
from sidecar.cli.options.common_options import DURATION, output_option
from sidecar.cli.options.peer_options import PeerOptions, peer_options
from sidecar.cli.output import console
from sidecar.cli.output.console import CliError
from sidecar.core.decision.snapshot import State
from sidecar.core.issuer.fleet import Member
from sidecar.core.objects.epoch import Epoch
from sidecar.sync.redis_client import Peer

EXAMPLE = """\b
Example:
  epochgate wait --epoch 1 --all --timeout 60s --config authority.yaml
"""


@click.command(epilog=EXAMPLE)
@peer_options
@click.option("--epoch", "number", required=True, type=click.IntRange(1),
              help="Number of the epoch to wait for.")  # fmt: skip
@click.option("--all", "everybody", is_flag=True,
              help="Wait for every sidecar that the newest epoch lists, even if the sidecar sends "
                   "no reports. `epochgate epoch issue --instance` creates this list. Without a "
                   "list, --all has no effect.")  # fmt: skip
@click.option("--timeout", "timeout_ms", default="60s", show_default=True, type=DURATION,
              help="Maximum time to wait, such as 60s or 5m.")  # fmt: skip
@output_option
def wait(
    *, options: PeerOptions, number: int, everybody: bool, timeout_ms: int, output: str
) -> None:
    """Wait until every sidecar has adopted an epoch.

    The command does not wait for sidecars that already use a later epoch. It also ignores sidecars
    that have not reported for ten seconds. If --timeout expires first, the command lists the
    sidecars that are behind and exits with status 124.
    """
    target = options.resolve()

    async def job(peers: Sequence[Peer]) -> tuple[list[Member], list[str]]:
        now = clock.now().wall
        trust = await peer_objects.find_newest_trust(peers, target.trust, now)
        newest = (await peer_objects.read_state(peers, trust, now, trust.body.quorum.r)).newest
        ends_s = asyncio.get_running_loop().time() + timeout_ms / 1000
        watch = FleetReader(peers, target.trust.domain)
        return await _wait_for_epoch(watch, number, newest, everybody=everybody, ends_s=ends_s)

    try:
        serving, missing = target.run(job)
    except CeremonyError as error:
        raise CliError(f"wait: {error}", console.BAD_DATA) from None
    if output == "json":
        console.print_json({
            "epoch": number, "reached": [member.name for member in serving], "missing": missing,
        })  # fmt: skip
    if missing:
        raise CliError(
            f"wait: epoch {number}: {len(serving)} of {len(serving) + len(missing)} after "
            f"{timeout_ms} ms; behind: {', '.join(missing)}",
            console.TIMED_OUT,
        )
    if output != "json":
        console.print_text(f"epoch {number}: {len(serving)} of {len(serving)}")


async def _wait_for_epoch(
    watch: FleetReader, number: int, newest: Epoch | None, *, everybody: bool, ends_s: float
) -> tuple[list[Member], list[str]]:
    """Return who serves under the epoch, and after the timeout the names of all others."""
    serving: list[Member] = []
    missing = ["nobody reports"]
    printed = ""
    while (members := await reports.poll_reports(watch, ends_s)) is not None:
        counted = members_in_roster(members, newest)
        serving = [member for member in counted if _is_serving(member, number)]
        missing = [
            reports.describe_lag(member) for member in counted if not _is_serving(member, number)
        ]
        if everybody and newest is not None:
            key_ids = {member.key_id for member in counted}
            silent = sorted(set(newest.predicate.scope.instances) - key_ids)
            missing += [f"key {key_id[:16]} (does not report)" for key_id in silent]
        if serving and not missing:
            break
        if not counted and not missing:
            missing = ["nobody reports"]
        line = f"epoch {number}: {len(serving)} of {len(counted)}"
        if line != printed:
            console.print_text(line, err=True)
            printed = line
    return serving, missing


def _is_serving(member: Member, number: int) -> bool:
    report = member.report.body
    return (
        report.state == State.RUNNING.value
        and report.epoch is not None
        and report.epoch.seq >= number
    )
