"""The commands that finish a rotation, and those that undo a trust document."""

from collections.abc import Iterator
from pathlib import Path

from sidecar.cli.output.next_command import format_command
from sidecar.cli.output.trust_document import SHORT
from sidecar.core.objects.signers import name_keys
from sidecar.core.objects.trust import Role, Trust
from sidecar.runtime.config import units

_AUTHORITY_ROLES = (Role.BEAT, Role.LOG, Role.WITNESS)


def publish_command(file: Path, *options: object, has_peers: bool) -> str:
    """Return the command that publishes a file, with the peers of the running command if any."""
    config = () if has_peers else ("--config", "authority.yaml")
    return format_command("trust", "publish", file, *options, *config)


def old_keys(before: Trust, after: Trust) -> dict[str, list[str]]:
    """Return role -> the previous keys that stay valid, for each role that only gains keys."""
    return {
        role.value: sorted(before.keys[role])
        for role in Role
        if before.keys[role] and before.keys[role].keys() < after.keys[role].keys()
    }


def finish_rotation(before: Trust, after: Trust) -> Iterator[str]:
    """Yield lines that say where the new keys go, which old keys stay, and how to revoke them."""
    for role in _AUTHORITY_ROLES:
        if _joining(before, after, role):
            yield (
                f"To use a new {role.value} key, move it over the file that keys.{role.value} of "
                "one authority names. No restart is needed."
            )
    replaceable: list[str] = []
    for name, keys in old_keys(before, after).items():
        yield f"These old {name} keys stay valid: {name_keys(keys, after.body)}"
        need = after.role_keys(Role(name)).threshold
        if len(_joining(before, after, Role(name))) >= need:
            replaceable += keys
        else:
            yield f"The role needs {need} keys, so revoke only the one that a new key replaces:"
            yield from (f"  {_revoke([key], 'replaced')}" for key in keys)
    if replaceable:
        yield (
            f"When version {after.version} is published and the new keys have replaced the old "
            "ones everywhere, revoke the old keys:"
        )
        yield f"  {_revoke(replaceable, 'replaced')}"


def undo(before: Trust, after: Trust) -> Iterator[str]:
    """Yield lines that say how to get back to the content of `before`."""
    commands = [*_undo_keys(before, after), *_undo_holders(before, after)]
    commands += _undo_values(before, after)
    if commands:
        yield "To undo the changes, write this draft, then sign and publish it:"
        yield from (f"  {command}" for command in commands)
    if after.revoked - before.revoked:
        yield "A revocation cannot be undone. `epochgate trust add-key` adds other keys."
    elif not commands:
        yield "A version cannot be withdrawn. `epochgate trust set --expires` sets another end."


def _joining(before: Trust, after: Trust, role: Role) -> list[str]:
    return sorted(after.keys[role].keys() - before.keys[role].keys())


def _revoke(keys: list[str], reason: str) -> str:
    short = dict.fromkeys(key[:SHORT] for key in keys)
    return format_command("trust", "revoke", *short, "--reason", reason)


def _undo_keys(before: Trust, after: Trust) -> Iterator[str]:
    added: list[str] = []
    for role in Role:
        if not after.revoked.isdisjoint(before.keys[role]):
            continue  # the role depends on its new keys now
        for key, public in before.keys[role].items():
            if key not in after.keys[role]:
                holder = before.body.keys[key].holder
                yield format_command(
                    "trust",
                    "add-key",
                    "--role",
                    role.value,
                    "--new-key",
                    public.hex(),
                    *(("--holder", holder) if holder else ()),
                )
        if (threshold := before.role_keys(role).threshold) != after.role_keys(role).threshold:
            yield format_command("trust", "set-threshold", "--role", role.value, threshold)
        added += [key for key in _joining(before, after, role) if key not in before.body.keys]
    if added:
        yield _revoke(added, "undone")


def _undo_holders(before: Trust, after: Trust) -> Iterator[str]:
    by_holder: dict[str | None, list[str]] = {}
    for key, old in before.body.keys.items():
        if key in after.body.keys and after.body.keys[key].holder != old.holder:
            by_holder.setdefault(old.holder or None, []).append(key[:SHORT])
    for holder, keys in by_holder.items():
        name = ("--remove",) if holder is None else ("--name", holder)
        yield format_command("trust", "set-holder", *keys, *name)


def _undo_values(before: Trust, after: Trust) -> Iterator[str]:
    quorum, limits = before.body.quorum, before.body.limits
    options: list[object] = []
    if quorum != after.body.quorum:
        options += ["--peers", quorum.n, "--read-quorum", quorum.r, "--write-quorum", quorum.w]
    if limits != after.body.limits:
        options += ["--ttl-max", units.show_duration(limits.ttl_max_ms)]
        options += ["--skew-max", f"{limits.skew_max_ms}ms", "--drift", f"{limits.drift_ppm}ppm"]
    if options:
        yield format_command("trust", "set", *options)
