"""`epochgate trust` commands that draft the next trust document; they need no private keys.

Each command reads the document in force, creates or changes the draft, and prints the changes.
`epochgate trust sign` signs the draft.
"""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TypeVar

import click
import msgspec

from sidecar import terminal
from sidecar.authority.signing import trust_edits
from sidecar.cli.options.common_options import DURATION, FOLDER, Word
from sidecar.cli.output import trust_document
from sidecar.cli.trust import holders as key_holders
from sidecar.cli.trust import value_checks
from sidecar.cli.trust.draft_editor import DraftEditor, draft_options
from sidecar.core.instant import WallMs
from sidecar.core.objects.trust import Limits, Role, TrustBody
from sidecar.core.wording import format_time
from sidecar.runtime.host import signer
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.host.signer import FileSigner
from sidecar.terminal import CliError

T = TypeVar("T", bound=msgspec.Struct)

PUBLIC = "FILE|HEX|exec:COMMAND"
ROLE = Word([role.value for role in Role])
COUNT = click.IntRange(1, 16)
ROLE_OPTION = click.option(
    "--role",
    required=True,
    type=ROLE,
    help="Role of the keys. The role determines what the keys may sign.",
)
KEY_LIFETIME = click.option(
    "--not-after",
    type=DURATION,
    show_default="when the trust document expires",
    help="Time until the new keys expire, such as 30d.",
)

ROTATE_EXAMPLE = """\b
Example:
  epochgate trust rotate --role beat --generate 2 --not-after 30d
  epochgate trust rotate --role halt --generate 2 --replace
"""
REVOKE_EXAMPLE = """\b
Example:
  epochgate trust revoke KEYID --reason "laptop stolen"
"""
ADD_KEY_EXAMPLE = """\b
Example:
  epochgate trust new-key epoch-4.key
  epochgate trust add-key --role epoch --new-key epoch-4.key --holder "Ada Okafor"
"""
SET_THRESHOLD_EXAMPLE = """\b
Example:
  epochgate trust set-threshold --role epoch 3
"""
SET_EXAMPLE = """\b
Example:
  epochgate trust set --expires 365d --beat-not-after 30d
  epochgate trust set --peers 5 --read-quorum 3 --write-quorum 3
"""
RENEW_EXAMPLE = """\b
Example:
  epochgate trust renew
  epochgate trust renew --keys 30d
"""
EXPIRES = click.option(
    "--expires",
    type=DURATION,
    show_default="same period as for the current document",
    help="Time until the trust document expires, such as 365d.",
)


@click.command(epilog=ROTATE_EXAMPLE)
@ROLE_OPTION
@click.option(
    "--new-key",
    "new",
    multiple=True,
    metavar=PUBLIC,
    help="New public key: a key file, 64 hex digits, or `exec:COMMAND`. `COMMAND "
    "--public` must print the key. Can be repeated.",
)
@click.option(
    "--generate",
    type=COUNT,
    help="Number of new keys to create in the folder --out-keys. Can be combined with --new-key.",
)
@click.option(
    "--out-keys", type=FOLDER, help="Folder to which --generate writes the new private keys."
)
@click.option(
    "--replace",
    is_flag=True,
    help="Revoke all previous keys of the role in the same version. Use this option for "
    "stolen keys. It can stop the fleet until the new keys are in use.",
)
@click.option(
    "--retire",
    multiple=True,
    metavar="KEYID",
    help="ID of a key to remove from the role in the same version, or at least its first "
    "8 digits. Can be repeated.",
)
@key_holders.NEW_KEY_HOLDERS
@KEY_LIFETIME
@click.option(
    "--threshold",
    type=COUNT,
    show_default="unchanged",
    help="Number of keys of the role that must sign from now on.",
)
@draft_options
def rotate(  # noqa: PLR0913, one for each option
    *,
    editor: DraftEditor,
    role: str,
    new: tuple[str, ...],
    generate: int | None,
    out_keys: Path | None,
    replace: bool,
    retire: tuple[str, ...],
    holders: tuple[str, ...],
    not_after: int | None,
    threshold: int | None,
) -> None:
    """Draft a trust document with new keys for a role.

    The previous keys stay valid, so the fleet keeps running while you hand out the new keys. The
    command lists the previous keys, and prints the command that revokes them afterwards. If keys
    were stolen, use --replace. For --holder, the keys of --new-key come before generated keys.
    """
    if generate and out_keys is None:
        raise CliError("--generate: name a folder for the new keys with --out-keys", terminal.USAGE)
    if (generate is None) != (out_keys is None) or not (new or generate):
        raise CliError(
            "trust rotate: no new keys; use --new-key, or --generate and --out-keys", terminal.USAGE
        )
    if replace and retire:
        raise CliError("--replace and --retire both select old keys; use one", terminal.USAGE)
    generated = [FileSigner(fresh_seed()) for _ in range(generate or 0)]
    public = [*(signer.load_public(name) for name in new), *(key.public for key in generated)]
    named = key_holders.of_new_keys(holders, public)

    def edit(body: TrustBody, now: WallMs) -> TrustBody:
        target_role = Role(role)
        leaving = [trust_edits.find_key(body, name) for name in retire]
        body = trust_edits.add_keys(body, target_role, public, _end_of_life(now, not_after))
        body = trust_edits.retire_keys(trust_edits.set_holders(body, named), target_role, leaving)
        for key in editor.current.keys[target_role] if replace else ():
            body = trust_edits.revoke_key(body, key, "replaced", now)
        return (
            body if threshold is None else trust_edits.set_threshold(body, target_role, threshold)
        )

    planned = editor.plan(edit)
    name = f"{role}-v{planned.draft.body.version}"
    editor.write(planned, _save_keys(generated, out_keys, name) if out_keys else ())


@click.command(epilog=REVOKE_EXAMPLE)
@click.argument("keys", metavar="KEYID...", nargs=-1, required=True)
@click.option(
    "--reason",
    required=True,
    help="Reason for the revocation, as free text. The signed trust document contains this text.",
)
@draft_options
def revoke(*, editor: DraftEditor, keys: tuple[str, ...], reason: str) -> None:
    """Draft a trust document that revokes keys.

    Use this command at the end of a rotation, or if a key was stolen. A revoked key loses all
    roles, and its signatures become invalid. KEYID is the ID of a key, or at least its first 8
    digits.

    The draft needs signatures by root keys of the current trust document, and by root keys that the
    draft itself lists. If you revoke a root key, it can still sign as a key of the current trust
    document, but not as a key of the draft.
    """

    def edit(body: TrustBody, now: WallMs) -> TrustBody:
        current = editor.current
        known = [*current.body.keys, *(key for old in current.former.values() for key in old)]
        for name in keys:
            key = trust_edits.find_key(body, name, known)
            body = trust_edits.revoke_key(body, key, reason, now)
        return body

    editor.edit(edit)


@click.command("add-key", epilog=ADD_KEY_EXAMPLE)
@ROLE_OPTION
@click.option(
    "--new-key",
    "new",
    multiple=True,
    required=True,
    metavar=PUBLIC,
    help="Public key to add: a key file, 64 hex digits, or `exec:COMMAND`. `COMMAND "
    "--public` must print the key. Can be repeated.",
)
@key_holders.NEW_KEY_HOLDERS
@KEY_LIFETIME
@draft_options
def add_key(
    *,
    editor: DraftEditor,
    role: str,
    new: tuple[str, ...],
    holders: tuple[str, ...],
    not_after: int | None,
) -> None:
    """Draft a trust document that adds keys to a role."""
    public = [signer.load_public(name) for name in new]
    named = key_holders.of_new_keys(holders, public)

    def edit(body: TrustBody, now: WallMs) -> TrustBody:
        body = trust_edits.add_keys(body, Role(role), public, _end_of_life(now, not_after))
        return trust_edits.set_holders(body, named)

    editor.edit(edit)


@click.command("set-threshold", epilog=SET_THRESHOLD_EXAMPLE)
@ROLE_OPTION
@click.argument("threshold", type=COUNT)
@draft_options
def set_threshold(*, editor: DraftEditor, role: str, threshold: int) -> None:
    """Draft a trust document with a new threshold for a role.

    THRESHOLD is the number of keys of the role that must sign.
    """
    editor.edit(lambda body, _: trust_edits.set_threshold(body, Role(role), threshold))


@click.command("set", epilog=SET_EXAMPLE)
@click.option("--peers", "n", type=click.IntRange(1, 15), help="Number of Redis peers.")
@click.option(
    "--read-quorum",
    "r",
    type=click.IntRange(1, 15),
    help="Number of peers that must agree before a sidecar forwards requests.",
)
@click.option(
    "--write-quorum",
    "w",
    type=click.IntRange(1, 15),
    help="Number of peers that must store an epoch or a beat before the write counts as "
    "successful.",
)
@click.option(
    "--ttl-max", "ttl_max_ms", type=DURATION, help="Maximum lifetime of a lease, such as 4s."
)
@click.option(
    "--skew-max",
    "skew_max_ms",
    type=DURATION,
    help="Largest expected difference between the wall clocks of an authority and a "
    "sidecar, such as 500ms.",
)
@click.option(
    "--drift", help="Largest expected drift of a clock, in parts per million, such as 2000ppm."
)
@EXPIRES
@click.option(
    "--beat-not-after",
    type=DURATION,
    show_default="unchanged",
    help="Time until the beat keys expire, such as 30d.",
)
@draft_options
def set_values(
    *,
    editor: DraftEditor,
    drift: str | None,
    expires: int | None,
    beat_not_after: int | None,
    **values: int | None,
) -> None:
    """Draft a trust document with new quorums or limits.

    You can also change expiry times. The draft keeps each value for which you give no option.
    A quorum that does not fit a new number of peers becomes a majority of the peers.
    """
    drift_ppm = None if drift is None else value_checks.parse_drift(drift)

    def edit(body: TrustBody, now: WallMs) -> TrustBody:
        old = body.quorum
        quorum = value_checks.choose_quorum(
            values["n"] or old.n, values["r"], values["w"], (old.r, old.w), terminal.BAD_DATA
        )
        limits = _replace_fields(body.limits, {**values, "drift_ppm": drift_ppm}, Limits)
        value_checks.check_limits(limits, terminal.BAD_DATA)
        expiry = body.expires if expires is None else now + expires
        body = msgspec.structs.replace(body, quorum=quorum, limits=limits, expires=expiry)
        return (
            body
            if beat_not_after is None
            else trust_edits.set_not_after(body, Role.BEAT, now + beat_not_after)
        )

    editor.edit(edit)


@click.command(epilog=RENEW_EXAMPLE)
@EXPIRES
@click.option(
    "--keys",
    "keys_ms",
    type=DURATION,
    show_default="unchanged",
    help="Time from now for which keys with an expiry date stay valid at least, such as "
    "30d. An expired key is extended only if its role lacks valid "
    "keys.",
)
@draft_options
def renew(*, editor: DraftEditor, expires: int | None, keys_ms: int | None) -> None:
    """Draft a trust document that expires later.

    The keys stay the same, so no key file changes and no process restarts. A trust document that
    has already expired can be renewed too.
    """

    def edit(body: TrustBody, now: WallMs) -> TrustBody:
        current = editor.current
        end = now + (expires or current.body.expires - current.body.issued_at)
        for role in Role:
            keys = current.usable_keys(role, now)
            if len(keys) < current.role_keys(role).threshold:
                keys = dict(current.keys[role])
            ends = {key: body.keys[key].not_after or end for key in keys if key in body.keys}
            if keys_ms is not None:
                body = trust_edits.extend_keys(body, ends, now + keys_ms)
            elif (first := min(ends.values(), default=end)) < end:
                terminal.print_text(
                    f"note: a key of role {role.value} is valid only until "
                    f"{format_time(first)}; --keys extends it",
                    err=True,
                )
        return msgspec.structs.replace(body, expires=end)

    editor.edit(edit)


def fresh_seed() -> bytes:
    """Return secret random bytes for a new key."""
    return fresh_bytes(signer.SEED_BYTES)


def _save_keys(keys: Sequence[FileSigner], folder: Path, name: str) -> list[Path]:
    paths = [folder / f"{name}-{number}.key" for number in range(1, len(keys) + 1)]
    for path in paths:
        if path.exists():
            raise CliError(
                f"--out-keys: {path} exists; keys are never replaced: choose another folder, "
                f"or use that key with --new-key {path}",
                terminal.USAGE,
            )
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    for key, path in zip(keys, paths, strict=True):
        key.save(path)
        terminal.print_text(f"key: {path}: {key.key_id[: trust_document.SHORT]}", err=True)
    return paths


def _end_of_life(now: WallMs, life_ms: int | None) -> int | None:
    return None if life_ms is None else now + life_ms


def _replace_fields(value: T, values: Mapping[str, int | None], kind: type[T]) -> T:
    fields = {
        name: number
        for name, number in values.items()
        if number is not None and name in kind.__struct_fields__
    }
    return msgspec.structs.replace(value, **fields)
