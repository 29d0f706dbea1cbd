"""`epochgate epoch rollback`: issue a new epoch with the settings of an earlier one.

The new epoch gets the next number, because numbers only grow. Routes, services and policies that
only the later epochs had are removed without a confirmation, and printed.
"""

import dataclasses
from collections.abc import Sequence

import click

from sidecar.authority.signing import epoch_diff, object_signer, peer_objects, service_entries
from sidecar.authority.signing.epoch_plan import EpochPlan, ServiceEntries
from sidecar.authority.signing.newest_epoch import NewestEpoch
from sidecar.authority.signing.peer_objects import HISTORY_MAX
from sidecar.cli.epoch import entries
from sidecar.cli.epoch.issuance import IssueOptions, issue_epoch, issue_options
from sidecar.cli.options.common_options import DURATION
from sidecar.cli.options.service_option import for_option
from sidecar.core.objects.epoch import Epoch, Predicate
from sidecar.core.rules.epoch_removals import ALL_ENTRIES
from sidecar.runtime.sync.peer_failures import CeremonyError

EXAMPLE = """\b
Example:
  epochgate epoch rollback --to 1 --dry-run
  epochgate epoch rollback --to 1 --watch --reason "incident 7"
"""


@click.command(epilog=EXAMPLE)
@issue_options
@for_option(
    "Restore only the entry of this service. Everything else stays as it is. Can be repeated.",
    multiple=True,
)
@click.option(
    "--to",
    "number",
    type=click.IntRange(1),
    metavar="N",
    show_default="the last epoch whose settings differ from the current ones",
    help="Restore the settings of the epoch with this number.",
)
@click.option(
    "--not-after",
    "life_ms",
    type=DURATION,
    show_default="lifetime of the newest epoch",
    help="Time until the new epoch expires, such as 24h or 30d.",
)
@click.option(
    "--reason",
    default="",
    show_default="rollback to epoch N",
    help="Reason for the rollback, as free text. The signed epoch contains this text.",
)
def rollback(
    *,
    options: IssueOptions,
    for_services: tuple[str, ...],
    number: int | None,
    life_ms: int | None,
    reason: str,
) -> None:
    """Restore the settings of an earlier epoch.

    The command prints the changes, then signs and publishes a new epoch with the policy, route
    table, scope and requirements of the earlier epoch. `epochgate epoch history` lists the earlier
    epochs.

    Without --for, the entries of all services return to the earlier epoch as well.

    Exit status 75: the command was given the peers of several regions, and the epoch may not have
    reached one of them. `epochgate peers repair` completes the delivery. 69: too few peers of a
    region answer.
    """
    if for_services and life_ms is not None:
        entries.check_options({"life_ms"})

    async def planned(before: NewestEpoch) -> EpochPlan:
        target = await _find_target(before, number, for_services)
        current = before.plan
        assert before.epoch is not None, "it has a target"
        assert current is not None, "likewise"
        earlier = await service_entries.read_entries(
            before.peers, before.trust, target, for_services
        )
        if for_services:
            kept = current.entries.without(*for_services)
            merged = ServiceEntries(
                {**kept.by_service, **earlier.by_service}, {**kept.blobs, **earlier.blobs}
            )
            plan = dataclasses.replace(current, entries=merged)
        else:
            blobs = await peer_objects.read_policy_and_routes(before.peers, before.trust, target)
            profile = await peer_objects.read_profile(before.peers, before.trust, target)
            plan = dataclasses.replace(_repeat_epoch(target, blobs, profile), entries=earlier)
        lost, _ = service_entries.list_removals(current, plan)
        if len(lost) > 1 and not plan.entries.by_service:
            lost = [ALL_ENTRIES]  # thousands of names would not fit into an epoch
        whose = f" of {', '.join(for_services)}"[:400] if for_services else ""
        return dataclasses.replace(
            plan,
            reason=reason or f"rollback{whose} to epoch {target.seq}",
            life_ms=before.next_life_ms(life_ms),
            removes=(*object_signer.list_removals(plan, before.epoch, before.blobs), *lost),
        )

    issue_epoch(options, planned, signed_before=True, for_services=for_services)


async def _find_target(
    before: NewestEpoch, number: int | None, for_services: Sequence[str]
) -> Epoch:
    newest = before.epoch
    if newest is None:
        raise CeremonyError("the peers have no epoch to return to")
    if number is not None and number >= newest.seq:
        raise CeremonyError(f"--to {number}: must be less than {newest.seq}, the newest epoch")
    limit = HISTORY_MAX if number is None else newest.seq - number + 1
    chain = await peer_objects.read_history(before.peers, before.trust, newest, limit)

    async def terms(epoch: Epoch) -> object:
        if for_services:
            return await service_entries.read_index(before.peers, before.trust, epoch, for_services)
        return _comparable_terms(epoch.predicate)

    current = await terms(newest)
    for epoch in chain[1:]:
        if epoch.seq == number if number is not None else await terms(epoch) != current:
            return epoch
    last = chain[-1].seq
    if number is None and last == 1:
        whose = f" for {', '.join(for_services)}" if for_services else ""
        raise CeremonyError(f"all epochs before {newest.seq} have the same settings{whose}")
    raise CeremonyError(
        f"epoch {last} is the oldest on the peers; issue an epoch from the earlier files instead: "
        "epochgate epoch issue --policy FILE --routes FILE"
    )


def _repeat_epoch(
    target: Epoch, blobs: tuple[bytes | None, bytes | None], profile: bytes | None
) -> EpochPlan:
    policy, routes = blobs
    if policy is None or routes is None:
        refs = (
            ("policy", policy, target.predicate.policy),
            ("routes", routes, target.predicate.routes),
        )
        missing = " and ".join(
            f"{name} sha256:{ref.sha256}" for name, raw, ref in refs if raw is None
        )
        raise CeremonyError(
            f"no peer has {missing} of epoch {target.seq}; publish the original file again "
            "(epochgate policy publish FILE), then repeat this command"
        )
    return epoch_diff.plan_from_epoch(target.predicate, policy, routes, profile)


def _comparable_terms(says: Predicate) -> object:
    # The digests stand for the policy and the routes. Another lifetime doesn't count as a change.
    plan = dataclasses.replace(epoch_diff.plan_from_epoch(says, b"", b""), life_ms=0)
    return plan, says.policy.sha256, says.routes.sha256, says.profile.sha256, says.services
