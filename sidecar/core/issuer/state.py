"""Keep the state of the issuer: its numbers, the current epoch, orders and trust documents.

Rules:

* A number is used at most once, even if the disk or the process fails. Numbers are reserved on disk
  in blocks before the first one of a block is used. After a restart, numbers continue above the
  block.
* The number of a beat that a peer holds counts as used if the beat is signed with the own key. If
  the state was restored from a backup, the peers know more than the file.
* The epoch, all orders and all trust documents are stored before a beat names them. So a restart
  with empty peers goes back behind none of them.
* No epoch is accepted below the floor in the trust document. If a rotation replaced epoch keys, a
  higher mark falls back to the floor, because a stolen key may have signed it. That also holds
  for a rotation that this authority learns from a newer `trust.file`.
* Stored trust documents are kept when `trust.file` is newer, also if versions are missing in
  between. Sidecars with an old file need each version.
* An order whose key was revoked is named until a clear settles it, but not longer: a new sidecar
  can't read the order and would wait for it without end.
* A new beat key takes over the state and continues the numbers, so that going back to the old key
  repeats no number. Only numbers that a stolen key has driven up start again.
* Damaged state is an error. It is never treated as missing.
"""

import msgspec

from sidecar.core import canonical, envelope
from sidecar.core.canonical import Count, Name, Sha256, Strict
from sidecar.core.follower.state import JUMP_MAX
from sidecar.core.instant import WallMs
from sidecar.core.issuer.events import Conflict
from sidecar.core.objects import beat, epoch, halt, trust
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import NO_HALTS, Order
from sidecar.core.objects.trust import Role, Trust, TrustRef
from sidecar.core.peers.high_water_marks import ObjectMark, apply_floor, has_fallen
from sidecar.core.reason import ProtocolError, Reason

TYPE = "urn:epochgate:issued:v1"
# Far more than some hundred orders and one epoch need, so that each stored state can be read again.
MAX_BYTES = 256 * 1024 * 1024
RESERVED_AHEAD = 256  # numbers reserved by one write: about two minutes of beats
NUMBER_MAX = canonical.INTEGER_LIMIT - 1
SEQ_MAX = NUMBER_MAX - RESERVED_AHEAD  # above it the key has to be replaced
INHERITED_MAX = JUMP_MAX // 2  # sidecars refuse a much higher number as the first of a key
DIGEST_LINE = 65  # hex digest and a newline
DOCUMENTS_MAX = 1024  # stored trust documents, for sidecars that missed a version


class State(Strict, frozen=True):
    """The stored state. `reserved` is the highest number that may have been used.

    `trust` names the document in force. `trusts` contains the envelopes of the documents up to it,
    the oldest first, perhaps with a gap. Earlier releases left it empty if the pinned document was
    the only one, and old files have neither field.
    """

    type: str = msgspec.field(name="_type")
    domain: Name
    issuer: Sha256
    generation: Count
    reserved: Count
    epoch: ObjectMark | None
    halts: tuple[str, ...]
    trust: TrustRef | None = None
    trusts: tuple[str, ...] = ()


class OtherDomainError(ProtocolError):
    """The stored state is intact, but belongs to another domain."""


def encode(state: State) -> bytes:
    """Return the bytes to store: a line with their digest, and canonical JSON."""
    body = canonical.dump(state)
    return canonical.digest(body).encode() + b"\n" + body


def decode(raw: bytes, domain: str, issuer: str | None) -> State:
    """Read the stored state of a beat key, or of any key if `issuer` is None.

    Raises:
        ProtocolError: STATE_CORRUPT: it is damaged, or belongs to another key or domain.
    """
    line, body = raw[:DIGEST_LINE], raw[DIGEST_LINE:]
    if line != canonical.digest(body).encode() + b"\n":
        raise ProtocolError(Reason.STATE_CORRUPT, "the digest does not match")
    try:
        state = canonical.load(body, State, MAX_BYTES)
    except ProtocolError as error:
        raise ProtocolError(Reason.STATE_CORRUPT, error.detail) from None
    if state.domain != domain:
        detail = f"it belongs to the domain {state.domain}, not {domain}"
        raise OtherDomainError(Reason.STATE_CORRUPT, detail)
    if state.type != TYPE or issuer not in {None, state.issuer}:
        raise ProtocolError(
            Reason.STATE_CORRUPT, f"state of key {state.issuer[:16]} for {state.domain}"
        )
    return state


def trust_in_force(pinned: Trust, state: State | None, now: WallMs) -> Trust:
    """Return the newer one of the pinned trust document and the stored one.

    Raises:
        ProtocolError: EQUIVOCATION if the two contradict each other, STATE_CORRUPT if the stored
            one is invalid.
    """
    if state is None or state.trust is None or state.trust.version < pinned.version:
        return pinned
    kept = _open_documents(state.trusts, now)
    newest = kept.get(state.trust.version, pinned)
    if kept.get(pinned.version, pinned) != pinned:
        raise ProtocolError(
            Reason.EQUIVOCATION, f"version {pinned.version} of trust is another than was used here"
        )
    # The stored documents may begin after the pinned version. Dates never decrease in a chain.
    if any(
        n > pinned.version and one.body.issued_at < pinned.body.issued_at for n, one in kept.items()
    ):
        detail = f"version {newest.version} does not descend from this version {pinned.version}"
        raise ProtocolError(Reason.EQUIVOCATION, detail)
    if (newest.version, newest.sha256) != (state.trust.version, state.trust.sha256):
        detail = f"trust version {state.trust.version} that was used here is not there"
        raise ProtocolError(Reason.EQUIVOCATION, detail)
    return newest


def _open_documents(raws: tuple[str, ...], now: WallMs) -> dict[int, Trust]:
    # All documents are opened in order, because each keeps the former keys that signed orders.
    kept: list[Trust] = []
    for raw in (raw.encode() for raw in raws):
        kept.append((open_link(kept[-1], raw) if kept else None) or trust.parse(raw, now))
    return {document.version: document for document in kept}


def open_link(earlier: Trust, raw: bytes) -> Trust | None:
    """Return the document in an envelope if it follows an earlier one, else None.

    This is for documents whose content is already known to be right, so no clock is needed.
    """
    try:
        return earlier.open_successor(raw, WallMs(NUMBER_MAX))
    except ProtocolError:
        return None


class IssuerState:
    """The state of the issuer.

    Args:
        under: The trust document in force (see `trust_in_force`).
        issuer: ID of the beat key of this authority.
        stored: The stored state, or None on the first start.

    Attributes:
        epoch: The current epoch, or None.
        mark: The number, digest and envelope of the current epoch. Without an epoch, the signed
            floor with an empty envelope, or None.
        documents: Version -> envelope of the trust documents up to the newest.
        linked_from: The lowest version from which these are known to lead to the newest.
        halts: All known orders.
        replaced: The orders that the latest compaction has removed from these or from a peer. They
            are kept in memory, because the governance log may not have them yet.
        used: The highest number that may have been used. The next beat has a higher one.
        generation: Number of the state returned last by `encode`.
        dirty: Whether something has to be stored before a beat names it.
    """

    def __init__(self, under: Trust, issuer: str, stored: State | None) -> None:
        self._domain = under.domain
        self._issuer = issuer
        self._reserved = 0 if stored is None else stored.reserved
        self._pending = self._reserved
        self._last: tuple[int, str] | None = None
        self.used = self._reserved
        self.generation = 0 if stored is None else stored.generation
        self.halts = NO_HALTS
        self.replaced: tuple[Order, ...] = ()
        self.mark = None if stored is None else stored.epoch
        self.epoch = None if self.mark is None else _open_mark(self.mark)
        if stored is not None:
            self.halts = NO_HALTS.union(halt.parse_unverified(raw.encode()) for raw in stored.halts)
        self._trust = TrustRef(version=under.version, sha256=under.sha256)
        self.dirty = stored is not None and stored.trust != self._trust
        raws = [] if stored is None else [raw.encode() for raw in stored.trusts]
        self.documents = {trust.parse_unverified(raw).version: raw for raw in raws}
        self.documents.setdefault(under.version, under.raw)
        self.linked_from = under.version
        keys_may_differ = self.dirty and not (raws and _has_same_epoch_keys(raws[-1], under))
        self._apply_trust(
            under, fallen=has_fallen(self.mark, under, keys_may_differ=keys_may_differ)
        )
        if stored is not None and stored.issuer != issuer:
            self.change_issuer(issuer)

    def change_issuer(self, issuer: str) -> None:
        """Continue with another beat key. The state has to be stored before the key signs."""
        if self.used > INHERITED_MAX:
            self.used = self._reserved = self._pending = 0
        self._issuer, self._last, self.dirty = issuer, None, True
        self.used = max(self.used, self._under.body.floors.beat.get(issuer, 0))

    def add_trust(self, before: Trust, after: Trust) -> None:
        """Add the next trust document, which has to be stored before it is used."""
        if after.version in self.documents:
            return
        self.documents[after.version] = after.raw
        while len(self.documents) > DOCUMENTS_MAX:
            del self.documents[min(self.documents)]
        self.linked_from = max(self.linked_from, min(self.documents))
        self._trust = TrustRef(version=after.version, sha256=after.sha256)
        self._apply_trust(after, fallen=before.has_other_keys(after, Role.EPOCH))
        self.dirty = True

    def add_earlier_trust(self, earlier: Trust, later: Trust, under: Trust) -> None:
        """Extend the chain of documents backwards by one version.

        Args:
            earlier: The document before the oldest linked one.
            later: The oldest linked one, in an envelope that the root keys of `earlier` accept.
            under: The document in force, with the keys of `earlier` among its former ones.
        """
        found = {earlier.version: earlier.raw, later.version: later.raw}
        self.dirty = self.dirty or not found.items() <= self.documents.items()
        self.documents |= found
        self.linked_from, self._under = earlier.version, under

    def _apply_trust(self, under: Trust, *, fallen: bool) -> None:
        self.used = max(self.used, under.body.floors.beat.get(self._issuer, 0))
        self._under = under
        standing = self.halts.without_void(under)
        self.dirty = self.dirty or standing.seq != self.halts.seq
        self.halts = standing
        mark = apply_floor(self.mark, under, fallen=fallen)
        if mark != self.mark:
            self.mark, self.epoch, self.dirty = mark, None, True

    def add_orders(self, orders: list[Order]) -> bool:
        """Add orders, and return whether those that beats name have changed."""
        halts = self.halts.union(orders).without_void(self._under)
        changed = halts.sha256 != self.halts.sha256
        if halts.compacted_by != self.halts.compacted_by:
            kept = {order.sha256 for order in halts.with_drills}
            seen = {order.sha256: order for order in (*self.halts.with_drills, *orders)}
            self.replaced = tuple(order for key, order in seen.items() if key not in kept)
        self.halts = halts
        self.dirty = self.dirty or changed
        return changed

    @property
    def seen_orders(self) -> tuple[Order, ...]:
        """The orders to keep as evidence."""
        return (*self.replaced, *self.halts.with_drills)

    def adopt_epoch(self, new_epoch: Epoch, raw: bytes) -> None:
        """Make an epoch the current one; it must follow the previous one."""
        assert self.epoch is None or new_epoch.seq > self.epoch.seq, "epochs only go forward"
        assert self.mark is None or new_epoch.seq >= self.mark.seq, "no epoch is below the floor"
        self.epoch = new_epoch
        self.mark = ObjectMark(seq=new_epoch.seq, sha256=new_epoch.sha256, envelope=raw.decode())
        self.dirty = True

    def observe_own_beat(self, own: Beat) -> bool:
        """Count the number of an own beat on a peer as used; return whether it was unknown."""
        if self._last is None or own.seq > self._last[0]:
            self._last = (own.seq, own.sha256)
        ahead = own.seq > self.used
        self.used = max(self.used, own.seq)
        return ahead

    def find_beat_conflict(self, own: Beat) -> Conflict | None:
        """Return a conflict if a beat has the number of the latest own beat and other content."""
        if self._last is None or own.seq != self._last[0] or own.sha256 == self._last[1]:
            return None
        return Conflict("beat", own.seq, (self._last[1], own.sha256))

    def skip_to(self, number: int) -> None:
        """Count all numbers up to this one as used."""
        self.used = max(self.used, number)

    @property
    def reserved(self) -> int:
        """The highest number that is reserved on the disk."""
        return self._reserved

    def use_number(self, sha256: str) -> None:
        """Use the next number for the beat with this digest."""
        assert self.used < self._reserved, "reserve first"
        self.used += 1
        self._last = (self.used, sha256)

    @property
    def prev_sha256(self) -> str | None:
        """Digest of the latest known beat of this authority, or None."""
        return None if self._last is None else self._last[1]

    @property
    def must_store(self) -> bool:
        """Whether the state has to be stored before the next beat."""
        return self.dirty or self._reserved <= self.used < SEQ_MAX

    def encode(self) -> bytes:
        """Return the bytes to store, which reserve the next numbers, under a new generation."""
        self.generation += 1
        self._pending = min(max(self._reserved, self.used + RESERVED_AHEAD), NUMBER_MAX)
        self.dirty = False
        return encode(
            State(
                type=TYPE,
                domain=self._domain,
                issuer=self._issuer,
                generation=self.generation,
                reserved=self._pending,
                epoch=self.mark,
                halts=tuple(order.raw.decode() for order in self.halts.orders),
                trust=self._trust,
                trusts=tuple(raw.decode() for _, raw in sorted(self.documents.items())),
            )
        )

    def on_stored(self) -> None:
        """Note that the state returned last by `encode` is durable."""
        self._reserved = self._pending

    def on_store_failed(self) -> None:
        """Note that the state returned last by `encode` could not be stored."""
        self.dirty = True


def open_own_beat(raw: bytes, issuer: envelope.KeyId, public: envelope.PublicKey) -> Beat:
    """Return a beat signed with the own key, even if the key has lost its role.

    Raises:
        ProtocolError: It is no such beat.
    """
    sealed = envelope.parse(raw, beat.MAX_BYTES)
    signers = envelope.signed_by(sealed, {issuer: public})
    if not signers or sealed.payload_type != beat.PAYLOAD_TYPE:
        raise ProtocolError(Reason.SIG_INVALID, "not a beat signed with the key of this authority")
    body = sealed.unverified_payload
    return beat.parse(
        envelope.VerifiedPayload(body, sealed.payload_type, canonical.digest(body), signers)
    )


def _has_same_epoch_keys(stored: bytes, under: Trust) -> bool:
    before = trust.build_unsigned(trust.parse_unverified(stored))  # verified before it was stored
    return not before.has_other_keys(under, Role.EPOCH)


def _open_mark(mark: ObjectMark) -> Epoch | None:
    if not mark.envelope:
        return None  # a signed floor, whose epoch has not been found yet
    # It was verified before it was stored, and the file has a digest.
    return Epoch(mark.sha256, epoch.parse_unverified(mark.envelope.encode()))
