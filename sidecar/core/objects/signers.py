"""Who signed an object, in the one form that commands and reports show.

"Signed by" is what signatures prove, and the names come from the trust document of that time. Text
that somebody typed into an object, such as `requested_by` of an order, is shown as "says it is".
"""

from collections.abc import Iterable

import msgspec

from sidecar.core.objects.trust import Role, RoleKeys, TrustBody

ID_DIGITS = 16  # printed digits of a key ID; commands accept such a short ID


class NamedKey(msgspec.Struct, frozen=True):
    """A key, and the name of its holder if the trust document has one."""

    key_id: str
    holder: str | None = None

    def __str__(self) -> str:
        """Return `Ada Lovelace (0123456789abcdef)`, or the digits alone without a holder."""
        digits = self.key_id[:ID_DIGITS]
        return digits if self.holder is None else f"{self.holder} ({digits})"


class SignedBy(msgspec.Struct, frozen=True):
    """The keys whose signatures on an object are valid.

    Attributes:
        keys: The keys that signed, sorted by ID.
        role: The role in which they signed.
        threshold: How many keys of the role had to sign.
        role_size: How many keys the role had.
        trust_version: The trust document that says so, and that names the holders.
    """

    keys: tuple[NamedKey, ...]
    role: str
    threshold: int
    role_size: int
    trust_version: int

    @property
    def count(self) -> str:
        """Text such as `2 of 3 epoch keys, 2 needed`."""
        return f"{len(self.keys)} of {self.role_size} {self.role} keys, {self.threshold} needed"

    def __str__(self) -> str:
        """Return the text that follows "signed by": the keys, and then their count."""
        return f"{', '.join(map(str, self.keys)) or 'nobody'}; {self.count}"


def named_key(key_id: str, *documents: TrustBody) -> NamedKey:
    """Return a key with its holder, as the first of the documents that lists the key names it."""
    listed = next((body.keys[key_id] for body in documents if key_id in body.keys), None)
    return NamedKey(key_id, None if listed is None else listed.holder or None)


def name_keys(key_ids: Iterable[str], *documents: TrustBody) -> str:
    """Return keys with their holders, separated by commas; see `named_key`."""
    return ", ".join(str(named_key(key_id, *documents)) for key_id in key_ids)


def signed_by(document: TrustBody, role: Role, key_ids: Iterable[str]) -> SignedBy:
    """Describe signatures that the caller has verified.

    Args:
        document: The trust document that was in force when the object was signed.
        role: The role in which the keys signed.
        key_ids: The keys whose signatures are valid, such as `VerifiedPayload.signers`.
    """
    of_role: RoleKeys = getattr(document.roles, role.value)
    keys = tuple(named_key(key_id, document) for key_id in sorted(set(key_ids)))
    # Each authority signs its beats and checkpoints alone, whatever the threshold of the role.
    threshold = 1 if role in (Role.BEAT, Role.LOG) else of_role.threshold
    return SignedBy(keys, role.value, threshold, len(of_role.keyids), document.version)
