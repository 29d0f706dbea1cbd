"""The state of a sidecar on disk: the highest numbers seen, all orders, and conflicts.

Rules:

* The file consists of a line with a digest and one canonical JSON object. Any changed byte is an
  error (EG405); the file is never treated as missing. After a supposed first start, a sidecar would
  accept older objects than it had used before.
* The marked epoch and beats are stored with their envelopes. If another object with the same number
  appears, even after a restart, the two are evidence that anybody can check.
* Former keys of roles that sign orders are stored with the trust document. Orders remain valid
  after their keys are replaced, and must be readable after a restart.
* The route table is stored, so that health and metrics targets remain exempt after a restart
  without a quorum. It permits no other requests.
"""

from dataclasses import replace

import msgspec

from sidecar.core import canonical, envelope
from sidecar.core.canonical import Count, Id16, Name, Sha256, Strict
from sidecar.core.envelope import KeyId, PublicKey
from sidecar.core.instant import WallMs
from sidecar.core.objects import epoch, trust
from sidecar.core.objects.trust import RetiredKey, Role, Trust, TrustRef
from sidecar.core.reason import BY_CODE, ProtocolError, Reason

TYPE = "urn:epochgate:marks:v1"
# Far more than a route table, 256 orders and a few envelopes need. The holder of a halt key can
# sign any number of orders, and each stored state must be readable.
MAX_BYTES = 256 * 1024 * 1024
DIGEST_LINE = 65  # hex digest and a newline
START_OVER = (
    "to start over with the document in trust.file, restart the sidecar with a new state.dir and "
    "audit.dir; otherwise put the fleet's current trust document into trust.file. The sidecar "
    "accepts new root keys only if the old ones have signed them; if those are lost, see "
    "`epochgate explain root-keys-lost`"
)


class ObjectMark(Strict, frozen=True):
    """The object of one kind with the highest number: number, digest and envelope."""

    seq: Count
    sha256: Sha256
    envelope: str


class Latch(Strict, frozen=True):
    """A latched hold: its reason code, the ID that a clear has to name, and the evidence."""

    reason: str
    evidence: Id16
    envelopes: tuple[str, ...]


class FormerKey(Strict, frozen=True):
    """A key that could sign orders until a time, in ms since 1970. `public` is in hex."""

    role: Role
    keyid: Sha256
    public: Sha256
    until: Count


class Marks(Strict, frozen=True):
    """The stored state. `beats` has key IDs of issuers as keys; `last_wall` is in ms since 1970.

    `trust_envelope` contains the trust document in force, or null if it is the pinned one.
    `former` contains `Trust.former`; old files don't have it.
    """

    type: str = msgspec.field(name="_type")
    domain: Name
    generation: Count
    trust: TrustRef
    trust_envelope: str | None
    epoch: ObjectMark | None
    beats: dict[Sha256, ObjectMark]
    halts: tuple[str, ...]
    latches: tuple[Latch, ...]
    routes: str | None
    last_wall: Count
    former: tuple[FormerKey, ...] = ()


def encode(marks: Marks) -> bytes:
    """Return the bytes to store."""
    body = canonical.dump(marks)
    return canonical.digest(body).encode() + b"\n" + body


def decode(raw: bytes, domain: str) -> Marks:
    """Read the stored state.

    Raises:
        ProtocolError: STATE_CORRUPT.
    """
    line, body = raw[:DIGEST_LINE], raw[DIGEST_LINE:]
    if line != canonical.digest(body).encode() + b"\n":
        raise ProtocolError(Reason.STATE_CORRUPT, "the digest does not match")
    try:
        marks = canonical.load(body, Marks, MAX_BYTES)
    except ProtocolError as error:
        raise ProtocolError(Reason.STATE_CORRUPT, error.detail) from None
    if marks.domain != domain:
        detail = (
            f"the stored state is for the domain {marks.domain} (trust version "
            f"{marks.trust.version}), but trust.file is for the domain {domain}; {START_OVER}"
        )
        raise ProtocolError(Reason.STATE_CORRUPT, detail)
    if marks.type != TYPE:
        raise ProtocolError(Reason.STATE_CORRUPT, f"{marks.type} for the domain {marks.domain}")
    if not all(latch.reason in BY_CODE for latch in marks.latches):
        raise ProtocolError(Reason.STATE_CORRUPT, "a stored conflict has an unknown reason code")
    return marks


def trust_in_force(stored: Marks | None, pinned: Trust, now: WallMs) -> Trust:
    """Return the newer one of the pinned and the stored trust document.

    The stored document was verified before it was stored. Going back to an older one could undo a
    revocation.

    Args:
        stored: The stored state, or None on the first start.
        pinned: The trust document in the configuration of the sidecar.
        now: Wall clock.

    Raises:
        ProtocolError: TRUST_WITHHELD, EQUIVOCATION or STATE_CORRUPT: the stored state can't be used
            with the pinned document.
    """
    if stored is None:
        return pinned
    if stored.trust.version < pinned.version:
        return _with_former_keys(pinned, stored)
    named = stored.trust
    if named.version == pinned.version:
        if named.sha256 != pinned.sha256:
            detail = (
                f"the stored state names another trust document with version {named.version} "
                f"({named.sha256[:16]}) than trust.file ({pinned.sha256[:16]}); {START_OVER}"
            )
            raise ProtocolError(Reason.EQUIVOCATION, detail)
        return _with_former_keys(pinned, stored)
    if stored.trust_envelope is None:
        detail = (
            f"the stored state needs trust version {named.version}, found {pinned.version} in "
            f"trust.file; {START_OVER}"
        )
        raise ProtocolError(Reason.TRUST_WITHHELD, detail)
    opened = trust.parse(stored.trust_envelope.encode(), now)
    if (opened.version, opened.sha256, opened.domain) != (
        named.version,
        named.sha256,
        pinned.domain,
    ):
        raise ProtocolError(
            Reason.STATE_CORRUPT, "the stored trust document is not the one that the state names"
        )
    return _with_former_keys(opened, stored)


def apply_floor(mark: ObjectMark | None, trust: Trust, *, fallen: bool) -> ObjectMark | None:
    """Return the mark of the epoch under a trust document; that of a floor has no envelope.

    Args:
        mark: The highest accepted epoch, or None.
        trust: The trust document that comes into force.
        fallen: Whether the epoch keys have changed, so that a stolen key may have raised the mark.
    """
    floor = trust.body.floors.epoch
    if floor is None:
        return None if mark is None or (fallen and not _is_signed(mark, trust)) else mark
    # The floor, signed by root keys, also decides between two epochs with its number.
    if mark is not None and (mark.sha256 == floor.sha256 or (mark.seq > floor.seq and not fallen)):
        return mark
    return ObjectMark(seq=floor.seq, sha256=floor.sha256, envelope="")


def has_fallen(mark: ObjectMark | None, trust: Trust, *, keys_may_differ: bool) -> bool:
    """Return whether a stored epoch has lost its signatures under the document of a new process.

    The process has not seen the steps that led to the document, so it cannot compare their keys.

    Args:
        mark: The stored mark, or None.
        trust: The trust document in force at the start.
        keys_may_differ: Whether the state may have been stored under other epoch keys. If not, only
            a signer that has lost its role counts, and a higher threshold does not. Earlier
            releases kept the epoch of such a signer.
    """
    if mark is None or _is_signed(mark, trust):
        return False
    if keys_may_differ or not mark.envelope:
        return keys_may_differ
    signatures = envelope.parse(mark.envelope.encode(), epoch.MAX_BYTES).signatures
    return any(key not in trust.keys[Role.EPOCH] for key, _ in signatures)


def _is_signed(mark: ObjectMark, trust: Trust) -> bool:
    try:
        sealed = envelope.parse(mark.envelope.encode(), epoch.MAX_BYTES)
        trust.open(sealed, Role.EPOCH, epoch.PAYLOAD_TYPE, WallMs(0))  # expiry lowers no mark
    except ProtocolError:
        return False
    return True


def former_keys(trust: Trust) -> tuple[FormerKey, ...]:
    """Return the former keys of a trust document in the form of `Marks.former`."""
    return tuple(
        FormerKey(role=role, keyid=key, public=item.public.hex(), until=item.until)
        for role, keys in trust.former.items()
        for key, item in sorted(keys.items())
    )


def _with_former_keys(trust: Trust, stored: Marks) -> Trust:
    keys: dict[Role, dict[KeyId, RetiredKey]] = {}
    for item in stored.former:
        if item.keyid in trust.revoked or item.keyid in trust.keys[item.role]:
            continue  # `trust` may be newer than the stored state
        public = PublicKey(bytes.fromhex(item.public))
        keys.setdefault(item.role, {})[KeyId(item.keyid)] = RetiredKey(public, WallMs(item.until))
    return replace(trust, former=keys) if keys else trust
