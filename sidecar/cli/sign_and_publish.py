"""`epochgate sign` and `epochgate publish`, for every kind of draft.

`sign` never connects to anything. `publish` needs no private key. Drafts of trust documents go to
the functions of `epochgate trust sign` and `trust publish`.
"""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, cast

import click

from sidecar import terminal
from sidecar.authority.signing import object_draft
from sidecar.authority.signing.object_draft import Draft
from sidecar.cli.context import defaults, folder
from sidecar.cli.drafts import draft_file
from sidecar.cli.drafts.kind import Kind, Publication, merge_copies
from sidecar.cli.epoch import draft_kind as epoch_kind
from sidecar.cli.fleet_status import convergence
from sidecar.cli.halt import draft_kind as clear_kind
from sidecar.cli.options.common_options import DURATION, FILE, output_option
from sidecar.cli.options.peer_options import PeerOptions, load_keys, load_trust, peer_options
from sidecar.cli.output import questions, trust_document
from sidecar.cli.output.next_command import CONTEXT_OPTION
from sidecar.cli.trust import document_files, sign_commands
from sidecar.core.objects import epoch, halt
from sidecar.core.objects.trust import Role, Trust
from sidecar.runtime.host import clock
from sidecar.runtime.host.signer import Signer
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.terminal import CliError

# By the payload type of the envelope.
KINDS: Mapping[str, Kind] = {
    epoch.PAYLOAD_TYPE: epoch_kind.KIND,
    halt.PAYLOAD_TYPE: clear_kind.KIND,
}
OWN_TRUST_FILE = Path("trust.json")

SIGN_EXAMPLES = """\b
Examples:
  epochgate epoch renew --draft renewal.json
  epochgate sign renewal.json --key keys/offline/holder-1/epoch-1.key

\b
  # Read a draft without signing it:
  epochgate sign renewal.json --dry-run
"""
PUBLISH_EXAMPLES = """\b
Example:
  epochgate epoch renew --draft next.json
  epochgate sign next.json --key keys/offline/holder-1/epoch-1.key
  epochgate sign next.json --key keys/offline/holder-2/epoch-2.key
  epochgate publish next.json --watch
"""


@click.command(epilog=SIGN_EXAMPLES)
@click.argument("file", metavar="DRAFT", type=FILE)
@click.option(
    "--key",
    "keys",
    multiple=True,
    metavar="FILE|exec:COMMAND",
    help="Private key to sign with: a key file, or `exec:COMMAND` for a command that "
    "signs. Can be repeated.",
)
@click.option(
    "--trust",
    "trust_file",
    type=FILE,
    help="Your own copy of the trust document. An older version is enough if the later "
    "ones are in files trust*.json beside it or beside DRAFT.  [default: that of "
    "the context, or trust.json]",
)
@click.option(
    "--merge",
    "copies",
    multiple=True,
    type=FILE,
    help="Copy of the draft that was signed elsewhere. The command adds the signatures "
    "in this copy to DRAFT. Can be repeated.",
)
@click.option(
    "--dry-run", is_flag=True, help="Show the draft and who has signed it, but do not change it."
)
@questions.YES
@output_option
def sign(
    *,
    file: Path,
    keys: tuple[str, ...],
    trust_file: Path | None,
    copies: tuple[Path, ...],
    dry_run: bool,
    yes: bool,
    output: str,
) -> None:
    """Sign the draft of an epoch, a clear or a trust document.

    The command needs no network. It shows what the signed bytes mean, and asks on a terminal. It
    then adds your signature to the file DRAFT, and prints which signatures are still missing. It
    refuses a draft that was changed after somebody signed it.
    """
    draft = draft_file.read_any(file)
    trust_file = trust_file or _find_own_trust()
    role = _find_kind(file, draft).role if isinstance(draft, Draft) else Role.ROOT
    is_typed = bool(keys)
    if dry_run:
        keys = ()
    elif not keys and not copies and not (keys := _context_keys(role)):
        raise CliError(
            f"sign: no signature to add; use --key with a key of role {role.value}, or --merge",
            terminal.USAGE,
        )
    if not isinstance(draft, Draft):
        sign_commands.sign_draft(
            file,
            trust_file,
            None,
            keys,
            copies,
            is_typed=is_typed,
            dry_run=dry_run,
            yes=yes,
            output=output,
            asks_always=True,
        )
        return
    known = document_files.find_versions(load_trust(trust_file), trust_file.parent, file.parent)
    trust = max(known.values(), key=lambda one: one.version)
    signers = load_keys(keys)
    if not is_typed:  # a context also offers keys of other versions
        signers = [key for key in signers if key.key_id in trust.keys[role]] or signers
    try:
        _sign_object(file, draft, trust, signers, copies, dry_run=dry_run, yes=yes, output=output)
    except CeremonyError as error:
        raise CliError(f"sign: {file}: {error}", terminal.BAD_DATA) from None


def _sign_object(
    file: Path,
    draft: Draft,
    trust: Trust,
    signers: Sequence[Signer],
    copies: Sequence[Path],
    *,
    dry_run: bool,
    yes: bool,
    output: str,
) -> None:
    kind, now = _find_kind(file, draft), clock.now().wall
    others = {path: draft_file.read(path) for path in copies}
    merged = merge_copies("sign", trust, kind.role, draft, others, now=now)
    shown = kind.review(draft, trust, now, output)
    object_draft.check_signers(trust, kind.role, signers, now)
    if signers:
        questions.confirm(f"Sign {shown.subject} ({draft.sha256[:16]})?", yes=yes)
    signed = object_draft.sign(trust, kind.role, merged, signers, now)
    if not dry_run:
        draft_file.write(file, signed)
    tally = object_draft.tally(trust, kind.role, signed, now)
    if output == "json":
        state = {"complete": not tally.missing, "thresholds": [trust_document.tally_json(tally)]}
        terminal.print_json({"draft": str(file), "sha256": draft.sha256, **state, **shown.fields})
        return
    done = "draft" if dry_run else "signed" if signers else "merged"
    terminal.print_text(f"{done}: {shown.subject}, {draft.sha256}")
    draft_file.print_tally(trust, kind.role, tally)
    if not dry_run:
        publish_command = draft_file.next_commands(file, kind.role)[1]
        sign_commands.print_next_step(file, publish_command, missing=tally.missing)
        if kind.role is Role.EPOCH:
            terminal.print_text("To make all copies useless, run: epochgate epoch renew")


@click.command(epilog=PUBLISH_EXAMPLES)
@click.argument("files", metavar="DRAFT [COPY]...", nargs=-1, required=True, type=FILE)
@peer_options
@click.option(
    "--watch",
    is_flag=True,
    help="For an epoch: wait until the sidecars have adopted it, and compare the share "
    "of denied requests before and after it.",
)
@click.option(
    "--timeout",
    "timeout_ms",
    default="60s",
    show_default=True,
    type=DURATION,
    help="Maximum time that --watch waits, such as 60s. After this time, the command "
    "exits with status 124.",
)
@convergence.MAX_DENIALS
@convergence.COMPARE_FOR
@click.option(
    "--force",
    is_flag=True,
    help="Go on in spite of doubts about the fleet, as `epoch issue --force` and `trust "
    "publish --force` do. A draft that is outdated, was changed or lacks signatures "
    "is still refused.",
)
@questions.YES
@output_option
def publish(
    *,
    options: PeerOptions,
    files: tuple[Path, ...],
    watch: bool,
    timeout_ms: int,
    force: bool,
    yes: bool,
    output: str,
    **rest: Any,  # noqa: ANN401, the values of the check of denials
) -> None:
    """Publish a signed draft of an epoch, a clear or a trust document.

    The command needs no key, only an account that can write to the peers. If the holders signed
    separate copies, give all of them. Publishing a draft again does no harm.

    Exit status 65: the draft lacks signatures, was changed, has expired, or no longer follows what
    is in force. 75: it may not have reached one of several regions. 69: too few peers of a region
    answer.
    """
    file, draft = files[0], draft_file.read_any(files[0])
    if not isinstance(draft, Draft):
        sign_commands.publish_documents(
            options, files, update=None, force=force, yes=yes, output=output
        )
        return
    kind, copies = _find_kind(file, draft), {path: draft_file.read(path) for path in files[1:]}
    denials = convergence.take_denial_check(rest)
    target = options.resolve()
    try:
        kind.publish(
            Publication(file, draft, copies, target, output, yes, force, watch, timeout_ms, denials)
        )
    except CeremonyError as error:
        raise CliError(f"publish: {file}: {error}", terminal.BAD_DATA) from None


def _find_kind(file: Path, draft: Draft) -> Kind:
    name = draft.sealed.payload_type
    if name not in KINDS:
        raise CliError(
            f"draft: {file}: this version of Epochgate does not know drafts of type {name[:64]!r}; "
            "use the version that wrote the draft",
            terminal.BAD_DATA,
        )
    return KINDS[name]


def _find_own_trust() -> Path:
    if not OWN_TRUST_FILE.exists():
        raise CliError(
            "sign: this folder has no trust.json; name your copy of the trust document with "
            "--trust",
            terminal.USAGE,
        )
    return OWN_TRUST_FILE


def _context_keys(role: Role) -> tuple[str, ...]:
    """Return the keys of the context. They are no default of --key, as the draft sets the role."""
    running = click.get_current_context()
    found = folder.locate(running.meta.get(CONTEXT_OPTION))
    if found is None:
        return ()
    return tuple(
        defaults.use(running, folder.read(found)).keys(cast("folder.SigningRole", role.value))
    )
