"""`epochgate epoch renew`: sign the content of the newest epoch again, with a new end."""

from dataclasses import replace

import click

from sidecar.authority.signing.epoch_plan import EpochPlan
from sidecar.authority.signing.newest_epoch import NewestEpoch
from sidecar.cli.epoch.issuance import IssueOptions, issue_epoch, issue_options
from sidecar.cli.options.common_options import DURATION
from sidecar.runtime.sync.peer_failures import CeremonyError

EXAMPLE = """\b
Example:
  epochgate epoch renew
  epochgate epoch renew --draft renewal.json
  epochgate epoch renew --expires 30d --config authority.yaml \\
    --key keys/offline/holder-1/epoch-1.key \\
    --key keys/offline/holder-2/epoch-2.key
"""


@click.command(epilog=EXAMPLE)
@issue_options
@click.option(
    "--not-after",
    "life_ms",
    type=DURATION,
    show_default="lifetime of the newest epoch",
    help="Time until the new epoch expires, such as 24h or 365d.",
)
@click.option(
    "--reason",
    default="",
    show_default="renewal of epoch N",
    help="Reason for the renewal, as free text. The signed epoch contains this text.",
)
def renew(*, options: IssueOptions, life_ms: int | None, reason: str) -> None:
    """Sign the newest epoch again, so that it expires later.

    The new epoch has the next number and the same policy, route table, profile, scope and
    requirements. Its lifetime begins now. The command also works after the epoch has expired.

    Exit status 75: the command was given the peers of several regions, and the epoch may not have
    reached one of them. `epochgate peers repair` completes the delivery. 69: too few peers of a
    region answer.
    """

    async def planned(before: NewestEpoch) -> EpochPlan:
        if before.epoch is None or before.plan is None:
            raise CeremonyError(
                "the peers have no epoch to renew; issue the first: epochgate epoch issue --help"
            )
        return replace(
            before.plan,
            life_ms=before.next_life_ms(life_ms),
            reason=reason or f"renewal of epoch {before.epoch.seq}",
        )

    issue_epoch(options, planned, signed_before=True)
