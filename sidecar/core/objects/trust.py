"""The trust document: which keys may sign which objects, how many must sign, and until when.

Roles separate the keys that can stop a fleet from those that can start it: a `halt` key can only
stop, and only `resume` keys can end a halt. `epoch` keys approve policies and `beat` keys confirm
the current epoch. `root` keys sign trust documents. `log` and `witness` keys sign checkpoints.

Rules:

* A sidecar gets its first document from its image or a ConfigMap, never from a peer. The document
  must be signed by the threshold of its own root keys, so a file that was changed by hand is
  refused.
* Each later document is accepted by `open_successor`, one version at a time. It names the digest of
  the previous document and is signed by the root thresholds of both.
* Only the `open` methods turn an envelope into a payload. They check the payload type first and
  then count the signatures of distinct keys of the role that are neither revoked nor expired. The
  parsers of the other objects accept only their result, a `VerifiedPayload`.
* An expired key (`not_after`) cannot sign new objects; a revoked key does not count at all. A trust
  document is verified at the time when it was signed (`_signed_at`), because otherwise a sidecar
  could not follow the chain after its old root keys had expired.
* `parse` and `open_successor` accept an expired document, because it may be a step on the way to a
  current one. `is_expired` is checked when a lease is granted.
* A halt or a clear is verified at the time when it was signed, and also with keys that had the role
  at that time (`open_order`). If such a key is revoked, sidecars that have not stored its orders no
  longer accept them.
* If signatures are missing, the most specific reason is returned. An invalid signature of a known
  key (EG601), for example, is reported rather than a missing signature.

Source: TUF 1.0.34 section 5.3.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum
from typing import Annotated, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from sidecar.core import canonical, envelope
from sidecar.core.canonical import Count, Name, Sha256, Strict, Text
from sidecar.core.envelope import Envelope, KeyId, PublicKey, VerifiedPayload
from sidecar.core.instant import WallMs
from sidecar.core.log.cosignature import WitnessPolicy
from sidecar.core.reason import ProtocolError, Reason

PAYLOAD_TYPE = "application/vnd.epochgate.trust.v1+json"
TYPE = "urn:epochgate:trust:v1"
MAX_BYTES = 64 * 1024  # bytes; TUF root documents stay below this with a hundred keys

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


class RetiredKey(NamedTuple):
    """A key that had a role until some time (milliseconds since 1970)."""

    public: PublicKey
    until: WallMs


@dataclass(frozen=True, slots=True)
class Trust:
    """A verified trust document.

    Attributes:
        body: The signed fields.
        sha256: Digest of the signed bytes, hex.
        keys: Public keys by role, without revoked ones.
        revoked: IDs of revoked keys.
        raw: The envelope, which is stored and passed on. Two envelopes with different signatures
            over the same body are the same document.
        former: Keys that had one of the roles for orders in an earlier document, without revoked
            ones. Known only if the chain was followed from that document.
    """

    body: TrustBody
    sha256: str
    keys: Mapping[Role, Mapping[KeyId, PublicKey]] = field(repr=False)
    revoked: frozenset[str]
    raw: bytes = field(repr=False, compare=False)
    former: Mapping[Role, Mapping[KeyId, RetiredKey]] = field(
        default_factory=dict, repr=False, compare=False
    )

    @property
    def version(self) -> int:
        """Version number, from 1."""
        return self.body.version

    @property
    def domain(self) -> str:
        """Name of the domain, which every signed object of the fleet contains."""
        return self.body.domain

    @property
    def witnesses(self) -> WitnessPolicy:
        """The witnesses that may cosign audit logs, and how many of them must."""
        keys, described = self.keys[Role.WITNESS], self.body.keys
        expiry = {public: described[key].not_after for key, public in keys.items()}
        return WitnessPolicy(expiry, self.role_keys(Role.WITNESS).threshold)

    def is_expired(self, now: WallMs) -> bool:
        """Return whether the document has expired, so that no lease may be granted under it."""
        return now >= self.body.expires

    def role_keys(self, role: Role) -> RoleKeys:
        """Return the key IDs and the threshold of a role."""
        keys: RoleKeys = getattr(self.body.roles, role.value)
        return keys

    def has_other_keys(self, successor: "Trust", role: Role) -> bool:
        """Return whether the next document has other keys in a role.

        If so, the highest number seen from the old keys is discarded, because a stolen key may have
        signed it, and the floor of the new document applies. This is checked at each step of the
        chain, because a key may be removed and added again.
        """
        return self.keys[role] != successor.keys[role]

    def open_successor(self, raw: bytes, now: WallMs) -> "Trust":
        """Verify the next trust document.

        An expired document is accepted, because it may be a step on the way to a current one.

        Args:
            raw: An untrusted envelope.
            now: Wall clock, to check whether root keys have expired.

        Raises:
            ProtocolError: TRUST_CHAIN_BREAK if the document is not the next version of this one;
                otherwise the reason why it is no valid trust document.
        """
        sealed, unverified = parse_envelope(raw)
        at = _signed_at(unverified, now)
        # The signatures of this document's root keys are checked first, so that an untrusted
        # document costs no further work. Keys that only the successor revokes still count, as in
        # TUF. Otherwise a role in which both of two keys must sign could never revoke one of them.
        self.open(sealed, Role.ROOT, PAYLOAD_TYPE, at)
        if unverified.domain != self.domain:
            raise ProtocolError(
                Reason.TYPE_CONFUSION, f"domain is {unverified.domain!r}, not {self.domain!r}"
            )
        self._check_follows(unverified)
        successor = _build(unverified, canonical.digest(sealed.unverified_payload), raw)
        successor.open(sealed, Role.ROOT, PAYLOAD_TYPE, at)
        return replace(successor, former=self._former_keys_after(successor))

    def _former_keys_after(self, successor: "Trust") -> dict[Role, dict[KeyId, RetiredKey]]:
        # Orders stay in force after their keys were replaced. Without the former keys, a pod that
        # starts later could verify neither an old halt nor the clear that ended it.
        former: dict[Role, dict[KeyId, RetiredKey]] = {}
        until = WallMs(successor.body.issued_at)
        for role in _ORDER_ROLES:
            retired = {key: RetiredKey(public, until) for key, public in self.keys[role].items()}
            known = {**retired, **self.former.get(role, {})}
            excluded = successor.keys[role].keys() | successor.revoked
            former[role] = {key: item for key, item in known.items() if key not in excluded}
        return former

    def with_former_keys_of(self, earlier: "Trust", until: WallMs) -> "Trust":
        """Return this document with the keys of an earlier one, which was replaced at `until`.

        This is for a process that follows the chain backwards, one version at a time.
        """
        former: dict[Role, dict[KeyId, RetiredKey]] = {}
        for role in _ORDER_ROLES:
            retired = {key: RetiredKey(public, until) for key, public in earlier.keys[role].items()}
            known = {**retired, **self.former.get(role, {})}
            excluded = self.keys[role].keys() | self.revoked
            former[role] = {key: item for key, item in known.items() if key not in excluded}
        return replace(self, former=former)

    def _check_follows(self, body: TrustBody) -> None:
        if body.version != self.version + 1:
            raise ProtocolError(
                Reason.TRUST_CHAIN_BREAK, f"version {body.version} does not follow {self.version}"
            )
        if body.prev_sha256 != self.sha256:
            raise ProtocolError(
                Reason.TRUST_CHAIN_BREAK,
                f"version {body.version} follows a different version {self.version}",
            )
        # Root keys are verified at this time (`_signed_at`). Because it never decreases, a key that
        # had expired before a document was issued cannot sign a successor by backdating it.
        if body.issued_at < self.body.issued_at:
            raise ProtocolError(
                Reason.TRUST_CHAIN_BREAK, f"version {body.version} was issued before {self.version}"
            )

    def open(self, sealed: Envelope, role: Role, payload_type: str, now: WallMs) -> VerifiedPayload:
        """Verify the signatures of an envelope, and return its payload.

        Args:
            sealed: A parsed, unverified envelope.
            role: The role whose threshold must be met.
            payload_type: The payload type that the caller expects.
            now: Wall clock, to check whether keys have expired.

        Raises:
            ProtocolError: TYPE_CONFUSION, SIG_INVALID, KEY_REVOKED, KEY_UNKNOWN or
                THRESHOLD_NOT_MET.
        """
        return self.open_any(sealed, (role,), payload_type, now)

    def open_single(
        self, sealed: Envelope, role: Role, payload_type: str, now: WallMs
    ) -> VerifiedPayload:
        """Like `open`, but one key of the role is enough, whatever its threshold.

        This is for beats: each replica signs its own beats alone. The threshold of role beat is the
        number of replicas whose beats a lease needs.
        """
        return self._open(sealed, ((role, 1),), payload_type, now)

    def open_any(
        self, sealed: Envelope, roles: tuple[Role, ...], payload_type: str, now: WallMs
    ) -> VerifiedPayload:
        """Like `open`, for objects that several roles may sign.

        One role whose threshold is met is enough.
        """
        needs = tuple((role, self.role_keys(role).threshold) for role in roles)
        return self._open(sealed, needs, payload_type, now)

    def open_order(
        self, sealed: Envelope, roles: tuple[Role, ...], payload_type: str, signed_at: WallMs
    ) -> VerifiedPayload:
        """Like `open_any`, for halts and clears.

        Keys that had the role at `signed_at` count as well.
        """
        needs = tuple((role, self.role_keys(role).threshold) for role in roles)
        return self._open(sealed, needs, payload_type, signed_at, history=True)

    def _open(
        self,
        sealed: Envelope,
        needs: tuple[tuple[Role, int], ...],
        payload_type: str,
        now: WallMs,
        *,
        history: bool = False,
    ) -> VerifiedPayload:
        if sealed.payload_type != payload_type:
            raise ProtocolError(
                Reason.TYPE_CONFUSION, f"payload type is {sealed.payload_type[:64]!r}"
            )
        failure = Reason.KEY_UNKNOWN
        for role, threshold in needs:
            keys = self.usable_keys(role, now)
            if history:
                keys |= self._former_keys(role, now)
            signers = envelope.signed_by(sealed, keys)
            if len(signers) >= threshold:
                body = sealed.unverified_payload
                return VerifiedPayload(body, payload_type, canonical.digest(body), signers, sealed)
            failure = _more_specific(failure, self._signature_problem(sealed, role, keys, signers))
        raise ProtocolError(failure, f"not signed by enough keys of role {needs[0][0].value}")

    def usable_keys(self, role: Role, now: WallMs) -> dict[KeyId, PublicKey]:
        """Return the keys of a role that may sign now: neither revoked nor expired."""
        return {
            key: public
            for key, public in self.keys[role].items()
            if (limit := self.body.keys[key].not_after) is None or now < limit
        }

    def replaced_at(self, role: Role, signers: Sequence[KeyId]) -> WallMs | None:
        """Return until when enough of these keys had a role; None if enough of them still have it.

        The keys must meet the threshold together with former ones.
        """
        former = self.former.get(role, {})
        ends = sorted((former[key].until for key in signers if key in former), reverse=True)
        missing = self.role_keys(role).threshold - sum(key in self.keys[role] for key in signers)
        return min(ends[: max(missing, 0)], default=None)

    def _former_keys(self, role: Role, at: WallMs) -> dict[KeyId, PublicKey]:
        former = self.former.get(role, {})
        return {key: item.public for key, item in former.items() if at <= item.until}

    def _signature_problem(
        self,
        sealed: Envelope,
        role: Role,
        keys: Mapping[KeyId, PublicKey],
        signers: tuple[KeyId, ...],
    ) -> Reason:
        named = {key for key, _ in sealed.signatures}
        if named & keys.keys() - set(signers):
            return Reason.SIG_INVALID
        if signers:
            return Reason.THRESHOLD_NOT_MET
        if named & (self.revoked | self.keys[role].keys()):
            return Reason.KEY_REVOKED
        return Reason.KEY_UNKNOWN


_ORDER_ROLES = (Role.HALT, Role.EPOCH, Role.ROOT, Role.RESUME)  # they sign halts and clears

_RANK = (  # from the least to the most specific
    Reason.KEY_UNKNOWN,
    Reason.KEY_REVOKED,
    Reason.THRESHOLD_NOT_MET,
    Reason.SIG_INVALID,
)


def _more_specific(first: Reason, second: Reason) -> Reason:
    return max(first, second, key=_RANK.index)


def parse(raw: bytes, now: WallMs) -> Trust:
    """Parse and verify a pinned trust document with its own root keys.

    Args:
        raw: The envelope in the pinned file.
        now: Wall clock, to check whether root keys have expired.

    Raises:
        ProtocolError: the reason why the document cannot be used.
    """
    sealed, unverified = parse_envelope(raw)
    trust = _build(unverified, canonical.digest(sealed.unverified_payload), raw)
    trust.open(sealed, Role.ROOT, PAYLOAD_TYPE, _signed_at(unverified, now))
    return trust


def build_unsigned(body: TrustBody) -> Trust:
    """Return a trust document that is not signed yet, to check it before people sign it.

    Nothing that it verifies may be trusted.

    Raises:
        ProtocolError: the document is not consistent.
    """
    raw = canonical.dump(body)
    # Parsed again, because replaced fields were not validated.
    return _build(canonical.load(raw, TrustBody, MAX_BYTES), canonical.digest(raw), b"")


def parse_unverified(raw: bytes) -> TrustBody:
    """Parse a trust document without verifying its signatures.

    Raises:
        ProtocolError: the bytes are no trust document.
    """
    return parse_envelope(raw)[1]


def parse_envelope(raw: bytes) -> tuple[Envelope, TrustBody]:
    """Return the envelope of a trust document and its body, without verifying either.

    Raises:
        ProtocolError: the bytes are no trust document.
    """
    sealed = envelope.parse(raw, MAX_BYTES)
    if sealed.payload_type != PAYLOAD_TYPE:
        raise ProtocolError(
            Reason.TYPE_CONFUSION,
            f"payload type is {sealed.payload_type[:64]!r}, not a trust document",
        )
    return sealed, canonical.load(sealed.unverified_payload, TrustBody, MAX_BYTES)


def _signed_at(unverified: TrustBody, now: WallMs) -> WallMs:
    # A root key must have been valid when it signed, not now. Otherwise a sidecar that starts after
    # its root keys expired could verify neither its pinned document nor the successors.
    return WallMs(min(unverified.issued_at, now))


def _build(body: TrustBody, sha256: str, raw: bytes) -> Trust:
    if body.type != TYPE:
        raise ProtocolError(Reason.TYPE_CONFUSION, f"_type is {body.type[:64]!r}, not {TYPE!r}")
    for key, description in body.keys.items():
        if (description.keytype, description.scheme) != ("ed25519", "ed25519"):
            raise ProtocolError(Reason.TYPE_CONFUSION, f"key {key[:16]} is not Ed25519")
        if envelope.key_id(_public(description)) != key:
            raise ProtocolError(
                Reason.TYPE_CONFUSION, f"the ID of key {key[:16]} is not that of its public key"
            )
    revoked = frozenset(item.keyid for item in body.revoked)
    keys = {role: _role_keys(body, role, revoked) for role in Role}
    quorum = body.quorum
    if quorum.r > quorum.n or quorum.w > quorum.n or quorum.r + quorum.w <= quorum.n:
        raise ProtocolError(
            Reason.TYPE_CONFUSION,
            f"quorum n={quorum.n} r={quorum.r} w={quorum.w}: need r, w <= n and r + w > n, or a "
            "written epoch can be missed by every read",
        )
    return Trust(body, sha256, keys, revoked, raw)


def _role_keys(body: TrustBody, role: Role, revoked: frozenset[str]) -> dict[KeyId, PublicKey]:
    role_keys: RoleKeys = getattr(body.roles, role.value)
    if len(set(role_keys.keyids)) != len(role_keys.keyids):
        raise ProtocolError(Reason.TYPE_CONFUSION, f"role {role.value} lists a key twice")
    missing = [key for key in role_keys.keyids if key not in body.keys]
    if missing:
        raise ProtocolError(
            Reason.TYPE_CONFUSION, f"role {role.value} lists unknown key {missing[0][:16]}"
        )
    if role_keys.keyids and role_keys.threshold > len(role_keys.keyids):
        raise ProtocolError(
            Reason.TYPE_CONFUSION, f"role {role.value} has fewer keys than its threshold"
        )
    return {KeyId(key): _public(body.keys[key]) for key in role_keys.keyids if key not in revoked}


def _public(key: Key) -> PublicKey:
    return PublicKey(bytes.fromhex(key.public))
