"""`epochgate epoch`: issue, show, verify and list epochs."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import click
import msgspec
from click.core import ParameterSource

from sidecar import clock, saved_text
from sidecar.authority.signing import object_signer, peer_objects
from sidecar.authority.signing.epoch_plan import EpochPlan
from sidecar.authority.signing.object_signer import CeremonyError
from sidecar.cli.epoch.issuance import IssueOptions, issue_epoch, issue_options
from sidecar.cli.epoch.newest import NewestEpoch, read_newest_state
from sidecar.cli.epoch.renew import renew
from sidecar.cli.epoch.rollback import rollback
from sidecar.cli.fleet_status import other_deployment
from sidecar.cli.options.common_options import DURATION, FILE, Word, output_option
from sidecar.cli.options.digest_options import (
    merge_runtime,
    runtime_options,
    runtime_rows,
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
from sidecar.cli.options.peer_options import PeerOptions, PeerTarget, load_trust, peer_options
from sidecar.cli.output import console
from sidecar.cli.output.console import CliError
from sidecar.cli.output.trust_document import format_time
from sidecar.core.objects.epoch import Epoch, parse_unverified
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError
from sidecar.core.rules.profile import BASELINE
from sidecar.file_kind import FileKind, mismatch
from sidecar.sync.redis_client import Peer

ISSUE_EXAMPLE = """\b
Examples:
  # The first epoch:
  epochgate epoch issue --config authority.yaml --policy policy.yaml --routes routes.yaml \\
    --key keys/epoch-1.key --key keys/epoch-2.key --reason "the first" --out epoch.json

\b
  # Change only the policy, and wait until the fleet has adopted the new epoch:
  epochgate epoch issue --config authority.yaml --policy policy.yaml --keep --watch \\
    --key keys/epoch-1.key --key keys/epoch-2.key --reason "permit embeddings"
"""
SHOW_EXAMPLE = """\b
Example:
  epochgate epoch show --config authority.yaml
  epochgate epoch show --trust trust.json epoch.json
"""
VERIFY_EXAMPLE = """\b
Example:
  epochgate epoch verify --trust trust.json epoch.json
"""
HISTORY_EXAMPLE = """\b
Example:
  epochgate epoch history --config authority.yaml --limit 5
"""


GROUP_EXAMPLES = """\b
Examples:
  epochgate epoch issue --config authority.yaml --policy policy.yaml --routes routes.yaml \\
    --key keys/epoch-1.key --key keys/epoch-2.key
  epochgate epoch show --config authority.yaml
"""


@click.group(epilog=GROUP_EXAMPLES)
def epoch() -> None:
    """Issue, renew, show and verify epochs.

    An epoch is a signed document that activates a policy and a route table for the fleet.
    """


@epoch.command(epilog=ISSUE_EXAMPLE)
@issue_options
@click.option("--policy", type=ARTEFACT, metavar=METAVAR, show_default="as in the newest epoch",
              help="Policy to activate: a YAML file, the output of `epochgate policy build`, or "
                   "`sha256:DIGEST` for a published policy.")  # fmt: skip
@click.option("--routes", type=ARTEFACT, metavar=METAVAR, show_default="as in the newest epoch",
              help="Route table to activate: a YAML file, the output of `epochgate policy build`, "
                   "or `sha256:DIGEST` for a published route table.")  # fmt: skip
@click.option("--profile", type=PROFILE_ARTEFACT, metavar=f"{METAVAR}|baseline",
              show_default="as in the newest epoch",
              help="Profile to activate: a file, `sha256:DIGEST` for a published profile, or "
                   "`baseline`. A profile sets requirements for every sidecar. The built-in "
                   "profile `baseline` has no requirements.")  # fmt: skip
@click.option("--keep", is_flag=True,
              help="Keep these settings of the newest epoch: scope, required digests, activation, "
                   "enforcement and limits. To change one of these settings, "
                   "also give its option. Without --keep, these settings return to their "
                   "defaults.")  # fmt: skip
@click.option("--not-after", "life_ms", type=DURATION,
              show_default="lifetime of the newest epoch; 365d for the first",
              help="Time until the epoch expires, such as 24h or 30d.")  # fmt: skip
@click.option("--activation", type=Word(["lease", "immediate"]), default="lease",
              show_default=True,
              help="How sidecars change to the new epoch. With `lease`, a sidecar may use the "
                   "previous epoch until its current lease expires. With `immediate`, each sidecar "
                   "ends its lease as soon as it reads the new epoch.")  # fmt: skip
@click.option("--service", "services", multiple=True, show_default="all services",
              help="Service that the epoch applies to. Can be repeated.")  # fmt: skip
@click.option("--region", "regions", multiple=True, show_default="all regions",
              help="Region that the epoch applies to. Can be repeated.")  # fmt: skip
@click.option("--instance", "instances", multiple=True, metavar="KEYID",
              show_default="all sidecars",
              help="Key ID of a sidecar that the epoch applies to. Can be repeated.")  # fmt: skip
@click.option("--max-unacked", "max_unacked_ms", default=0, type=DURATION, show_default="no limit",
              help="Sidecars send reports, and the authority acknowledges them. This option sets "
                   "the maximum age of a sidecar's last acknowledged report, such as 30s. If this "
                   "report is older, the sidecar denies requests.")  # fmt: skip
@click.option("--max-diverged", type=click.IntRange(0), show_default="no limit",
              help="Maximum number of missing or outdated sidecars. If the number is higher, "
                   "sidecars deny requests. A sidecar is outdated until it uses the current epoch "
                   "and the current trust document.")  # fmt: skip
@click.option("--max-checkpoint-age", "max_checkpoint_age_ms", default=0, type=DURATION,
              show_default="no limit",
              help="Maximum time that an audit record may wait for a signed checkpoint, such as "
                   "10s. After this time, the sidecar denies requests.")  # fmt: skip
@click.option("--max-audit-unacked", "max_audit_unacked_ms", default=0, type=DURATION,
              show_default="no limit",
              help="Witnesses cosign the checkpoints of audit logs. This option sets the maximum "
                   "wait for enough cosignatures, such as 30s. If an audit record waits longer, "
                   "the sidecar denies requests.")  # fmt: skip
@click.option("--remove", "removes", multiple=True, metavar="KIND:NAME",
              help="Confirm the removal of a route, service or policy of the previous epoch. Use "
                   "route:NAME, service:NAME or policy:NAME. Can be repeated.")  # fmt: skip
@click.option("--tenant", "tenants", multiple=True, show_default="all tenants",
              help="Tenant that the epoch applies to. Can be repeated.")  # fmt: skip
@click.option("--enforcement", type=Word(["enforce", "observe"]), default="enforce",
              show_default=True,
              help="Whether sidecars enforce the policy. With `observe`, sidecars also forward "
                   "requests that the policy denies, and only record the reason.")  # fmt: skip
@runtime_options
@click.option(
    "--reason",
    default="",
    help="Reason for the new epoch, as free text. The signed epoch contains this text.",
)
def issue(
    *,
    options: IssueOptions,
    policy: FileOrDigest | None,
    routes: FileOrDigest | None,
    profile: FileOrDigest | None,
    keep: bool,
    **settings: Any,  # noqa: ANN401, the other fields of EpochPlan, by their names
) -> None:
    """Sign the next epoch and publish it to the peers.

    Use at least one of the options --policy, --routes, --profile and --keep. If you omit --policy,
    --routes or --profile, the next epoch uses the same policy, route table or profile as the newest
    epoch. Before signing, the command prints the differences between the newest epoch and the next
    one, and warns if the next one is less restrictive. If the next epoch removes a route, a service
    or a policy, confirm the removal with --remove.

    The command also names the reporting instances that would deny requests under the next epoch. If
    there are any, it asks for confirmation on a terminal.

    The next epoch takes effect as soon as a running authority includes it in its heartbeats. Use
    --watch to wait until the sidecars have adopted the epoch.
    """
    given_options = _given_options()
    if policy is None and routes is None and profile is None and not keep:
        raise click.UsageError("nothing to issue; use --policy, --routes, --profile or --keep")
    files = build_file(POLICY, policy), build_file(ROUTES, routes), build_file(PROFILE, profile)
    runtime = take_runtime(settings)

    async def planned(before: NewestEpoch) -> EpochPlan:
        base = before.plan if keep else None
        old = before.digests
        rules = await _choose_artefact(before, POLICY, files[0], old[0])
        table = await _choose_artefact(before, ROUTES, files[1], old[1])
        chosen_profile = await _choose_profile(before, files[2])
        settings["life_ms"] = before.next_life_ms(settings["life_ms"])
        if base is None:
            return EpochPlan(rules, table, profile=chosen_profile, runtime=runtime, **settings)
        chosen = {name: value for name, value in settings.items() if name in given_options}
        chosen["runtime"] = merge_runtime(runtime, given_options, base.runtime)
        return replace(base, policy=rules, routes=table, profile=chosen_profile, **chosen)

    issue_epoch(options, planned, "" if keep else "; --keep keeps what no option says")


epoch.add_command(renew)
epoch.add_command(rollback)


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
        None if chosen == BASELINE.name else await _choose_artefact(before, PROFILE, chosen, None)
    )


def _given_options() -> frozenset[str]:
    """Return the names of the parameters that the command line gives."""
    context = click.get_current_context()
    return frozenset(
        name
        for name in context.params
        if context.get_parameter_source(name) is ParameterSource.COMMANDLINE
    )


@epoch.command(epilog=SHOW_EXAMPLE)
@peer_options
@click.argument("file", required=False, type=FILE)
@output_option
def show(*, options: PeerOptions, file: Path | None, output: str) -> None:
    """Show the newest epoch on the peers, or the epoch in FILE."""
    if file is None:
        shown = _read_peers(options.resolve(), 1)[0]
    elif options.trust_file is not None:
        shown = _read_epoch(file, load_trust(options.trust_file))
    elif options.config is not None:
        shown = _read_epoch(file, options.resolve().trust)
    else:
        raise CliError("no trust document specified; use --trust trust.json", console.USAGE)
    _print_epoch(shown, output)


@epoch.command(epilog=VERIFY_EXAMPLE)
@click.option("--trust", "trust_file", required=True, type=FILE,
              help="Trust document whose keys must have signed the epoch.")  # fmt: skip
@click.argument("file", type=FILE)
@output_option
def verify(*, trust_file: Path, file: Path, output: str) -> None:
    """Verify the signatures of the epoch in FILE.

    Exit status 80: the epoch is not valid.
    """
    parsed = _read_epoch(file, load_trust(trust_file))
    if output == "json":
        console.print_json({"verified": True, "epoch": parsed.seq, "sha256": parsed.sha256})
    else:
        console.print_text(f"verified: epoch {parsed.seq} {parsed.sha256}")


@epoch.command(epilog=HISTORY_EXAMPLE)
@peer_options
@click.option("--limit", default=20, show_default=True, type=click.IntRange(1, 1024),
              help="Maximum number of epochs to list.")  # fmt: skip
@output_option
def history(*, options: PeerOptions, limit: int, output: str) -> None:
    """Verify the epochs on the peers and list them, newest first."""
    chain = _read_peers(options.resolve(), limit)
    if output == "json":
        console.print_json([_epoch_json(entry) for entry in chain])
        return
    headers = ["epoch", "sha256", "issued", "not after", "policy", "routes", "reason"]
    console.table(headers, [_row(entry) for entry in chain])


def _read_peers(target: PeerTarget, limit: int) -> list[Epoch]:
    try:
        return target.run(lambda peers: _read_chain(peers, target.trust, limit))
    except CeremonyError as error:
        raise CliError(f"epoch: {error}", console.BAD_DATA) from None


async def _read_chain(peers: Sequence[Peer], pinned: Trust, limit: int) -> list[Epoch]:
    peers, trust, state = await read_newest_state(peers, pinned)
    if state.newest is None and (
        other := await other_deployment.find_other_deployment(peers, trust)
    ):
        raise CeremonyError(f"{other.text}; {other_deployment.NEXT_STEP}")
    for note in state.notes:
        console.print_text(f"note: {note}", err=True)
    if state.newest is None:
        domains = await other_deployment.describe_other_domains(peers, trust.domain)
        raise CeremonyError(
            f"the peers have none ({domains or f'domain {trust.domain}'}); issue the first: "
            "epochgate epoch issue --help"
        )
    return await peer_objects.read_history(peers, trust, state.newest, limit)


def _read_epoch(file: Path, trust: Trust) -> Epoch:
    raw = saved_text.compact_json(file.read_bytes())
    try:
        return object_signer.open_epoch(raw, trust, clock.now().wall)
    except ProtocolError as error:
        hint = f"see: epochgate explain {error.reason.code}"
        with suppress(ProtocolError):
            if (named := parse_unverified(raw).trust).sha256 != trust.sha256:
                hint = (
                    f"the epoch names trust version {named.version} ({named.sha256[:16]}), but "
                    f"--trust is version {trust.version} ({trust.sha256[:16]}); {hint}"
                )
        problem = mismatch(file, FileKind.EPOCH) or f"{error}; {hint}"
        raise CliError(f"epoch: {file}: {problem}", console.VERIFICATION_FAILED) from None


def _epoch_json(issued: Epoch) -> dict[str, object]:
    return {"sha256": issued.sha256, **msgspec.to_builtins(issued.predicate)}


def _row(issued: Epoch) -> list[object]:
    predicate = issued.predicate
    return [
        issued.seq, issued.sha256[:16],
        format_time(predicate.issued_at), format_time(predicate.not_after),
        predicate.policy.sha256[:12], predicate.routes.sha256[:12], predicate.reason,
    ]  # fmt: skip


def _ms(value: int) -> str | None:
    return f"{value} ms" if value else None


def _print_epoch(issued: Epoch, output: str) -> None:
    if output == "json":
        console.print_json(_epoch_json(issued))
        return
    predicate = issued.predicate
    rows: list[tuple[str, object]] = [
        ("epoch", issued.seq),
        ("sha256", issued.sha256),
        ("previous", predicate.prev_sha256),
        ("trust", f"version {predicate.trust.version} {predicate.trust.sha256[:16]}"),
        ("issued", format_time(predicate.issued_at)),
        ("valid", f"{format_time(predicate.not_before)} to {format_time(predicate.not_after)}"),
        ("activation", predicate.activation.mode),
        ("services", ", ".join(predicate.scope.services) or "all"),
        ("regions", ", ".join(predicate.scope.regions) or "all"),
        ("tenants", ", ".join(predicate.scope.tenants) or "all"),
        ("profile", f"{predicate.profile.name} {predicate.profile.sha256}"),
        ("enforcement", predicate.enforcement),
        ("instances", len(predicate.scope.instances) or "open"),
        ("max unacked", _ms(predicate.telemetry.max_unacked_ms)),
        ("max diverged", predicate.telemetry.max_diverged),
        ("log unsigned", _ms(predicate.audit.max_checkpoint_age_ms)),
        ("log unacked", _ms(predicate.audit.max_unacked_ms)),
        ("removes", ", ".join(predicate.removes) or None),
        ("policy", f"{predicate.policy.sha256} ({predicate.policy.size} bytes)"),
        ("routes", f"{predicate.routes.sha256} ({predicate.routes.size} bytes)"),
        *runtime_rows(predicate.runtime),
        ("reason", predicate.reason or None),
    ]
    console.table(["field", "value"], rows)
