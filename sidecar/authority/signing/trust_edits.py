"""Edit a draft of a trust document: keys, thresholds, revocations and floors.

Rules:

* Each function returns a changed copy of the body. `trust_draft.check` then decides whether
  sidecars would accept the result.
* A key that has no role any more is removed from the document, together with its floor.
* A revoked key is removed from all roles and listed as revoked. It can never get a role again.
* The list of revoked keys is shortened only if the document would otherwise be too large.
"""

from collections.abc import Iterable, Mapping, Sequence

import msgspec
from msgspec import UNSET

from sidecar.core import canonical, envelope
from sidecar.core.envelope import KeyId, PublicKey
from sidecar.core.instant import WallMs
from sidecar.core.objects import trust
from sidecar.core.objects.trust import Floors, Key, Revoked, Role, RoleKeys, TrustBody
from sidecar.runtime.sync.peer_failures import CeremonyError

KEY_ID_LETTERS_MIN = 8  # digits of a key ID that a person must type
DRAFT_MAX_BYTES = trust.MAX_BYTES - 2048  # the rest is for floors, which are added last


def add_keys(
    body: TrustBody, role: Role, public: Sequence[PublicKey], not_after: int | None = None
) -> TrustBody:
    """Add keys to a role.

    Raises:
        CeremonyError: a key is revoked or already has the role.
    """
    revoked = {item.keyid for item in body.revoked}
    added = {envelope.key_id(key): key for key in public}
    current = _role_keys(body, role)
    for key_id in added:
        if key_id in revoked:
            raise CeremonyError(f"key {key_id[:16]} is revoked for good; create a new one")
        if key_id in current.keyids:
            raise CeremonyError(f"key {key_id[:16]} already has role {role.value}")
    described = {
        key_id: Key(
            keytype="ed25519",
            scheme="ed25519",
            public=key.hex(),
            not_after=not_after,
            holder=body.keys[key_id].holder if key_id in body.keys else UNSET,
        )
        for key_id, key in added.items()
        if key_id not in body.keys or not_after is not None
    }
    body = msgspec.structs.replace(body, keys={**body.keys, **described})
    return _replace_role(body, role, keyids=(*current.keyids, *added))


def retire_keys(body: TrustBody, role: Role, key_ids: Sequence[KeyId]) -> TrustBody:
    """Remove keys from a role without revoking them.

    What they signed stays valid.

    Raises:
        CeremonyError: a key does not have the role.
    """
    current = _role_keys(body, role)
    for key_id in key_ids:
        if key_id not in current.keyids:
            raise CeremonyError(f"key {key_id[:16]} does not have role {role.value}")
    remaining = tuple(key for key in current.keyids if key not in key_ids)
    return _drop_unused_keys(_replace_role(body, role, keyids=remaining))


def revoke_key(body: TrustBody, key_id: KeyId, reason: str, at: WallMs) -> TrustBody:
    """Revoke a key: remove it from all roles, and never accept its signatures again."""
    if any(item.keyid == key_id for item in body.revoked):
        return body
    for role in Role:
        if key_id in _role_keys(body, role).keyids:
            body = retire_keys(body, role, (key_id,))
    return msgspec.structs.replace(
        body, revoked=(*body.revoked, Revoked(keyid=key_id, reason=reason, at=at))
    )


def make_room(body: TrustBody, before: TrustBody) -> TrustBody:
    """Shorten the revocations that `before` has already, until the document is small enough.

    The oldest ones first lose their reasons, and are then left out. Earlier versions keep both. A
    key that is left out has no role, so its signatures still do not count.
    """
    excess = len(canonical.dump(body)) - DRAFT_MAX_BYTES
    known = {item.keyid for item in before.revoked}
    old = [item for item in body.revoked if item.keyid in known]
    new = [item for item in body.revoked if item.keyid not in known]
    for at, item in enumerate(old):
        if excess > 0:
            old[at] = msgspec.structs.replace(item, reason="")
            excess -= len(canonical.dump(item)) - len(canonical.dump(old[at]))
    while excess > 0 and old:
        excess -= len(canonical.dump(old.pop(0))) + len(",")
    return msgspec.structs.replace(body, revoked=(*old, *new))


def set_not_after(body: TrustBody, role: Role, not_after: int) -> TrustBody:
    """Set the expiry of a role's keys, in milliseconds since 1970."""
    role_key_ids = _role_keys(body, role).keyids
    keys = {
        key_id: msgspec.structs.replace(key, not_after=not_after) if key_id in role_key_ids else key
        for key_id, key in body.keys.items()
    }
    return msgspec.structs.replace(body, keys=keys)


def extend_keys(body: TrustBody, key_ids: Iterable[str], not_after: int) -> TrustBody:
    """Let keys last at least until a time, in milliseconds since 1970."""
    extended = {
        key_id: msgspec.structs.replace(key, not_after=max(key.not_after, not_after))
        for key_id in key_ids
        if (key := body.keys[key_id]).not_after is not None
    }
    return msgspec.structs.replace(body, keys={**body.keys, **extended})


def set_holders(body: TrustBody, holders: Mapping[str, str | None]) -> TrustBody:
    """Name the holders of keys of the document, by key ID; None removes a name."""
    named = {
        key_id: msgspec.structs.replace(body.keys[key_id], holder=holder or UNSET)
        for key_id, holder in holders.items()
    }
    return msgspec.structs.replace(body, keys={**body.keys, **named})


def set_threshold(body: TrustBody, role: Role, threshold: int) -> TrustBody:
    """Set how many keys of a role must sign."""
    return _replace_role(body, role, threshold=threshold)


def set_floors(body: TrustBody, floors: Floors) -> TrustBody:
    """Set the lowest numbers that a sidecar may accept."""
    return _drop_unused_keys(msgspec.structs.replace(body, floors=floors))


def find_key(body: TrustBody, prefix: str, former: Iterable[str] = ()) -> KeyId:
    """Return the key whose ID starts with `prefix`, in the document or among `former`.

    Raises:
        CeremonyError: no key or several keys match, or the prefix is too short.
    """
    if len(prefix) < KEY_ID_LETTERS_MIN:
        raise CeremonyError(f"key {prefix!r}: give at least {KEY_ID_LETTERS_MIN} digits of its ID")
    matches = [key for key in {*body.keys, *former} if key.startswith(prefix.lower())]
    if len(matches) != 1:
        count = "no key" if not matches else f"{len(matches)} keys"
        raise CeremonyError(
            f"key {prefix!r}: {count} of version {body.version} with such an ID; epochgate trust "
            "show lists the keys"
        )
    return KeyId(matches[0])


def _role_keys(body: TrustBody, role: Role) -> RoleKeys:
    keys: RoleKeys = getattr(body.roles, role.value)
    return keys


def _replace_role(
    body: TrustBody, role: Role, keyids: Sequence[str] | None = None, threshold: int | None = None
) -> TrustBody:
    current = _role_keys(body, role)
    changed = RoleKeys(
        keyids=current.keyids if keyids is None else tuple(sorted(keyids)),
        threshold=current.threshold if threshold is None else threshold,
    )
    roles = msgspec.structs.replace(body.roles, **{role.value: changed})
    return msgspec.structs.replace(body, roles=roles)


def _drop_unused_keys(body: TrustBody) -> TrustBody:
    """Remove keys without a role, and the floors of removed beat keys."""
    used = {key for role in Role for key in _role_keys(body, role).keyids}
    beats = _role_keys(body, Role.BEAT).keyids
    floors = msgspec.structs.replace(
        body.floors, beat={key: seq for key, seq in body.floors.beat.items() if key in beats}
    )
    keys = {key: value for key, value in body.keys.items() if key in used}
    return msgspec.structs.replace(body, keys=keys, floors=floors)
