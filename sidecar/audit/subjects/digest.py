"""Makes the digest by which the records of one caller or tenant are found.

A digest finds records only in logs that were written with the same key. It is therefore handed on
together with the ID of its key, as `KEY_ID:DIGEST`. The ID does not reveal the key.
"""

import re
from dataclasses import dataclass
from typing import Literal

from sidecar.core.rules import audit_policy

KEY_ID_FIELD = "digest_key_id"  # in the detail of `start` and `prune` records
KEY_ID_DIGITS = 16

Kind = Literal["subject", "tenant"]

_TEXT = re.compile(rf"(?:([0-9a-f]{{{KEY_ID_DIGITS}}}):)?([0-9a-f]{{64}})")


@dataclass(frozen=True, slots=True)
class KeyedDigest:
    """The digest of a caller or a tenant.

    Attributes:
        value: The digest as records contain it, hex.
        key_id: ID of its key; None if the digest was handed on without it.
    """

    value: str
    key_id: str | None = None

    def __str__(self) -> str:
        return self.value if self.key_id is None else f"{self.key_id}:{self.value}"


def key_id(key: bytes) -> str:
    """Return the public ID of a digest key."""
    return audit_policy.keyed_digest(key, b"key-id", b"")[:KEY_ID_DIGITS]


def make(key: bytes, kind: Kind, name: str) -> KeyedDigest:
    """Return the digest that a sidecar with this key records instead of a name.

    Raises:
        ValueError: a sidecar records no digest of such a name.
    """
    if not name or not name.isascii() or "," in name or name != name.strip():
        raise ValueError(
            f"{name!r} is in no record, because a sidecar records a {kind} only if its name is "
            "ASCII text without a comma and without white space at its ends"
        )
    return KeyedDigest(audit_policy.keyed_digest(key, kind.encode(), name.encode()), key_id(key))


def parse(text: str) -> KeyedDigest:
    """Parse `KEY_ID:DIGEST`, or a digest alone.

    Raises:
        ValueError: the text is neither.
    """
    found = _TEXT.fullmatch(text.strip().lower())
    if found is None:
        raise ValueError(
            f"{text!r} must be a line that `epochgate audit digest` prints, or 64 hex digits"
        )
    return KeyedDigest(found[2], found[1])
