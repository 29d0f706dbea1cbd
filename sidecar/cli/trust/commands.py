"""`epochgate trust`: create keys and the first trust document; show and export trust documents.

`draft_commands` drafts the next document, and `sign_commands` signs and publishes it.
"""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import click

from sidecar import terminal
from sidecar.authority.signing.object_signer import TrustPlan, make_trust
from sidecar.authority.signing.trust_draft import Draft, check, open_complete, root_signers, tallies
from sidecar.cli.options.common_options import DURATION, FILE, Word, output_option
from sidecar.cli.options.peer_options import load_trust
from sidecar.cli.output import trust_document
from sidecar.cli.trust import draft_commands, sign_commands, value_checks
from sidecar.cli.trust import holders as key_holders
from sidecar.cli.trust.document_files import find_predecessor, read_draft
from sidecar.cli.trust.draft_commands import COUNT, fresh_seed
from sidecar.core import canonical
from sidecar.core.objects.signers import signed_by
from sidecar.core.objects.trust import Limits, Role, Trust
from sidecar.runtime.host import clock, file_kind
from sidecar.runtime.host.file_kind import FileKind
from sidecar.runtime.host.signer import FileSigner
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.terminal import CliError

FILE_NAME = "trust.json"

INIT_EXAMPLE = """\b
Example:
  epochgate trust init --domain prod --out trust --peers 5
  epochgate trust init --domain test --out named --holder "root-1,epoch-1=Ada Okafor" \\
    --holder "halt-1=On call"
"""
NEW_KEY_EXAMPLE = """\b
Example:
  epochgate trust new-key root-4.key
"""
SHOW_EXAMPLE = """\b
Example:
  epochgate trust show trust.json
"""
EXPORT_EXAMPLE = """\b
Example:
  epochgate trust export trust.json
  epochgate trust export trust.json --format pem
"""


GROUP_EXAMPLES = """\b
Examples:
  # Create all keys and the first trust document:
  epochgate trust init --domain prod --out trust

\b
  # Add new halt keys: draft, sign, publish:
  epochgate trust rotate --role halt --generate 2 --out new.json
  epochgate trust sign new.json --previous trust.json \\
    --key keys/offline/holder-1/root-1.key \\
    --key keys/offline/holder-2/root-2.key
  epochgate trust publish new.json
"""


@click.group(epilog=GROUP_EXAMPLES)
def trust() -> None:
    """Create keys, and create or change the trust document.

    The trust document lists the keys of the fleet and what each key may sign. To change it, write a
    draft with `renew`, `rotate`, `revoke`, `add-key`, `set`, `set-holder` or `set-threshold`.
    Then sign the draft with the root keys (`sign`), and publish the document with `publish`.
    """


@trust.command(epilog=INIT_EXAMPLE)
@click.option(
    "--domain",
    required=True,
    help="Name of the fleet, such as prod. Every signed object contains this name.",
)
@click.option(
    "--out",
    required=True,
    type=click.Path(path_type=Path),
    help="Folder in which to create the trust document and the keys.",
)
@click.option(
    "--root-keys",
    default=3,
    show_default=True,
    type=COUNT,
    help="Number of root keys, which sign trust documents.",
)
@click.option(
    "--root-threshold",
    default=2,
    show_default=True,
    type=COUNT,
    help="Number of root keys that must sign a trust document.",
)
@click.option(
    "--epoch-keys",
    default=3,
    show_default=True,
    type=COUNT,
    help="Number of epoch keys, which sign epochs.",
)
@click.option(
    "--epoch-threshold",
    default=2,
    show_default=True,
    type=COUNT,
    help="Number of epoch keys that must sign an epoch.",
)
@click.option(
    "--resume-keys",
    default=3,
    show_default=True,
    type=COUNT,
    help="Number of resume keys, which end halts.",
)
@click.option(
    "--resume-threshold",
    default=2,
    show_default=True,
    type=COUNT,
    help="Number of resume keys that must sign to end a halt.",
)
@click.option(
    "--beat-keys",
    default=2,
    show_default=True,
    type=COUNT,
    help="Number of beat keys, which sign beats. Each authority needs its own beat key.",
)
@click.option(
    "--halt-keys",
    default=2,
    show_default=True,
    type=COUNT,
    help="Number of halt keys, which sign halts. Each halt key can sign a halt on its own.",
)
@click.option(
    "--witness-keys",
    default=0,
    show_default=True,
    type=click.IntRange(0, 16),
    help="Number of witness keys, which cosign the checkpoints of audit logs. An "
    "authority can act as a witness.",
)
@click.option(
    "--log-keys",
    default=2,
    show_default=True,
    type=click.IntRange(0, 16),
    help="Number of log keys. Each authority needs its own log key to keep a public log "
    "of trust documents, epochs and halts.",
)
@click.option(
    "--peers",
    default=3,
    show_default=True,
    type=click.IntRange(1, 15),
    help="Number of Redis peers.",
)
@click.option(
    "--read-quorum",
    show_default="a majority",
    type=click.IntRange(1, 15),
    help="Number of peers that must agree before a sidecar forwards requests.",
)
@click.option(
    "--write-quorum",
    show_default="a majority",
    type=click.IntRange(1, 15),
    help="Number of peers that must store an epoch or a beat before the write counts as "
    "successful.",
)
@click.option(
    "--ttl-max", default="4s", show_default=True, type=DURATION, help="Maximum lifetime of a lease."
)
@click.option(
    "--skew-max",
    default="500ms",
    show_default=True,
    type=DURATION,
    help="Largest expected difference between the wall clocks of an authority and a sidecar.",
)
@click.option(
    "--drift",
    default="2000ppm",
    show_default=True,
    help="Largest expected drift of a clock, in parts per million.",
)
@click.option(
    "--expires",
    default="365d",
    show_default=True,
    type=DURATION,
    help="Time until the trust document expires.",
)
@click.option(
    "--beat-not-after",
    type=DURATION,
    show_default="same as --expires",
    help="Time until the beat keys expire.",
)
@click.option(
    "--holder",
    "holders",
    multiple=True,
    metavar="KEY=NAME",
    help="Person or system that holds a key. KEY is the name of a key file, such as "
    "root-1, or several with commas. Can be repeated.",
)
@output_option
def init(
    domain: str, out: Path, drift: str, holders: tuple[str, ...], output: str, **options: int | None
) -> None:
    """Create all keys and the first trust document of a fleet.

    The command writes each private key to a separate file in OUT/keys, with mode 0600, and never
    prints it. Keep the root, epoch and resume keys offline and in different places. Give each
    authority one beat key. To keep a public log, an authority also needs a log key.
    """
    counts = {role: options.get(f"{role.value}_keys") or 0 for role in Role}
    plan = _trust_plan(domain, drift, options)
    _check_unused(out)
    keys = {
        role: [FileSigner(fresh_seed()) for _ in range(count)] for role, count in counts.items()
    }
    files = {
        f"{role.value}-{number}": key
        for role, role_keys in keys.items()
        for number, key in enumerate(role_keys, start=1)
    }
    named = key_holders.of_key_files(holders, {name: key.key_id for name, key in files.items()})
    try:
        sealed = make_trust(replace(plan, holders=named), keys, clock.now().wall)
    except CeremonyError as error:
        raise CliError(f"trust init: {error}; change the options", terminal.USAGE) from None
    _write_files(out, files, sealed)
    if output == "json":
        counts_by_role = {
            role.value: len(role_keys) for role, role_keys in keys.items() if role_keys
        }
        terminal.print_json(
            {"trust": str(out / FILE_NAME), "keys": counts_by_role, "domain": domain}
        )
        return
    trust_document.print_trust(load_trust(out / FILE_NAME))
    terminal.print_text(
        "", f"written: {out / FILE_NAME} and {sum(counts.values())} keys in {out / 'keys'}"
    )
    terminal.print_text(
        "next: copy the trust document to every sidecar and authority; move the root, epoch and",
        "resume keys offline; then: epochgate epoch issue --help",
    )


@trust.command("new-key", epilog=NEW_KEY_EXAMPLE)
@click.argument("file", type=FILE)
@output_option
def new_key(file: Path, output: str) -> None:
    """Create a private key in FILE, and print its public key.

    Run the command on the machine of the person who will hold the key. Give only the public key to
    others, who add it to the trust document with `epochgate trust add-key` or `epochgate trust
    rotate`.
    """
    key = FileSigner(fresh_seed())
    try:
        key.save(file)
    except FileExistsError:
        raise CliError(
            f"trust new-key: {file} exists; keys are never replaced: choose another name",
            terminal.USAGE,
        ) from None
    if output == "json":
        terminal.print_json({"file": str(file), "keyid": key.key_id, "public": key.public.hex()})
        return
    terminal.print_text(f"written: {file}")
    terminal.print_text(f"key id:  {key.key_id}")
    terminal.print_text(f"public:  {key.public.hex()}")


@trust.command(epilog=SHOW_EXAMPLE)
@click.argument("file", type=FILE)
@click.option(
    "--previous",
    type=FILE,
    help="Previous version of the trust document. The command compares FILE with it, and shows the "
    "changes and the missing signatures. Required if FILE is a draft.",
)
@output_option
def show(file: Path, previous: Path | None, output: str) -> None:
    """Verify and show the trust document or draft in FILE.

    Exit status 80: the document is not valid. 81: the draft lacks signatures.
    """
    if previous is not None:
        draft = read_draft(file)
        current = find_predecessor(load_trust(previous), draft, file.parent, previous.parent)
        _print_draft(current, draft, file, output)
        return
    try:
        document = load_trust(file)
    except CliError as error:
        if file_kind.mismatch(file, FileKind.TRUST, FileKind.DRAFT):
            raise
        message = f"{error.message}; for a draft, use --previous"
        raise CliError(message, error.exit_code) from None
    signers = root_signers(document)
    if output == "json":
        terminal.print_json(
            {
                "sha256": document.sha256,
                "signers": signers,
                **trust_document.trust_json(document.body),
            }
        )
        return
    trust_document.print_trust(document)
    terminal.print_text("", f"signed by: {signed_by(document.body, Role.ROOT, signers)}")


@trust.command(epilog=EXPORT_EXAMPLE)
@click.argument("file", type=FILE)
@click.option(
    "--format",
    "form",
    type=Word(["json", "pem", "hex"]),
    default="json",
    show_default=True,
    help="What to print: `json` for the signed content of the document, `pem` or `hex` "
    "for its public keys.",
)
def export(file: Path, form: str) -> None:
    """Print a trust document or its public keys.

    The output is meant for other programs. With `--format json`, the command prints the canonical
    bytes that were signed. With `pem`, it prints each public key (RFC 8410) below a line with the
    role and the key ID. With `hex`, it prints one line for each key: role, key ID and public key.
    Revoked keys are left out of `pem` and `hex`.
    """
    document = load_trust(file)
    if form == "json":
        terminal.print_document(canonical.dump(document.body))
        return
    for role in Role:
        for key, public in sorted(document.keys[role].items()):
            if form == "hex":
                terminal.print_text(f"{role.value} {key} {public.hex()}")
            else:
                terminal.print_document(f"# {role.value} {key}\n{trust_document.pem(public)}")


for command in (
    draft_commands.renew,
    draft_commands.rotate,
    draft_commands.revoke,
    draft_commands.add_key,
    draft_commands.set_threshold,
    draft_commands.set_values,
    key_holders.set_holder,
    sign_commands.sign,
    sign_commands.publish,
):
    trust.add_command(command)


def _print_draft(current: Trust, draft: Draft, file: Path, output: str) -> None:
    now = clock.now().wall
    try:
        after = check(current, draft)
        sides = tallies(current, draft, now)
        missing = any(side.missing for side in sides)
        if not missing:
            open_complete(current, draft.raw, now)
    except CeremonyError as error:
        raise CliError(f"trust show: {file}: {error}", terminal.VERIFICATION_FAILED) from None
    if output == "json":
        terminal.print_json(
            {
                "sha256": draft.sha256,
                "complete": not missing,
                "changes": trust_document.changes_json(current.body, draft.body),
                "thresholds": [trust_document.tally_json(side) for side in sides],
                **trust_document.trust_json(draft.body),
            }
        )
    else:
        trust_document.print_trust(after)
        terminal.print_text()
        trust_document.print_changes(current.body, draft.body)
        terminal.print_text()
        trust_document.print_tallies(sides, current.body, draft.body)
    if missing:
        raise CliError(
            f"draft: {file}: signatures are missing, so it can't be published; add them with "
            "epochgate trust sign",
            terminal.UNVERIFIABLE,
        )


def _trust_plan(domain: str, drift: str, options: Mapping[str, int | None]) -> TrustPlan:
    def number(name: str) -> int:
        return options.get(name) or 0

    value_checks.check_domain(domain)
    thresholds = {role: number(f"{role.value}_threshold") or 1 for role in Role}
    for role, need in thresholds.items():
        if 0 < (count := number(f"{role.value}_keys")) < need:
            raise CliError(
                f"--{role.value}-keys {count}: fewer than the {need} keys that must sign; create "
                f"more keys, or use --{role.value}-threshold {count}",
                terminal.USAGE,
            )
    limits = Limits(
        ttl_max_ms=number("ttl_max"),
        skew_max_ms=number("skew_max"),
        drift_ppm=value_checks.parse_drift(drift),
    )
    quorum = value_checks.choose_quorum(
        number("peers"), options["read_quorum"], options["write_quorum"]
    )
    return TrustPlan(
        domain=domain,
        thresholds=thresholds,
        quorum=quorum,
        limits=value_checks.check_limits(limits),
        expires_ms=number("expires"),
        beat_expires_ms=options.get("beat_not_after"),
    )


def _check_unused(out: Path) -> None:
    for path in (out / FILE_NAME, out / "keys"):
        if path.exists():
            raise CliError(
                f"trust init: {path} exists; keys are never replaced: choose another --out",
                terminal.USAGE,
            )


def _write_files(out: Path, keys: Mapping[str, FileSigner], sealed: bytes) -> None:
    folder = out / "keys"
    folder.mkdir(mode=0o700, parents=True)
    for name, key in keys.items():
        key.save(folder / f"{name}.key")
    (out / FILE_NAME).write_bytes(sealed)
