"""Halts and clears: signed orders that stop a scope, and that end such a halt.

Rules:

* A clear is a second order that names the halt which it ends. All readers of the same orders
  therefore get the same result, whatever the order of arrival.
* A compaction is one clear for all halts that have ended (`compaction.py`). It replaces these
  halts, their clears and the compaction before it. It names each halt by its ID and never by a
  date, so it cannot end a halt that its signers have not seen.
* A halt needs one signature of role halt, or the threshold of role epoch or root. A clear needs the
  threshold of role resume.
* Resume keys that were replaced can still sign a clear with an earlier date. Such a clear is left
  out if it names a halt from after their replacement, unless valid keys have cleared that too.
* The set of orders has a number, which each new order raises, and a digest over the sorted digests
  of the orders. Each beat contains both, so a peer that hides an order must also hide every fresh
  beat.
* A halt stays in force when leases and epochs end and when processes restart. Only a clear ends it.
* A halt of kind `drill` never affects traffic. `core/decision/partial_halts.py` applies the other
  kinds. Only the newest drills are kept, and number and digest leave them out. Versions before
  0.4.0 count drills, so this holds only for drills that they cannot read, which are marked as
  `transient`, and in a set that they cannot read, which has a compaction.
"""

from bisect import bisect_left
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from functools import cached_property, lru_cache
from itertools import combinations
from typing import Annotated, Literal

import msgspec
from msgspec import UNSET, UnsetType

from sidecar.core import canonical, envelope
from sidecar.core.canonical import Count, Id16, Name, Strict, Text
from sidecar.core.envelope import Envelope
from sidecar.core.instant import WallMs
from sidecar.core.objects.trust import Mark, Role, Trust
from sidecar.core.reason import ProtocolError, Reason

PAYLOAD_TYPE = "application/vnd.epochgate.halt.v1+json"
TYPE = "urn:epochgate:halt:v1"
MAX_BYTES = 4 * 1024  # bytes
COMPACTION_MAX_BYTES = 64 * 1024  # bytes; enough for the longest lists of IDs
ORDERS_MAX = 2048  # that a peer should hold; half of what versions before 0.4.0 can read
# Of a reply with all orders. It holds `ORDERS_MAX` of the longest orders, or 16,384 usual ones.
REPLY_MAX_BYTES = 16 * 1024 * 1024
DRILLS_KEPT = 16
RECENT_ORDERS = 8  # among which `OrderSet.contains` looks for those that another set lacks

ENDED_HALTS_MAX = 1152  # in a compaction: 22 years of weekly halts
ENDED_QUARANTINES_MAX = 512
BASE_MAX = 2**40

HALT_ROLES = (Role.HALT, Role.EPOCH, Role.ROOT)
CLEAR_ROLES = (Role.RESUME,)


class Scope(Strict, frozen=True):
    """What an order stops: everything, or the named part."""

    kind: Literal["global", "service", "route", "model", "tool", "tenant", "instance", "drill"]
    value: Text

    def __str__(self) -> str:
        """Return the scope as `--scope` takes it, such as `global` or `model:big`."""
        return f"{self.kind}:{self.value}" if self.value else self.kind


class Compaction(Strict, frozen=True):
    """What a compaction replaces.

    Attributes:
        trust_version: The trust document in force when it was signed. A compaction under a later
            one replaces it, whatever a thief of resume keys has put into the other fields.
        base: The number of the set of orders before, from which the numbers continue.
        halts: IDs of ended halts, the oldest first.
        quarantines: The other IDs that clears have named, the oldest first.
    """

    trust_version: Count
    base: Annotated[int, msgspec.Meta(ge=0, le=BASE_MAX)]
    halts: Annotated[tuple[Id16, ...], msgspec.Meta(max_length=ENDED_HALTS_MAX)]
    quarantines: Annotated[tuple[Id16, ...], msgspec.Meta(max_length=ENDED_QUARANTINES_MAX)]


class OrderBody(Strict, frozen=True):
    """The signed fields of an order. `issued_at` is in milliseconds since 1970.

    A clear has either `clears` or `compaction`. Only a drill can be `transient`.
    """

    type: str = msgspec.field(name="_type")
    domain: Name
    halt_id: Id16
    seq: Annotated[int, msgspec.Meta(ge=1, lt=canonical.INTEGER_LIMIT)]
    action: Literal["halt", "clear"]
    scope: Scope
    challenge: Text | None
    clears: Id16 | None
    reason_code: Text
    reason: Text
    issued_at: Count
    requested_by: Text
    transient: Literal[True] | UnsetType = UNSET
    compaction: Compaction | UnsetType = UNSET

    @property
    def is_drill(self) -> bool:
        """Whether the order is a test that stops nothing."""
        return self.action == "halt" and self.scope.kind == "drill"


@dataclass(frozen=True, slots=True)
class Order:
    """A verified halt or clear.

    Attributes:
        sha256: Digest of the signed bytes, hex.
        body: The signed fields.
        raw: The envelope, which is kept as evidence and passed on to others.
        keys_until: For a clear that was verified with former keys, when they lost their role.
    """

    sha256: str
    body: OrderBody
    raw: bytes
    keys_until: WallMs | None = field(default=None, compare=False)


def open_order(raw: bytes, trust: Trust, now: WallMs) -> Order:
    """Verify a halt or a clear.

    The required role depends on the action, so the payload is read before the signatures are
    counted. Nothing of it is used if they are not sufficient.

    Raises:
        ProtocolError: the bytes are no valid order.
    """
    signed = parse_envelope(raw)
    if signed.payload_type != PAYLOAD_TYPE:
        raise ProtocolError(Reason.TYPE_CONFUSION, f"payload type is {signed.payload_type[:64]!r}")
    body = _parse_body(signed)
    roles = HALT_ROLES if body.action == "halt" else CLEAR_ROLES
    # A key must have been valid when it signed, not now. Otherwise a new sidecar could not verify a
    # halt whose key has expired since. A revoked key does not count in any case.
    signed_at = WallMs(min(body.issued_at, now))
    verified = trust.open_order(signed, roles, PAYLOAD_TYPE, signed_at)
    assert verified.body == signed.unverified_payload, "so the body need not be parsed again"
    if body.type != TYPE or body.domain != trust.domain:
        raise ProtocolError(Reason.TYPE_CONFUSION, "no halt or clear for this domain")
    names = [body.clears is not None, body.compaction is not UNSET]
    if names.count(True) != (1 if body.action == "clear" else 0):
        raise ProtocolError(Reason.TYPE_CONFUSION, "only a clear can and must name what it clears")
    if body.transient is not UNSET and not body.is_drill:
        raise ProtocolError(Reason.TYPE_CONFUSION, "only a drill can be transient")
    if body.compaction is not UNSET and body.compaction.trust_version > trust.version:
        detail = f"the compaction needs trust version {body.compaction.trust_version}"
        raise ProtocolError(Reason.TRUST_WITHHELD, detail)
    is_clear = body.action == "clear"
    keys_until = trust.replaced_at(Role.RESUME, verified.signers) if is_clear else None
    return Order(verified.sha256, body, raw, keys_until)


def parse_envelope(raw: bytes) -> Envelope:
    """Return the envelope of an order without verifying it.

    Raises:
        ProtocolError: the bytes are no envelope, or too long for an order.
    """
    return envelope.parse(raw, COMPACTION_MAX_BYTES)


def _parse_body(signed: Envelope) -> OrderBody:
    payload = signed.unverified_payload
    # In canonical JSON, this text can only be the name of a field.
    max_bytes = COMPACTION_MAX_BYTES if b',"compaction":{' in payload else MAX_BYTES
    return canonical.load(payload, OrderBody, max_bytes)


def parse_unverified(raw: bytes) -> Order:
    """Parse an order that was verified before it was stored. Its signatures are not checked again.

    Raises:
        ProtocolError: the bytes are no order.
    """
    signed = parse_envelope(raw)
    return Order(canonical.digest(signed.unverified_payload), _parse_body(signed), raw)


def is_void(order: Order, trust: Trust) -> bool:
    """Return whether an order has lost its threshold because keys that signed it were revoked.

    A sidecar that has not stored such an order cannot verify it any more.
    """
    if trust.revoked.isdisjoint(_signers(order.raw)):
        return False
    try:
        open_order(order.raw, trust, WallMs(order.body.issued_at))
    except ProtocolError:
        return True
    return False


@lru_cache(maxsize=ORDERS_MAX)  # all orders are checked again whenever one is added
def _signers(raw: bytes) -> tuple[str, ...]:
    return tuple(key for key, _ in parse_envelope(raw).signatures)


@dataclass(frozen=True)  # no slots, because of the cached properties
class OrderSet:
    """A set of orders. An order leaves it only if a compaction or newer drills replace it.

    Attributes:
        orders: The orders that beats name, sorted by digest; at most one is a compaction.
        drills: The newest of the other drills, the oldest first.
    """

    orders: tuple[Order, ...] = ()
    drills: tuple[Order, ...] = ()

    @property
    def with_drills(self) -> tuple[Order, ...]:
        """All orders, also those that beats do not name."""
        return (*self.orders, *self.drills)

    @cached_property
    def compacted_by(self) -> Order | None:
        """The order that is a compaction, or None."""
        return next((one for one in self.orders if one.body.compaction is not UNSET), None)

    @property
    def compaction(self) -> Compaction:
        """The content of the compaction; empty if there is none."""
        found = UNSET if self.compacted_by is None else self.compacted_by.body.compaction
        return NO_COMPACTION if found is UNSET else found

    @property
    def seq(self) -> int:
        """Number of the set, which each new order raises. Each beat contains it."""
        return self.compaction.base + len(self.orders)

    @cached_property
    def sha256(self) -> str:
        """Digest over the sorted digests of the orders, hex."""
        return _digest(order.sha256 for order in self.orders)

    def contains(self, named: Mark) -> bool:
        """Return whether number and digest are those of this set without some recent orders.

        A digest shows no more, so False means only that the other set may have unknown orders.
        """
        by_date = sorted(self.orders, key=_date)
        recent, lacking = [one.sha256 for one in by_date[-RECENT_ORDERS:]], self.seq - named.seq
        return lacking >= 0 and any(
            _digest(one.sha256 for one in self.orders if one.sha256 not in left_out) == named.sha256
            for left_out in combinations(recent, lacking)
        )

    @cached_property
    def active(self) -> tuple[Order, ...]:
        """Halts in force: those that are neither cleared nor drills."""
        cleared = self.cleared
        return tuple(
            order
            for order in self.orders
            if order.body.action == "halt"
            and order.body.scope.kind != "drill"
            and order.body.halt_id not in cleared
        )

    @cached_property
    def stops_everything(self) -> bool:
        """Whether a global halt is in force."""
        return any(order.body.scope.kind == "global" for order in self.active)

    @cached_property
    def cleared(self) -> frozenset[str]:
        """IDs that clears name: those of halts, or of the evidence that caused a quarantine."""
        return self._replaced_ids | {one.body.clears for one in self.orders if one.body.clears}

    @cached_property
    def cleared_evidence(self) -> frozenset[str]:
        """IDs that clears name, without those of halts."""
        # The signer of a halt chooses its ID, which may equal the ID of some evidence. A clear of
        # that halt must not clear the evidence as well.
        halts = (order.body.halt_id for order in self.orders if order.body.action == "halt")
        return self.cleared.difference(halts, self.compaction.halts)

    @cached_property
    def _replaced_ids(self) -> frozenset[str]:
        return frozenset((*self.compaction.halts, *self.compaction.quarantines))

    def is_replaced(self, order: Order) -> bool:
        """Return whether the compaction of this set stands for an order, valid or not."""
        if self.compacted_by is None or order.body.is_drill:
            return False
        if order.body.compaction is not UNSET:
            return _rank(order) < _rank(self.compacted_by)
        return _halt_id(order) in self._replaced_ids

    def settles(self, void: Order) -> bool:
        """Return whether an order of a revoked key no longer matters beside these valid ones."""
        if void.body.compaction is not UNSET:
            return self.is_replaced(void)
        return void.body.scope.kind == "drill" or _halt_id(void) in self.cleared

    def is_transient(self, order: Order) -> bool:
        """Return whether an order is a drill that beats do not name."""
        body = order.body
        return body.is_drill and (body.transient is not UNSET or self.compacted_by is not None)

    def without_void(self, trust: Trust) -> "OrderSet":
        """Return the set without the void orders that no longer matter.

        These are void drills, and void orders about a halt that a valid clear has ended. Any other
        void halt stays in the set, because its author may have had a good reason for it. New
        sidecars cannot verify it and wait until it is cleared. After the clear it is removed,
        because they would otherwise wait without limit. Likewise, a void compaction stays until a
        valid one replaces it.
        """
        if not trust.revoked:
            return self
        voided = frozenset(order.sha256 for order in self.with_drills if is_void(order, trust))
        if not voided:
            return self
        valid = OrderSet(tuple(order for order in self.orders if order.sha256 not in voided))
        return OrderSet(
            tuple(one for one in self.orders if one.sha256 not in voided or not valid.settles(one)),
            tuple(drill for drill in self.drills if drill.sha256 not in voided),
        )

    def union(self, more: Iterable[Order]) -> "OrderSet":
        """Return the set with more orders added; the same set if they change nothing.

        Orders beyond `ORDERS_MAX` are accepted, too: only holders of halt keys can create them, and
        a dropped order might be the one that matters.
        """
        more = tuple(more)
        is_halt = len(more) == 1 and more[0].body.action == "halt" and not more[0].body.is_drill
        if is_halt and more[0].body.halt_id not in self.cleared:
            return self._with_halt(more[0])
        merged = {order.sha256: order for order in self.with_drills}
        for order in more:
            merged.setdefault(order.sha256, order)
        if len(merged) == len(self.orders) + len(self.drills):
            return self
        for order in _backdated(merged.values()):
            del merged[order.sha256]
        compactions = [one for one in merged.values() if one.body.compaction is not UNSET]
        newest = OrderSet(tuple(sorted(compactions, key=_rank)[-1:]))
        kept = [merged[key] for key in sorted(merged) if not newest.is_replaced(merged[key])]
        result = OrderSet(
            tuple(order for order in kept if not newest.is_transient(order)),
            tuple(sorted(filter(newest.is_transient, kept), key=_date)[-DRILLS_KEPT:]),
        )
        return self if result == self else result

    def _with_halt(self, halt: Order) -> "OrderSet":
        """Return `union` for a halt that is not cleared. A gate waits, so this is quick."""
        orders = _inserted(self.orders, halt)
        if orders is self.orders:
            return self
        result = OrderSet(orders, self.drills)
        active = _inserted(self.active, halt)
        # This fills the cached properties. A halt clears nothing and is no compaction.
        vars(result).update(active=active, cleared=self.cleared, compacted_by=self.compacted_by)
        return result


def _backdated(orders: Collection[Order]) -> list[Order]:
    """Return the clears that name a halt from after the time when their keys were replaced."""
    doubtful = [(one, one.keys_until) for one in orders if one.keys_until is not None]
    if not doubtful:
        return []
    ended = {name for one in orders if one.keys_until is None for name in _ended_by(one)}
    halts = (one.body for one in orders if one.body.action == "halt")
    dates = {one.halt_id: one.issued_at for one in sorted(halts, key=lambda one: one.issued_at)}
    return [
        clear
        for clear, until in doubtful
        if any(dates.get(name, 0) > until and name not in ended for name in _ended_by(clear))
    ]


def _ended_by(order: Order) -> tuple[str, ...]:
    """Return the IDs of the halts that an order ends."""
    if order.body.compaction is not UNSET:
        return order.body.compaction.halts
    return (order.body.clears,) if order.body.clears else ()


def _inserted(orders: tuple[Order, ...], new: Order) -> tuple[Order, ...]:
    """Return orders that are sorted by digest with one more; the same tuple if it has that one."""
    index = bisect_left(orders, new.sha256, key=lambda order: order.sha256)
    if index < len(orders) and orders[index].sha256 == new.sha256:
        return orders
    return (*orders[:index], new, *orders[index:])


def _digest(sorted_digests: Iterable[str]) -> str:
    return canonical.digest(canonical.encode(tuple(sorted_digests)))


def _date(order: Order) -> tuple[int, str]:
    return order.body.seq, order.sha256  # commands use the time of signing as the number


def _rank(order: Order) -> tuple[int, int, str]:
    """Return a sort key; of several compactions, only the highest counts."""
    content = order.body.compaction
    assert content is not UNSET, "only compactions are compared"
    return content.trust_version, content.base, order.sha256


def _halt_id(order: Order) -> str:
    """Return the ID of the halt that an order creates or ends."""
    return order.body.clears or order.body.halt_id


NO_HALTS = OrderSet()
NO_COMPACTION = Compaction(trust_version=0, base=0, halts=(), quarantines=())
