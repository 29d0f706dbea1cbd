"""`epochgate epoch show`, `verify` and `history`."""

import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import click
import msgspec
from msgspec import UNSET

from sidecar import terminal
from sidecar.authority.signing import object_signer, service_entries
from sidecar.cli.epoch.past import GOVERNANCE, Past, count_signers, read_past
from sidecar.cli.options.common_options import FILE, output_option
from sidecar.cli.options.digest_options import (
    runtime_rows,
)
from sidecar.cli.options.peer_options import PeerOptions, load_trust, peer_options
from sidecar.cli.options.service_option import for_option
from sidecar.core.objects import services
from sidecar.core.objects.epoch import Epoch, parse_unverified
from sidecar.core.objects.services import NO_ENTRY, Entry
from sidecar.core.objects.signers import SignedBy
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError
from sidecar.core.rules import enforcement
from sidecar.core.rules.enforcement import Enforcement, FindBlob
from sidecar.core.wording import format_time
from sidecar.runtime.host import clock, saved_text
from sidecar.runtime.host.file_kind import FileKind, mismatch
from sidecar.terminal import CliError

SHOW_EXAMPLE = """\b
Example:
  epochgate epoch show
  epochgate epoch show --for model
  epochgate epoch show 1
  epochgate epoch show --trust trust.json epoch.json
"""
VERIFY_EXAMPLE = """\b
Example:
  epochgate epoch verify --trust trust.json epoch.json
"""
HISTORY_EXAMPLE = """\b
Example:
  epochgate epoch history --limit 5
"""


@click.command(epilog=SHOW_EXAMPLE)
@peer_options
@click.argument("file", required=False, type=FILE, metavar="[NUMBER|FILE]")
@GOVERNANCE
@for_option("Show the epoch as it applies to this service.")
@output_option
def show(
    *,
    options: PeerOptions,
    file: Path | None,
    folders: tuple[Path, ...],
    for_service: str | None,
    output: str,
) -> None:
    """Show the newest epoch, the epoch with a NUMBER, or the epoch in FILE.

    The command reads the peers, which have the last 1,024 epochs, or the folder in --governance,
    which has all. It also lists the services that have an entry of their own, except for FILE.

    The row `enforcement` says what is in force: enforced, observed or partly observed. It takes
    into account both the epoch and the `mode` of its policies.
    """
    if file is None or (re.fullmatch("[0-9]{1,16}", str(file)) and not file.exists()):
        past = read_past(options, folders, 1, None if file is None else int(str(file)))
        is_newest = file is None and not folders
        entries = _read_entries(past.epochs[0], past, for_service, is_newest=is_newest)
    elif for_service is not None or folders:
        raise click.UsageError("--for and --governance look the epoch up, so leave out FILE")
    elif options.trust_file is None and options.config is None:
        raise CliError("no trust document specified; use --trust trust.json", terminal.USAGE)
    else:
        trust = load_trust(options.trust_file) if options.trust_file else options.resolve().trust
        opened, entries = _read_epoch(file, trust), {}
        signed_by = count_signers(opened, trust)
        past = Past([opened], {opened.sha256: signed_by} if signed_by else {}, lambda _: None)
    _print_epoch(_view(past.epochs[0], past, for_service), entries, past.find, output)


@click.command(epilog=VERIFY_EXAMPLE)
@click.option(
    "--trust",
    "trust_file",
    required=True,
    type=FILE,
    help="Trust document whose keys must have signed the epoch.",
)
@click.argument("file", type=FILE)
@output_option
def verify(*, trust_file: Path, file: Path, output: str) -> None:
    """Verify the signatures of the epoch in FILE.

    Exit status 80: the epoch is not valid.
    """
    parsed = _read_epoch(file, load_trust(trust_file))
    if output == "json":
        terminal.print_json({"verified": True, "epoch": parsed.seq, "sha256": parsed.sha256})
    else:
        terminal.print_text(f"verified: epoch {parsed.seq} {parsed.sha256}")


@click.command(epilog=HISTORY_EXAMPLE)
@peer_options
@click.option(
    "--limit",
    default=20,
    show_default=True,
    type=click.IntRange(1),
    help="Maximum number of epochs to list. The peers have the last 1,024.",
)
@GOVERNANCE
@for_option("List the policies and route tables of this service.")
@output_option
def history(
    *,
    options: PeerOptions,
    limit: int,
    folders: tuple[Path, ...],
    for_service: str | None,
    output: str,
) -> None:
    """Verify the epochs on the peers or in a governance folder and list them, newest first."""
    past = read_past(options, folders, limit)
    views = [_view(one, past, for_service) for one in past.epochs]
    if output == "json":
        terminal.print_json([_epoch_json(view) for view in views])
        return
    headers = [
        "epoch",
        "sha256",
        "issued",
        "not after",
        "policy",
        "routes",
        "enforcement",
        "signed by",
        "reason",
    ]
    terminal.table(headers, [_row(view) for view in views])


class _View(NamedTuple):
    """An epoch as it applies to one service or to all."""

    epoch: Epoch
    in_force: Enforcement
    signed_by: SignedBy | None


def _view(issued: Epoch, past: Past, service: str | None) -> _View:
    word = enforcement.of_epoch(issued.predicate, past.find, service)
    if service is not None:
        entry = _read_entries(issued, past, service).get(service, NO_ENTRY)
        issued = replace(issued, predicate=services.apply_entry(issued.predicate, entry))
    return _View(issued, word, past.signed_by.get(issued.sha256))


def _read_entries(
    issued: Epoch, past: Past, service: str | None, *, is_newest: bool = False
) -> Mapping[str, Entry]:
    entries = enforcement.find_entries(issued.predicate, past.find, service)
    if entries is not None:
        return entries
    if is_newest:
        raise CliError(f"epoch: {service_entries.lost_index(issued.seq)}", terminal.BAD_DATA)
    problem = f"the list of the services with an entry in epoch {issued.seq} is missing"
    if service is not None:
        hint = "use --governance with the state folder of an authority that has it"
        raise CliError(f"--for {service}: {problem}; {hint}", terminal.BAD_DATA)
    terminal.print_text(f"warning: {problem}", err=True)
    return {}


def _read_epoch(file: Path, trust: Trust) -> Epoch:
    raw = saved_text.read_signed(file)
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
        raise CliError(f"epoch: {file}: {problem}", terminal.VERIFICATION_FAILED) from None


def _epoch_json(view: _View) -> dict[str, object]:
    return {
        "sha256": view.epoch.sha256,
        **msgspec.to_builtins(view.epoch.predicate),
        "in_force": view.in_force,
        "signed_by": msgspec.to_builtins(view.signed_by),
    }


def _row(view: _View) -> list[object]:
    issued, predicate = view.epoch, view.epoch.predicate
    return [
        issued.seq,
        issued.sha256[:16],
        format_time(predicate.issued_at),
        format_time(predicate.not_after),
        predicate.policy.sha256[:12],
        predicate.routes.sha256[:12],
        view.in_force,
        view.signed_by and ", ".join(map(str, view.signed_by.keys)),
        predicate.reason,
    ]


def _describe_enforcement(view: _View) -> str:
    if view.in_force == enforcement.ENFORCED:
        return view.in_force
    if view.in_force == enforcement.UNKNOWN:
        return "unknown (the epoch says enforce, but the mode of its policy could not be read)"
    if view.epoch.predicate.enforcement == "observe":
        return f"{view.in_force} (the epoch was issued with --enforcement observe)"
    return f"{view.in_force} (a policy has mode: observe)"


def _ms(value: int) -> str | None:
    return f"{value} ms" if value else None


def _print_epoch(view: _View, entries: Mapping[str, Entry], find: FindBlob, output: str) -> None:
    if output == "json":
        listed = {"entries": msgspec.to_builtins(entries, order="sorted")} if entries else {}
        terminal.print_json(_epoch_json(view) | listed)
        return
    issued, predicate = view.epoch, view.epoch.predicate
    rows: list[tuple[str, object]] = [
        ("epoch", issued.seq),
        ("sha256", issued.sha256),
        ("previous", predicate.prev_sha256),
        ("trust", f"version {predicate.trust.version} {predicate.trust.sha256[:16]}"),
        ("signed by", view.signed_by),
        ("issued", format_time(predicate.issued_at)),
        ("valid", f"{format_time(predicate.not_before)} to {format_time(predicate.not_after)}"),
        ("activation", predicate.activation.mode),
        ("services", ", ".join(predicate.scope.services) or "all"),
        ("regions", ", ".join(predicate.scope.regions) or "all"),
        ("tenants", ", ".join(predicate.scope.tenants) or "all"),
        ("profile", f"{predicate.profile.name} {predicate.profile.sha256}"),
        ("enforcement", _describe_enforcement(view)),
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
    if predicate.services is not UNSET:
        rows.append(("entries", predicate.services.count))
    terminal.table(["field", "value"], rows)
    if entries:
        terminal.print_text()
        headers = ["entry of", "policy", "routes", "profile", "required digests", "enforcement"]
        terminal.table(
            headers,
            [
                [*_entry_row(name, entry), enforcement.of_entry(predicate, entry, find)]
                for name, entry in sorted(entries.items())
            ],
        )


def _entry_row(service: str, entry: Entry) -> list[object]:
    return [
        service,
        "default" if entry.policy is UNSET else entry.policy.sha256[:12],
        "default" if entry.routes is UNSET else entry.routes.sha256[:12],
        "default" if entry.profile is UNSET else entry.profile.name,
        "default" if entry.runtime is UNSET else "own",
    ]
