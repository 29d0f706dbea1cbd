"""Build trust documents that follow others, with other keys in some roles or other floors."""

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from sidecar.core import canonical
from sidecar.core.objects import trust
from sidecar.core.objects.trust import Role, Trust
from sidecar.runtime.host.signer import FileSigner, sign
from tests.support import builders
from tests.support.builders import NOW


def successor_bytes(
    before: Trust,
    keys: Mapping[Role, Sequence[FileSigner]] | None = None,
    *,
    not_after: int | None = None,
    signed_by: int = 2,
    **changes: Any,
) -> bytes:
    """Return the envelope of the trust document that follows `before`.

    Args:
        before: The previous document.
        keys: Role -> its new keys. The other roles keep theirs.
        not_after: Expiry of the new keys.
        signed_by: How many root keys sign.
        changes: Fields of the body to replace.
    """
    body = msgspec.structs.replace(
        before.body, version=before.version + 1, prev_sha256=before.sha256
    )
    key_bodies, role_bodies = dict(body.keys), {}
    for role, role_keys in (keys or {}).items():
        key_bodies |= {
            key.key_id: trust.Key(
                keytype="ed25519", scheme="ed25519", public=key.public.hex(), not_after=not_after
            )
            for key in role_keys
        }
        ids = tuple(sorted(key.key_id for key in role_keys))
        role_bodies[role.value] = msgspec.structs.replace(before.role_keys(role), keyids=ids)
    body = msgspec.structs.replace(
        body, keys=key_bodies, roles=msgspec.structs.replace(body.roles, **role_bodies)
    )
    body = msgspec.structs.replace(body, **changes)
    roots = builders.signers(Role.ROOT, signed_by)
    return sign(trust.PAYLOAD_TYPE, canonical.dump(body), *roots)


def make_successor(
    before: Trust, keys: Mapping[Role, Sequence[FileSigner]] | None = None, **changes: Any
) -> Trust:
    """Return the verified trust document that follows `before`."""
    return before.open_successor(successor_bytes(before, keys, **changes), NOW)


def other_keys(role: Role, count: int = 3) -> list[FileSigner]:
    """Return private keys that no document of `tests/support/builders.py` contains."""
    return [builders.signer(role, number) for number in range(101, 101 + count)]


def floors(epoch: trust.Mark | None = None, **changes: Any) -> trust.Floors:
    """Return floors that start with this epoch."""
    return msgspec.structs.replace(trust.Floors(epoch=epoch, beat={}, halt=0), **changes)


def with_holders(holders: Mapping[tuple[Role, int], str]) -> dict[str, trust.Key]:
    """Return the keys of `builders.trust_body`, with names for some pairs of role and number."""
    names = {builders.signer(*key).key_id: name for key, name in holders.items()}
    return {
        key_id: msgspec.structs.replace(key, holder=names.get(key_id, msgspec.UNSET))
        for key_id, key in builders.trust_body().keys.items()
    }


NAMES = ("Ada", "李 明", "نیک\u200cبخت", "👩\u200d💻" * 21 + "x", "O'Neil <b>")
NO_NAMES = (
    "",
    "x" * 65,
    "a\n",
    "\x1b[2J",
    "a\x9b",
    "\u202egnp",
    "\u2066a",
    "a\U000e0041",
    "\u061c",
)
