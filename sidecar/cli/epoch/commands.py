"""`epochgate epoch`: the group of commands, and `epoch issue`."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import click
from click.core import ParameterSource

from sidecar.authority.signing.epoch_plan import DENY_ALL_PLAN, EpochPlan
from sidecar.authority.signing.newest_epoch import NewestEpoch
from sidecar.cli.epoch import entries
from sidecar.cli.epoch.issuance import IssueOptions, issue_epoch, issue_options
from sidecar.cli.epoch.plan.commands import plan as plan_command
from sidecar.cli.epoch.renew import renew
from sidecar.cli.epoch.rollback import rollback
from sidecar.cli.epoch.show import history, show, verify
from sidecar.cli.options.common_options import DURATION, Word
from sidecar.cli.options.digest_options import (
    RUNTIME_OPTIONS,
    merge_runtime,
    runtime_options,
    take_runtime,
)
from sidecar.cli.options.file_or_digest import (
    ARTEFACT,
    METAVAR,
    POLICY,
    PROFILE,
    PROFILE_ARTEFACT,
    ROUTES,
    ArtefactKind,
    BytesOrDigest,
    FileOrDigest,
    build_file,
    fetch_artefact,
)
from sidecar.cli.options.service_option import for_option
from sidecar.core.objects.epoch import Runtime
from sidecar.core.rules.epoch_removals import ALL_ENTRIES, lists_any_entry
from sidecar.core.rules.profile import BASELINE
from sidecar.runtime.sync.peer_failures import CeremonyError

_Files = tuple[BytesOrDigest, BytesOrDigest, BytesOrDigest]  # policy, routes and profile

ISSUE_EXAMPLE = """\b
Examples:
  # The first epoch:
  epochgate epoch issue --policy policy.yaml --routes routes.yaml \\
    --reason "the first" --out epoch.json

\b
  # Change only the policy, and wait until the fleet has adopted the new epoch:
  epochgate epoch issue --policy policy.yaml --keep --watch \\
    --reason "permit embeddings"

\b
  # Write a draft, which each key holder signs with `epochgate sign`:
  epochgate epoch issue --policy policy.yaml --keep --draft change.json

\b
  # Give one service its own policy and routes; all other services stay as they are:
  epochgate epoch issue --for model --policy policy.yaml \\
    --routes routes.yaml

\b
  # Name the peers and the keys, as you must outside of a folder of `init`:
  epochgate epoch issue --keep --expires 30d --config authority.yaml \\
    --key keys/offline/holder-1/epoch-1.key \\
    --key keys/offline/holder-2/epoch-2.key
"""
GROUP_EXAMPLES = """\b
Examples:
  epochgate epoch issue --policy policy.yaml --keep
  epochgate epoch show
"""


@click.group(epilog=GROUP_EXAMPLES)
def epoch() -> None:
    """Issue, renew, show and verify epochs.

    An epoch is a signed document that activates a policy and a route table for the fleet.
    """


@epoch.command(epilog=ISSUE_EXAMPLE)
@issue_options
@for_option(
    "Change only this service: --policy, --routes, --profile and the required digests become its "
    "entry, which replaces the default. Everything else stays as it is. Can be repeated.",
    multiple=True,
)
@click.option(
    "--policy",
    type=ARTEFACT,
    metavar=METAVAR,
    show_default="as in the newest epoch",
    help="Policy to activate: a YAML file, the output of `epochgate policy build`, or "
    "`sha256:DIGEST` for a published policy.",
)
@click.option(
    "--routes",
    type=ARTEFACT,
    metavar=METAVAR,
    show_default="as in the newest epoch",
    help="Route table to activate: a YAML file, the output of `epochgate policy build`, "
    "or `sha256:DIGEST` for a published route table.",
)
@click.option(
    "--profile",
    type=PROFILE_ARTEFACT,
    metavar=f"{METAVAR}|baseline",
    show_default="as in the newest epoch",
    help="Profile to activate: a file, `sha256:DIGEST` for a published profile, or "
    "`baseline`. A profile sets requirements for every sidecar. The built-in "
    "profile `baseline` has no requirements.",
)
@click.option(
    "--keep",
    is_flag=True,
    help="Change only what the other options name. Without --keep, the scope, the "
    "required digests, the limits, the activation and the enforcement return to "
    "their defaults. --for implies --keep.",
)
@click.option(
    "--not-after",
    "life_ms",
    type=DURATION,
    show_default="lifetime of the newest epoch; 365d for the first",
    help="Time until the epoch expires, such as 24h or 30d.",
)
@click.option(
    "--activation",
    type=Word(["lease", "immediate"]),
    default="lease",
    show_default=True,
    help="How sidecars change to the new epoch. With `lease`, a sidecar may use the "
    "previous epoch until its current lease expires. With `immediate`, each sidecar "
    "ends its lease as soon as it reads the new epoch.",
)
@click.option(
    "--service",
    "services",
    multiple=True,
    show_default="all services",
    help="Service that may serve under the epoch. The sidecars of all other services "
    "deny requests. Can be repeated. To change one service, use --for.",
)
@click.option(
    "--region",
    "regions",
    multiple=True,
    show_default="all regions",
    help="Region that the epoch applies to. Can be repeated.",
)
@click.option(
    "--instance",
    "instances",
    multiple=True,
    metavar="KEYID",
    show_default="all sidecars",
    help="Key ID of a sidecar that the epoch applies to. Can be repeated.",
)
@click.option(
    "--max-unacked",
    "max_unacked_ms",
    default=0,
    type=DURATION,
    show_default="no limit",
    help="Sidecars send status reports, and the authority acknowledges them. This option "
    "sets the maximum age of a sidecar's last acknowledged report, such as 30s. If "
    "this report is older, the sidecar denies requests.",
)
@click.option(
    "--max-diverged",
    type=click.IntRange(0),
    show_default="no limit",
    help="Maximum number of missing or outdated sidecars. If the number is higher, "
    "sidecars deny requests. A sidecar is outdated until it uses the current epoch "
    "and the current trust document. Only sidecars that --instance lists are "
    "counted, so without it the option has no effect.",
)
@click.option(
    "--max-checkpoint-age",
    "max_checkpoint_age_ms",
    default=0,
    type=DURATION,
    show_default="no limit",
    help="Maximum time that an audit record may wait for a signed checkpoint, such as "
    "10s. After this time, the sidecar denies requests.",
)
@click.option(
    "--max-audit-unacked",
    "max_audit_unacked_ms",
    default=0,
    type=DURATION,
    show_default="no limit",
    help="Witnesses cosign the checkpoints of audit logs. This option sets the maximum "
    "wait for enough cosignatures, such as 30s. If an audit record waits longer, "
    "the sidecar denies requests.",
)
@click.option(
    "--remove",
    "removes",
    multiple=True,
    metavar="KIND:NAME",
    help="Confirm the removal of a route, service or policy of the previous epoch. Use "
    "route:NAME, service:NAME or policy:NAME. With entry:SERVICE, a service returns "
    "to the default; with 'entry:*', all do. Can be repeated.",
)
@click.option(
    "--tenant",
    "tenants",
    multiple=True,
    show_default="all tenants",
    help="Tenant that the epoch applies to. Can be repeated.",
)
@click.option(
    "--enforcement",
    type=Word(["enforce", "observe"]),
    default="enforce",
    show_default=True,
    help="Whether sidecars enforce the policy. With `observe`, sidecars also forward "
    "requests that the policy denies, and only record the reason.",
)
@runtime_options
@click.option(
    "--strict",
    is_flag=True,
    help="Sign nothing, and exit with status 65, if a test case beside --policy or --routes "
    "fails or cannot be run. Without this option, the command only warns.",
)
@click.option(
    "--reason",
    default="",
    help="Reason for the new epoch, as free text. The signed epoch contains this text.",
)
def issue(
    *,
    options: IssueOptions,
    for_services: tuple[str, ...],
    policy: FileOrDigest | None,
    routes: FileOrDigest | None,
    profile: FileOrDigest | None,
    keep: bool,
    strict: bool,
    **settings: Any,  # noqa: ANN401, the other fields of EpochPlan, by their names
) -> None:
    """Sign the next epoch and publish it to the peers.

    To change a running fleet, give --keep. Without it, the scope, the required digests and the
    limits of the newest epoch return to their defaults.

    Use at least one of the options --policy, --routes, --profile and --keep. If you omit --policy,
    --routes or --profile, the next epoch uses the same policy, route table or profile as the newest
    epoch. Before signing, the command prints the differences between the newest epoch and the next
    one, and warns if the next one is less restrictive. If the next epoch removes a route, a service
    or a policy, confirm the removal with --remove.

    Without --for, the options set the default of the fleet. Services with an entry keep it.

    The command also names the reporting sidecars that would deny requests under the next epoch. If
    there are any, it asks for confirmation on a terminal.

    The next epoch takes effect as soon as a running authority includes it in its beats. Use --watch
    to wait until the sidecars have adopted the epoch.

    Exit status 75: the command was given the peers of several regions, and the epoch may not have
    reached one of them. `epochgate peers repair` completes the delivery. 69: too few peers of a
    region answer.
    """
    given = _given_options()
    files = build_file(POLICY, policy), build_file(ROUTES, routes), build_file(PROFILE, profile)
    runtime, removes = take_runtime(settings), settings["removes"]
    _check_has_change(for_services, given, has_file=any(files), keep=keep, removes=removes)
    keep = keep or bool(for_services) or lists_any_entry(removes)

    async def planned(before: NewestEpoch) -> EpochPlan:
        settings["life_ms"] = before.next_life_ms(settings["life_ms"])
        chosen = {name: value for name, value in settings.items() if name in given}
        if for_services:
            plan = replace(
                await _plan_entries(before, for_services, files, runtime, given), **chosen
            )
        else:
            plan = await _plan_default(before, files, keep=keep)
            if keep and before.epoch is not None:
                plan = replace(plan, runtime=merge_runtime(runtime, given, plan.runtime), **chosen)
            else:
                plan = replace(plan, runtime=runtime, **settings)
        return entries.remove_entries(plan, for_services)

    hint = "" if keep else "; --keep keeps what no option says"
    issue_epoch(
        options,
        planned,
        hint,
        for_services=for_services,
        drops_entries=ALL_ENTRIES in removes,
        files=(policy, routes),
        strict=strict,
    )


async def _plan_default(before: NewestEpoch, files: _Files, *, keep: bool) -> EpochPlan:
    """Return a plan with this default, and with the entries of the newest epoch."""
    base, old = before.plan, before.digests
    rules = await _choose_artefact(before, POLICY, files[0], old[0])
    table = await _choose_artefact(before, ROUTES, files[1], old[1])
    plan = EpochPlan(rules, table, 0, await _choose_profile(before, files[2]))
    if base is None:
        return plan
    if keep:
        return replace(base, policy=rules, routes=table, profile=plan.profile)
    return replace(plan, entries=base.entries)


async def _plan_entries(
    before: NewestEpoch,
    services: Sequence[str],
    files: _Files,
    runtime: Runtime,
    given: frozenset[str],
) -> EpochPlan:
    """Return the plan of the newest epoch with new entries for these services."""
    change = entries.EntryChange(
        given,
        None if files[0] is None else await _choose_artefact(before, POLICY, files[0], kept=None),
        None if files[1] is None else await _choose_artefact(before, ROUTES, files[1], kept=None),
        None if files[2] is None else await _choose_profile(before, files[2]),
        runtime,
    )
    plan = before.plan or DENY_ALL_PLAN
    for service in services:
        plan = entries.set_entry(plan, service, change)
    return plan


for _command in (plan_command, renew, rollback, show, verify, history):
    epoch.add_command(_command)


async def _choose_artefact(
    before: NewestEpoch, kind: ArtefactKind, chosen: BytesOrDigest, kept: str | None
) -> bytes:
    """Return the canonical bytes of the given object, or of the one in the newest epoch."""
    if isinstance(chosen, bytes):
        return chosen
    sha256 = chosen or kept
    if sha256 is None:
        raise CeremonyError(
            f"there is no previous epoch to take the {kind.name} from; use --{kind.name} {METAVAR}"
        )
    return await fetch_artefact(before.peers, before.trust, kind, sha256)


async def _choose_profile(before: NewestEpoch, chosen: BytesOrDigest) -> bytes | None:
    """Return the canonical bytes of the profile, or None for the built-in one."""
    if chosen is None:
        return before.profile
    return (
        None
        if chosen == BASELINE.name
        else await _choose_artefact(before, PROFILE, chosen, kept=None)
    )


def _check_has_change(
    for_services: tuple[str, ...],
    given: frozenset[str],
    *,
    has_file: bool,
    keep: bool,
    removes: tuple[str, ...],
) -> None:
    if for_services:
        entries.check_options(given)
        if not has_file and RUNTIME_OPTIONS.isdisjoint(given):
            raise click.UsageError("--for needs --policy, --routes, --profile or a required digest")
    elif not has_file and not keep and not lists_any_entry(removes):
        raise click.UsageError("nothing to issue; use --policy, --routes, --profile or --keep")


def _given_options() -> frozenset[str]:
    """Return the names of the parameters that the command line gives."""
    context = click.get_current_context()
    return frozenset(
        name
        for name in context.params
        if context.get_parameter_source(name) is ParameterSource.COMMANDLINE
    )
