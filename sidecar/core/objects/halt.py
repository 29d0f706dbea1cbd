"""Halts and clears: signed orders that stop a scope, and that end such a halt.

Rules:

* Orders are never deleted. A clear is a second order that names the halt which it ends. All readers
  of the same orders therefore get the same result, whatever the order of arrival.
* A halt needs one signature of role halt, or the threshold of role epoch or root. A clear needs the
  threshold of role resume.
* The set of orders has a number (how many orders it contains) and a digest (over the sorted digests
  of the orders). Each beat contains both, so a peer that hides an order must also hide every fresh
  beat.
* A halt stays in force when leases and epochs end and when processes restart. Only a clear ends it.
* A halt of kind `drill` never affects traffic. `core/decision/partial_halts.py` applies the other
  kinds.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from functools import cached_property, lru_cache
from typing import Annotated, Literal

import msgspec

from sidecar.core import canonical, envelope
from sidecar.core.canonical import Count, Id16, Name, Strict, Text
from sidecar.core.instant import WallMs
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.reason import ProtocolError, Reason

PAYLOAD_TYPE = "application/vnd.epochgate.halt.v1+json"
TYPE = "urn:epochgate:halt:v1"
MAX_BYTES = 4 * 1024  # bytes
ORDERS_MAX = 256  # orders that a domain should have at most; size limits are based on this number

HALT_ROLES = (Role.HALT, Role.EPOCH, Role.ROOT)
CLEAR_ROLES = (Role.RESUME,)


class Scope(Strict, frozen=True):
    """What an order stops: everything, or the named part."""

    kind: Literal["global", "service", "route", "model", "tenant", "instance", "drill"]
    value: Text

    def __str__(self) -> str:
        """Return the scope as `--scope` takes it, such as `global` or `model:big`."""
        return f"{self.kind}:{self.value}" if self.value else self.kind


class OrderBody(Strict, frozen=True):
    """The signed fields of an order. `issued_at` is in milliseconds since 1970."""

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


@dataclass(frozen=True, slots=True)
class Order:
    """A verified halt or clear.

    Attributes:
        sha256: Digest of the signed bytes, hex.
        body: The signed fields.
        raw: The envelope, which is kept as evidence and passed on to others.
    """

    sha256: str
    body: OrderBody
    raw: bytes


def open_order(raw: bytes, trust: Trust, now: WallMs) -> Order:
    """Verify a halt or a clear.

    The required role depends on the action, so the payload is read before the signatures are
    counted. Nothing of it is used if they are not sufficient.

    Raises:
        ProtocolError: the bytes are no valid order.
    """
    signed = envelope.parse(raw, MAX_BYTES)
    if signed.payload_type != PAYLOAD_TYPE:
        raise ProtocolError(Reason.TYPE_CONFUSION, f"payload type is {signed.payload_type[:64]!r}")
    body = canonical.load(signed.unverified_payload, OrderBody, MAX_BYTES)
    roles = HALT_ROLES if body.action == "halt" else CLEAR_ROLES
    # A key must have been valid when it signed, not now. Otherwise a new sidecar could not verify a
    # halt whose key has expired since. A revoked key does not count in any case.
    signed_at = WallMs(min(body.issued_at, now))
    verified = trust.open_order(signed, roles, PAYLOAD_TYPE, signed_at)
    assert verified.body == signed.unverified_payload, "so the body need not be parsed again"
    if body.type != TYPE or body.domain != trust.domain:
        raise ProtocolError(Reason.TYPE_CONFUSION, "no halt or clear for this domain")
    if (body.action == "clear") != (body.clears is not None):
        raise ProtocolError(Reason.TYPE_CONFUSION, "only a clear can and must name what it clears")
    return Order(verified.sha256, body, raw)


def parse_unverified(raw: bytes) -> Order:
    """Parse an order that was verified before it was stored. Its signatures are not checked again.

    Raises:
        ProtocolError: the bytes are no order.
    """
    signed = envelope.parse(raw, MAX_BYTES)
    body = canonical.load(signed.unverified_payload, OrderBody, MAX_BYTES)
    return Order(canonical.digest(signed.unverified_payload), body, raw)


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
    return tuple(key for key, _ in envelope.parse(raw, MAX_BYTES).signatures)


@dataclass(frozen=True)  # no slots, because of the cached properties
class OrderSet:
    """A set of orders, to which orders can only be added.

    Attributes:
        orders: The orders, sorted by digest.
    """

    orders: tuple[Order, ...] = ()

    @property
    def seq(self) -> int:
        """Number of orders. Each beat contains it."""
        return len(self.orders)

    @cached_property
    def sha256(self) -> str:
        """Digest over the sorted digests of the orders, hex."""
        digests = tuple(order.sha256 for order in self.orders)
        return canonical.digest(canonical.encode(digests))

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
        return frozenset(order.body.clears for order in self.orders if order.body.clears)

    def without_void(self, trust: Trust) -> "OrderSet":
        """Return the set without the void orders that no longer matter.

        These are void drills, and void orders about a halt that a valid clear has ended. Any other
        void halt stays in the set, because its author may have had a good reason for it. New
        sidecars cannot verify it and wait until it is cleared. After the clear it is removed,
        because they would otherwise wait without limit.
        """
        if not trust.revoked:
            return self
        voided = frozenset(order.sha256 for order in self.orders if is_void(order, trust))
        if not voided:
            return self
        settled = {order.body.clears for order in self.orders if order.sha256 not in voided}
        return OrderSet(
            tuple(
                order
                for order in self.orders
                if order.sha256 not in voided
                or not (order.body.scope.kind == "drill" or _halt_id(order) in settled)
            )
        )

    def union(self, more: Iterable[Order]) -> "OrderSet":
        """Return the set with more orders added.

        Orders beyond `ORDERS_MAX` are accepted, too: only holders of halt keys can create them, and
        a dropped order might be the one that matters.
        """
        merged = {order.sha256: order for order in self.orders}
        for order in more:
            merged.setdefault(order.sha256, order)
        if len(merged) == len(self.orders):
            return self
        return OrderSet(tuple(merged[key] for key in sorted(merged)))


def _halt_id(order: Order) -> str:
    """Return the ID of the halt that an order creates or ends."""
    return order.body.clears or order.body.halt_id


NO_HALTS = OrderSet()
