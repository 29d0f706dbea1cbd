"""Names of key holders on the command line: `--holder`, and `epochgate trust set-holder`."""

import re
import unicodedata
from collections.abc import Mapping, Sequence

import click

from sidecar import terminal
from sidecar.authority.signing import trust_edits
from sidecar.cli.trust.draft_editor import DraftEditor, draft_options
from sidecar.core import envelope
from sidecar.core.envelope import PublicKey
from sidecar.core.instant import WallMs
from sidecar.core.objects.trust import HOLDER_MAX_CHARS, HOLDER_PATTERN, TrustBody
from sidecar.runtime.host import signer
from sidecar.terminal import CliError

_KEY_ID = re.compile(r"[0-9a-fA-F]{1,64}")

SET_HOLDER_EXAMPLE = """\b
Example:
  epochgate trust set-holder keys/offline/holder-1/root-1.key \\
    keys/offline/holder-1/epoch-1.key --name "Ada Okafor"
  epochgate trust set-holder KEYID --remove
"""

NEW_KEY_HOLDERS = click.option(
    "--holder",
    "holders",
    multiple=True,
    metavar="NAME",
    help="Person or system that holds a new key. Give the option once for each new key, in the "
    "order of the keys.",
)


@click.command("set-holder", epilog=SET_HOLDER_EXAMPLE)
@click.argument("keys", metavar="KEY...", nargs=-1, required=True)
@click.option(
    "--name",
    help="Person or system that holds the keys, in any script and with at "
    f"most {HOLDER_MAX_CHARS} characters.",
)
@click.option("--remove", is_flag=True, help="Remove the name of the keys from this version on.")
@draft_options
def set_holder(
    *, editor: DraftEditor, keys: tuple[str, ...], name: str | None, remove: bool
) -> None:
    """Draft a trust document that names the holder of keys.

    KEY is the ID of a key, at least its first 8 digits, a key file or `exec:COMMAND`. Commands and
    reports show the name beside the signatures of these keys. What was signed earlier keeps the
    name of its time.

    A published name stays in its version of the trust document, which everybody who verifies a
    proof can read.
    """
    if (name is None) != remove:
        raise CliError("trust set-holder: use either --name NAME or --remove", terminal.USAGE)
    holder = None if name is None else check_name(name, "--name")
    prefixes = [
        key if _KEY_ID.fullmatch(key) else envelope.key_id(signer.load_public(key)) for key in keys
    ]

    def edit(body: TrustBody, _now: WallMs) -> TrustBody:
        key_ids = (trust_edits.find_key(body, prefix) for prefix in prefixes)
        return trust_edits.set_holders(body, dict.fromkeys(key_ids, holder))

    editor.edit(edit)


def check_name(text: str, option: str) -> str:
    """Return a name in composed form (NFC) and without spaces around it.

    Raises:
        CliError: a trust document cannot contain the name.
    """
    name = unicodedata.normalize("NFC", text).strip()
    if re.match(HOLDER_PATTERN, name):
        return name
    wrong = next((letter for letter in name if not re.match(HOLDER_PATTERN, letter)), None)
    problem = (
        f"has {len(name)} characters; use 1 to {HOLDER_MAX_CHARS}"
        if wrong is None
        else f"contains U+{ord(wrong):04X}, which is invisible or controls the display; remove it"
    )
    raise CliError(f"{option} {text[: 2 * HOLDER_MAX_CHARS]!r}: the name {problem}", terminal.USAGE)


def of_new_keys(names: Sequence[str], keys: Sequence[PublicKey]) -> dict[str, str]:
    """Return key ID -> holder for the values of --holder, which are in the order of the keys.

    Raises:
        CliError: a name is not valid, or there is not one for each key.
    """
    if names and len(names) != len(keys):
        raise CliError(
            f"--holder: the number of names ({len(names)}) is not that of the new keys "
            f"({len(keys)}); give one for each key, or name single keys afterwards with "
            "`epochgate trust set-holder`",
            terminal.USAGE,
        )
    pairs = zip(keys, names, strict=False)
    return {envelope.key_id(key): check_name(name, "--holder") for key, name in pairs}


def of_key_files(values: Sequence[str], key_ids: Mapping[str, str]) -> dict[str, str]:
    """Return key ID -> holder for values such as `root-1,epoch-1=Ada Okafor`.

    Args:
        values: The values of --holder.
        key_ids: Name of a key file without `.key` -> the ID of its key.

    Raises:
        CliError: a value is not valid, or names a key twice.
    """
    holders: dict[str, str] = {}
    for value in values:
        files, equals, name = value.partition("=")
        for file in (file.strip().removesuffix(".key") for file in files.split(",")):
            if not equals or file not in key_ids:
                raise CliError(
                    f"--holder {value!r}: write KEY=NAME, where KEY is one of {', '.join(key_ids)}",
                    terminal.USAGE,
                )
            if key_ids[file] in holders:
                raise CliError(f"--holder: the key {file} is named twice", terminal.USAGE)
            holders[key_ids[file]] = check_name(name, "--holder")
    return holders
