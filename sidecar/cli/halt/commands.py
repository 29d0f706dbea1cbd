"""`epochgate halt` and `clear`: stop a fleet or a part of it, and end a halt.

One halt key is enough to stop. A threshold of resume keys must sign a clear.
"""

import re
from pathlib import Path

import click

from sidecar import terminal
from sidecar.authority.signing.order_signer import OrderRequest
from sidecar.cli.halt import delivery, halting
from sidecar.cli.halt import scope as scopes
from sidecar.cli.options.common_options import output_option
from sidecar.cli.options.peer_options import (
    PeerOptions,
    key_option,
    load_keys,
    peer_options,
)
from sidecar.terminal import CliError

_ID = re.compile(r"[0-9a-f]{32}")

REASON = click.option(
    "--reason",
    required=True,
    help="Reason for the halt, as free text. The signed halt contains this text.",
)
REQUESTED_BY = click.option(
    "--by",
    default="operator",
    show_default=True,
    help="Name of the person or system that asks for this. The text is "
    'signed with the halt or clear. Commands show it as "says it '
    'is", apart from the keys that signed.',
)

HALT_EXAMPLE = """\b
Example:
  epochgate halt --reason "model misbehaves"
  epochgate halt --reason "leak" --scope service:model
  epochgate halt --reason "bad answers" --scope model:llama3.2
  epochgate halt --reason "deletes data" --scope tool:wipe
  epochgate halt --reason "model misbehaves" --config authority.yaml \\
    --key keys/on-call/halt-1.key
"""
CLEAR_EXAMPLE = """\b
Example:
  epochgate clear HALT_ID --reason "fixed and reviewed"
  epochgate clear HALT_ID --reason "fixed" --draft clear.json
  epochgate clear --quarantine --reason "second authority stopped"
  epochgate clear --compact --config authority.yaml \\
    --key keys/offline/holder-1/resume-1.key \\
    --key keys/offline/holder-2/resume-2.key
"""


@click.command(epilog=HALT_EXAMPLE)
@peer_options
@key_option
@REASON
@click.option(
    "--scope",
    default="global",
    show_default=True,
    metavar="KIND[:NAME]",
    help="What to stop: global for all traffic, service:NAME, instance:NAME, route:NAME, "
    "model:NAME, tool:NAME or tenant:NAME. `drill` makes a test halt, which stops "
    "nothing.",
)
@click.option(
    "--force",
    is_flag=True,
    help="Halt a route even if the signed route table does not have it, or a tool even "
    "if running processes are too old for that.",
)
@REQUESTED_BY
@output_option
def halt(
    *,
    options: PeerOptions,
    keys: tuple[str, ...],
    output: str,
    force: bool,
    **said: str,
) -> None:
    """Sign a halt, which stops traffic, and publish it to the peers.

    One halt key is enough to sign. Each sidecar stops as soon as it reads the halt from any peer.
    The halt stays in force after restarts and under new epochs, until you end it with `epochgate
    clear`.

    A halt of a service, a sidecar (`instance:NAME`) or a route denies all requests to it. A halt of
    a model, an MCP tool or a tenant denies the requests for it, and the requests whose model, tool
    or tenant is unknown. A halt of a model ignores letter case, a default tag and a registry. It
    stops aliases and fallbacks if the route table lists them.

    The command never asks for confirmation. It refuses a route that the signed route table does not
    have, and a tool while a running process is too old to halt tools. For any other unknown name,
    it signs the halt and prints a warning.

    The route table can exempt paths for health checks and metrics. Sidecars always forward requests
    for exempt paths.

    Exit status 75: the command was given the peers of several regions, and the halt may not have
    reached one of them. It is in force in the others. `epochgate peers repair` completes the
    delivery. 69: no peer stored the halt.
    """
    kind, value = scopes.parse_scope(said["scope"])
    order = OrderRequest(said["reason"], kind, value, requested_by=said["by"])
    halting.place_halt(options.resolve(), order, load_keys(keys), output, force=force)


@click.command(epilog=CLEAR_EXAMPLE)
@click.argument("halt_id", required=False)
@peer_options
@click.option(
    "--key",
    "keys",
    multiple=True,
    metavar="FILE|exec:COMMAND",
    help="Private resume key to sign with: a key file, or `exec:COMMAND` for a command "
    "that signs. Repeat the option to sign with several keys.",
)
@click.option(
    "--draft",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="Sign nothing, but write the clear to FILE for `epochgate sign` and `epochgate "
    "publish`. This needs no key.",
)
@click.option(
    "--quarantine",
    "is_quarantine",
    is_flag=True,
    help="End the quarantine of all sidecars, if it has one cause.",
)
@click.option(
    "--sidecar",
    "sidecars",
    multiple=True,
    metavar="URL|DIR",
    help="Status port or state folder of a quarantined sidecar whose status reports do "
    "not name its evidence. Separate several by commas, or repeat the "
    "option.",
)
@click.option(
    "--compact",
    is_flag=True,
    help="End no halt, but replace all halts that have ended, their clears and old test "
    "halts by one signed document.",
)
@click.option(
    "--force",
    is_flag=True,
    help="With --compact, sign although running sidecars or authorities are too old to "
    "read this document.",
)
@click.option(
    "--reason",
    default="no reason given",
    help="Reason for ending the halt, as free text. The signed clear contains this text.",
)
@REQUESTED_BY
@output_option
def clear(
    *,
    halt_id: str | None,
    is_quarantine: bool,
    compact: bool,
    force: bool,
    sidecars: tuple[str, ...],
    options: PeerOptions,
    keys: tuple[str, ...],
    draft: Path | None,
    output: str,
    **said: str,
) -> None:
    """End a halt or a quarantine.

    HALT_ID is the ID of a halt, which `epochgate halts` lists, or the ID of a quarantine, which
    `epochgate evidence` lists. Without HALT_ID, the command ends the halt in force if there is
    exactly one.

    One mistake can leave many pieces of evidence in each sidecar. With the ID of one of them, or
    with --quarantine, the command clears all that have the same cause, in the whole fleet. With
    --quarantine, it exits with status 1 if a sidecar is still quarantined 5 seconds later.

    Ended halts stay on the peers until --compact replaces them. From 128 clears or 1,024 halts and
    clears on, a clear does that as well, unless a running process is too old.

    The trust document sets how many resume keys must sign. Repeat --key for each of these keys. If
    they are on several machines, use --draft. Each holder then runs `epochgate sign`, and anybody
    who can write to the peers runs `epochgate publish`.

    Exit status 75: the command was given the peers of several regions, and the clear may not have
    reached one of them. `epochgate peers repair` completes the delivery. With --compact, 75 also
    means that no authority has deleted the replaced halts and clears. 69: too few peers answer.
    """
    # `halt` must not wait for these imports.
    from sidecar.cli.halt import clearing, compacting, drafting, quarantine  # noqa: PLC0415

    halt_id = _parse_id(halt_id)
    if compact and (halt_id or is_quarantine or sidecars):
        message = "clear: --compact ends no halt; leave out HALT_ID, --quarantine and --sidecar"
        raise CliError(message, terminal.USAGE)
    if force and not compact:
        raise CliError("clear: --force has an effect only with --compact", terminal.USAGE)
    _check_keys_or_draft(keys, draft)
    request = OrderRequest(said["reason"], clears=halt_id, requested_by=said["by"])
    target, signers = options.resolve(), load_keys(keys if draft is None else ())
    places = [place.strip() for value in sidecars for place in value.split(",") if place.strip()]
    if compact and draft:
        drafting.draft_compaction(target, request, draft, output, force=force)
    elif compact:
        compacting.compact(target, request, signers, output, force=force)
    elif (is_quarantine or places) and draft:
        drafting.draft_quarantine(target, request, draft, output, places)
    elif is_quarantine or places:
        quarantine.clear_quarantine(target, request, signers, output, places)
    elif draft:
        drafting.draft_clear(target, request, draft, output)
    else:
        clearing.clear_halt(target, request, signers, output)


def _parse_id(typed: str | None) -> str | None:
    halt_id = typed and typed.strip().lower()
    if halt_id is not None and not _ID.fullmatch(halt_id):
        raise CliError(
            f"clear: {halt_id!r} is not the ID of a halt, which has 32 digits 0-9 a-f; see: "
            "epochgate halts",
            terminal.USAGE,
        )
    return halt_id


def _check_keys_or_draft(keys: tuple[str, ...], draft: Path | None) -> None:
    source = click.get_current_context().get_parameter_source("keys")
    if draft is not None and source is click.core.ParameterSource.COMMANDLINE:
        message = "clear: --draft signs nothing; leave out --key, and give it to: epochgate sign"
        raise CliError(message, terminal.USAGE)
    if draft is None and not keys:
        raise CliError(
            f"clear: no resume key was found; give each with --key; {delivery.DRAFT_ADVICE}",
            terminal.USAGE,
        )
