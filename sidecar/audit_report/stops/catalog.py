"""The stops that are known so far, from signed orders and from the records of sidecars."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Literal

import msgspec
from msgspec import UNSET

from sidecar.audit_report.stops.stop import Kind, Order
from sidecar.core.canonical import Count, Id16
from sidecar.core.decision.partial_halts import PARTIAL_KINDS, halt_reason
from sidecar.core.objects import halt, report
from sidecar.core.objects.halt import Scope
from sidecar.core.objects.signers import SignedBy
from sidecar.core.reason import Reason

QUARANTINE_CODES = frozenset(
    reason.code for reason in (Reason.EQUIVOCATION, Reason.AUTHORITY_CONFLICT, Reason.QUARANTINED)
)
STOP_CODES = QUARANTINE_CODES | {Reason.HALT_GLOBAL.code, Reason.HALT_SCOPED.code}


class RecordedOrder(msgspec.Struct, frozen=True):
    """The detail of a record of the type `halt`, in which a sidecar notes a halt or a clear."""

    action: Literal["halt", "clear"]
    id: Id16
    scope: Scope
    clears: Id16 | None
    sha256: str
    issued_at: Count
    reason: str = ""
    requested_by: str = ""


def parse_recorded_order(detail: Mapping[str, object]) -> RecordedOrder | None:
    """Return the order in the detail of a record, or None if the detail describes none."""
    with suppress(msgspec.ValidationError):
        order = msgspec.convert(detail, RecordedOrder)
        if (order.action == "clear") == (order.clears is not None):
            return order
    return None


@dataclass(eq=False, slots=True)
class KnownStop:
    """A halt, a drill or a quarantine.

    Attributes:
        scope: What the halt stops; None for a quarantine.
        clears: The orders that end it, by digest.
        instances: The sidecars that found the conflict of a quarantine.
    """

    id: str
    began_at: int
    scope: Scope | None
    halt: Order | None
    clears: dict[str, Order] = field(default_factory=dict)
    instances: set[str] = field(default_factory=set)

    @property
    def kind(self) -> Kind:
        """Whether it is a halt, a drill or a quarantine."""
        if self.scope is None:
            return "quarantine"
        return "drill" if self.scope.kind == "drill" else "halt"

    @property
    def ended_at(self) -> int | None:
        """When an authority got the first clear, or else when that was drafted; or None."""
        times = (clear.recorded_at or clear.issued_at for clear in self.clears.values())
        return min(times, default=None)

    @property
    def is_partial(self) -> bool:
        """Whether it denies some requests of a sidecar, and leaves the gate open for others."""
        scope = self.scope
        return scope is not None and scope.kind in PARTIAL_KINDS and bool(scope.value)

    @property
    def codes(self) -> frozenset[str]:
        """The reason codes of the requests that it stops."""
        if self.scope is None:
            return QUARANTINE_CODES
        reason = Reason.HALT_GLOBAL if self.scope.kind == "global" else Reason.HALT_SCOPED
        return frozenset() if self.kind == "drill" else frozenset((reason.code,))

    def concerns(self, instance: str) -> bool:
        """Return whether a sidecar has to obey it, or to confirm it if it is a drill."""
        scope = self.scope
        if scope is None:
            return instance in self.instances
        if scope.kind == "service" or (scope.kind == "drill" and scope.value):
            # The name of an instance begins with the name of its service.
            own_name = report.instance_name(scope.value, instance[-report.NAME_DIGITS :])
            return not scope.value or instance == own_name
        return scope.kind != "instance" or halt_reason(scope, "", instance) is not None


class Catalog:
    """Joins each halt or conflict with its clears, in whatever order they are added.

    The first description of an order is kept, so add the verified orders first.

    Attributes:
        stops: The stops by ID.
    """

    def __init__(self) -> None:
        self.stops: dict[str, KnownStop] = {}
        self._clears: dict[str, dict[str, Order]] = {}
        self._compacted: dict[str, Order] = {}  # ID -> the first valid compaction that lists it

    def add_signed(
        self,
        order: halt.Order,
        signed_by: SignedBy | None,
        recorded_at: int | None = None,
        *,
        is_void: bool = False,
    ) -> None:
        """Add a signed order.

        Args:
            order: A halt or a clear.
            signed_by: Its valid signatures.
            recorded_at: The time of its record in a governance log.
            is_void: Whether the newest trust document refuses it. A halt stays in force anyway.
        """
        body = order.body
        described = Order(
            body.halt_id,
            order.sha256,
            body.issued_at,
            body.reason,
            body.requested_by,
            signed_by,
            recorded_at,
            is_void and body.action == "clear",
        )
        if body.compaction is UNSET:
            self._add(described, body.scope, body.clears)
        elif not is_void:
            ended = (*body.compaction.halts, *body.compaction.quarantines)
            self._compacted = {**dict.fromkeys(ended, described), **self._compacted}

    def add_recorded(self, order: RecordedOrder, recorded_at: int | None = None) -> None:
        """Add an order of which only a record is known, and no signature."""
        described = Order(
            order.id,
            order.sha256,
            order.issued_at,
            order.reason,
            order.requested_by,
            signed_by=None,
            recorded_at=recorded_at,
        )
        self._add(described, order.scope, order.clears)

    def add_conflict(self, evidence: str, instance: str, at: int) -> KnownStop:
        """Add the quarantine of a sidecar, and return it."""
        # The signer of a halt chooses its ID, which may equal that of some evidence. Sidecars
        # take a clear of such an ID for the halt only.
        is_taken = evidence in self.stops and self.stops[evidence].halt is not None
        clears = {} if is_taken else self._clears.setdefault(evidence, {})
        key = f"evidence {evidence}" if is_taken else evidence
        stop = self.stops.setdefault(
            key, KnownStop(evidence, at, scope=None, halt=None, clears=clears)
        )
        stop.began_at = min(stop.began_at, at)
        stop.instances.add(instance)
        return stop

    def all_stops(self) -> list[KnownStop]:
        """Return the stops, oldest first.

        A clear whose ID names no halt has ended a quarantine, even if no log shows its beginning.
        """
        for stop in self.stops.values():
            # A compaction ends a stop whose own clear is unknown, or was signed by revoked keys.
            compaction = self._compacted.get(stop.id)
            if compaction is not None and all(clear.is_void for clear in stop.clears.values()):
                stop.clears[compaction.sha256] = compaction
        unseen = (
            KnownStop(
                evidence,
                min(one.issued_at for one in clears.values()),
                scope=None,
                halt=None,
                clears=clears,
            )
            for evidence, clears in self._clears.items()
            if evidence not in self.stops
        )
        return sorted((*self.stops.values(), *unseen), key=lambda stop: (stop.began_at, stop.id))

    def _add(self, order: Order, scope: Scope, clears: str | None) -> None:
        if clears is not None:
            self._clears.setdefault(clears, {}).setdefault(order.sha256, order)
        elif order.id not in self.stops:
            ends = self._clears.setdefault(order.id, {})
            self.stops[order.id] = KnownStop(order.id, order.issued_at, scope, order, ends)
