"""The signed fields of a trust document.

`trust.py` checks which keys a document may name and who must have signed it. Other modules import
these names from there.

Roles separate the keys that can stop a fleet from those that can start it: a `halt` key can only
stop, and only `resume` keys can end a halt. `epoch` keys approve policies and `beat` keys confirm
the current epoch. `root` keys sign trust documents. `log` and `witness` keys sign checkpoints.
"""

from enum import Enum
from typing import Annotated

import msgspec
from msgspec import UNSET, UnsetType

from sidecar.core import canonical, envelope
from sidecar.core.canonical import Count, Name, Sha256, Strict, Text

Threshold = Annotated[int, msgspec.Meta(ge=1, le=envelope.SIGNATURES_MAX)]
Public = Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]{64}\Z")]

HOLDER_MAX_CHARS = 64
# Letters of every script and their joiners are allowed. The characters that `core/escape.py` does
# not print are not, because they could hide a part of a name or reverse it on the screen.
HOLDER_PATTERN = (
    r"\A[^\x00-\x1f\x7f-\x9f\xad\u061c\u180e\u200b\u200e\u200f\u2028-\u202e\u2060-\u206f\ufeff"
    r"\ufff9-\ufffb\ud800-\udfff\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0000-\U000e007f]"
    rf"{{1,{HOLDER_MAX_CHARS}}}\Z"
)
Holder = Annotated[str, msgspec.Meta(pattern=HOLDER_PATTERN)]


class Role(Enum):
    """What a key may sign."""

    ROOT = "root"  # trust documents
    EPOCH = "epoch"  # epochs
    BEAT = "beat"  # beats, which confirm the current epoch
    HALT = "halt"  # halts
    RESUME = "resume"  # clears, which end a halt
    LOG = "log"  # checkpoints of the governance log
    WITNESS = "witness"  # cosignatures of checkpoints


class Key(Strict, frozen=True):
    """A public key.

    `not_after` is in milliseconds since 1970, or null if the key does not expire. `holder` is the
    person or system that holds the key. It is written only if the key has a name, because releases
    before 0.3.0 refuse it (`core/readable.py`).
    """

    keytype: str
    scheme: str
    public: Public
    not_after: Count | None
    holder: Holder | UnsetType = UNSET


class RoleKeys(Strict, frozen=True):
    """The keys of a role, and how many of them must sign."""

    keyids: tuple[Sha256, ...]
    threshold: Threshold


class Roles(Strict, frozen=True):
    """The keys of every role. No object can be signed in a role without keys."""

    root: RoleKeys
    epoch: RoleKeys
    beat: RoleKeys
    halt: RoleKeys
    resume: RoleKeys
    log: RoleKeys
    witness: RoleKeys


class Revoked(Strict, frozen=True):
    """A revoked key. `at` is the time of the revocation in milliseconds since 1970."""

    keyid: Sha256
    reason: Text
    at: Count


class Mark(Strict, frozen=True):
    """The number and digest of a signed object."""

    seq: Count
    sha256: Sha256


class TrustRef(Strict, frozen=True):
    """The trust document that was in force when another object was signed."""

    version: Annotated[int, msgspec.Meta(ge=1, lt=canonical.INTEGER_LIMIT)]
    sha256: Sha256


class LogHead(Strict, frozen=True):
    """The size and root of the governance log when an object was signed."""

    origin: Text
    size: Count
    root: Sha256


class Floors(Strict, frozen=True):
    """The lowest numbers that a new sidecar may accept. `beat` maps key IDs to numbers."""

    epoch: Mark | None
    beat: dict[Sha256, Count]
    halt: Count


class Quorum(Strict, frozen=True):
    """`n` peers exist, `r` of them must agree on a read, and `w` must acknowledge a write."""

    n: Annotated[int, msgspec.Meta(ge=1, le=15)]
    r: Annotated[int, msgspec.Meta(ge=1, le=15)]
    w: Annotated[int, msgspec.Meta(ge=1, le=15)]


class Limits(Strict, frozen=True):
    """Upper limits for every lease. `drift_ppm` is the clock rate error in parts per million."""

    ttl_max_ms: Annotated[int, msgspec.Meta(ge=100, le=86_400_000)]
    skew_max_ms: Annotated[int, msgspec.Meta(ge=0, le=60_000)]
    drift_ppm: Annotated[int, msgspec.Meta(ge=0, le=100_000)]


class TrustBody(Strict, frozen=True):
    """The signed fields of a trust document."""

    type: str = msgspec.field(name="_type")
    domain: Name
    version: Annotated[int, msgspec.Meta(ge=1, lt=canonical.INTEGER_LIMIT)]
    prev_sha256: Sha256 | None
    issued_at: Count
    expires: Count
    keys: dict[Sha256, Key]
    roles: Roles
    revoked: tuple[Revoked, ...]
    floors: Floors
    quorum: Quorum
    limits: Limits
