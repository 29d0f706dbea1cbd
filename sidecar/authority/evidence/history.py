"""The trust documents, epochs and orders of a domain: who signed each, and when it was recorded.

Rules:

* One trust document is trusted. The others count if the chain leads to or from it.
* An object that a verified governance log names is always listed, also if its envelope is missing
  or its signatures do not hold. Its signatures are counted under the trust document of its time.
* An envelope that no log names is listed only if a listed epoch names it as its predecessor, or if
  it is valid under the newest trust document. So a former key cannot add objects afterwards.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any, Generic, TypeVar

from sidecar.authority.evidence import trust_chain
from sidecar.authority.evidence.folder import payload_digest
from sidecar.core import envelope
from sidecar.core.envelope import Envelope, KeyId
from sidecar.core.instant import WallMs
from sidecar.core.log.record import Record, StateChangeRecord
from sidecar.core.objects import epoch, halt
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import Order
from sidecar.core.objects.signers import SignedBy, signed_by
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.reason import ProtocolError

T = TypeVar("T")

_TITLES = {"trust": "trust document", "epoch": "epoch", "halt": "halt", "clear": "clear"}


@dataclass(frozen=True, slots=True)
class Approval:
    """The valid signatures of one role, which are at least as many as `trust` demands."""

    trust: Trust
    role: Role
    signers: tuple[KeyId, ...]


@dataclass(frozen=True, slots=True)
class Signed(Generic[T]):
    """A trust document, an epoch or an order.

    Attributes:
        kind: `trust`, `epoch`, `halt` or `clear`.
        number: Its version or sequence number.
        sha256: Digest of the signed bytes.
        body: The object, or None if no folder has its envelope.
        raw: The envelope, or None.
        recorded_ms: When an authority first recorded it; None if no verified log names it.
        approval: Who signed it; None if the envelope is missing or the signatures do not hold.
        detail: The fields of its record in the governance log, such as `reason`; may be empty.
    """

    kind: str
    number: int
    sha256: str
    body: T | None
    raw: bytes | None
    recorded_ms: int | None
    approval: Approval | None
    detail: Mapping[str, object] = field(default_factory=dict)

    @property
    def signers(self) -> tuple[KeyId, ...]:
        """The keys whose signatures were verified here."""
        return () if self.approval is None else self.approval.signers

    @property
    def signed_by(self) -> SignedBy | None:
        """The same keys with their holders, role and threshold; None without an approval."""
        if self.approval is None:
            return None
        return signed_by(self.approval.trust.body, self.approval.role, self.approval.signers)


@dataclass(frozen=True, slots=True)
class History:
    """What has governed a domain. Each list has the oldest first.

    Attributes:
        chain: The verified trust documents.
        documents: The same, and those that only a log names, with signers and times.
        epochs: The epochs.
        orders: The halts and clears.
        events: The other records of the logs: conflicts, gaps, recoveries, starts and stops.
        faults: Sentences about signatures that do not hold, and objects that contradict each other.
        missing: Sentences about objects that a log names but no folder has.
    """

    chain: tuple[Trust, ...] = ()
    documents: tuple[Signed[Trust], ...] = ()
    epochs: tuple[Signed[Epoch], ...] = ()
    orders: tuple[Signed[Order], ...] = ()
    events: tuple[StateChangeRecord, ...] = ()
    faults: tuple[str, ...] = ()
    missing: tuple[str, ...] = ()


def build(trusted: Trust, records: Iterable[Record], unverified: Iterable[bytes]) -> History:
    """Return the history.

    Args:
        trusted: A trust document of the domain, of any version.
        records: The records under the checkpoints of verified governance logs, in any order.
        unverified: Envelopes from `GovernanceFolder.envelopes`.
    """
    raws = list(dict.fromkeys(unverified))
    chain, rivals = trust_chain.follow(trusted, raws)
    builder = _Builder(chain, records, raws)
    documents, epochs, orders = builder.documents(), builder.epochs(), builder.orders()
    faults, missing = [], []
    if rivals:
        faults.append(f"{len(rivals)} different trust documents have version {rivals[0].version}")
    objects: list[Signed[Any]] = [*documents, *epochs, *orders]
    for one in objects:
        name = f"{_TITLES[one.kind]} {one.number} ({one.sha256[:16]})"
        if one.raw is None:
            missing.append(f"the governance log names {name}, but no folder has its envelope")
        elif one.approval is None:
            faults.append(f"{name} is not signed by enough keys of a known trust document")
    for before, after in pairwise(epochs):
        if before.number == after.number:
            faults.append(f"two different epochs have the number {after.number}")
    return History(
        tuple(chain), documents, epochs, orders, builder.events, tuple(faults), tuple(missing)
    )


def order_signers(chain: Sequence[Trust], order: Order) -> SignedBy | None:
    """Return who signed an order under the trust document of its time, or None if too few did."""
    roles = halt.HALT_ROLES if order.body.action == "halt" else halt.CLEAR_ROLES
    signed_ms = order.body.issued_at
    found = _approve(_nearest_first(chain, signed_ms), roles, [order.raw], signed_ms)
    return found and signed_by(found[0].trust.body, found[0].role, found[0].signers)


def _nearest_first(chain: Sequence[Trust], signed_ms: int) -> list[Trust]:
    """Return the document that was in force at a time, then the earlier, then the later ones."""
    earlier = [one for one in chain if one.body.issued_at <= signed_ms]
    return [*reversed(earlier), *chain[len(earlier) :]]


class _Builder:
    def __init__(
        self, chain: Sequence[Trust], records: Iterable[Record], raws: Iterable[bytes]
    ) -> None:
        self._chain = chain
        self._raws: dict[str, list[bytes]] = {}
        # The longest envelope comes first, because it has the most signatures.
        for raw in sorted(raws, key=lambda raw: (-len(raw), raw)):
            if (sha256 := payload_digest(raw)) is not None:
                self._raws.setdefault(sha256, []).append(raw)
        changes = [one for one in records if isinstance(one, StateChangeRecord)]
        changes.sort(key=lambda one: (one.ts, one.inst, one.seq))
        self.events = tuple(one for one in changes if one.type not in _TITLES)
        self._records: dict[str, StateChangeRecord] = {}
        for one in changes:
            if one.type in _TITLES:
                self._records.setdefault(str(one.detail.get("sha256")), one)

    def documents(self) -> tuple[Signed[Trust], ...]:
        found = {}
        for one in self._chain:
            approval = _approve([one], (Role.ROOT,), [one.raw], one.body.issued_at)
            found[one.sha256] = self._signed("trust", one.version, one.sha256, one, approval)
        return self._with_recorded(found, "trust")

    def epochs(self) -> tuple[Signed[Epoch], ...]:
        found: dict[str, Signed[Epoch]] = {}
        vouched = set(self._records)
        parsed = self._parse(epoch.PAYLOAD_TYPE, epoch.parse_unverified)
        for sha256, body in sorted(parsed.items(), key=lambda item: -item[1].seq):
            named = [one for one in self._chain if one.sha256 == body.trust.sha256]
            if body.domain != self._chain[0].domain or not (
                sha256 in vouched or self._is_valid_now(sha256, (Role.EPOCH,), body.issued_at)
            ):
                continue
            documents = [*named, *reversed(self._chain)]
            approval = _approve(documents, (Role.EPOCH,), self._raws[sha256], body.issued_at)
            raw = self._raws[sha256][0] if approval is None else approval[1]
            opened = Epoch(sha256, body, _open(raw))
            found[sha256] = self._signed("epoch", body.seq, sha256, opened, approval)
            vouched.add(body.prev_sha256 or "")
        return self._with_recorded(found, "epoch")

    def orders(self) -> tuple[Signed[Order], ...]:
        found = {}
        for sha256, order in self._parse(halt.PAYLOAD_TYPE, halt.parse_unverified).items():
            body = order.body
            roles = halt.HALT_ROLES if body.action == "halt" else halt.CLEAR_ROLES
            if body.domain != self._chain[0].domain or not (
                sha256 in self._records or self._is_valid_now(sha256, roles, body.issued_at)
            ):
                continue
            documents = _nearest_first(self._chain, body.issued_at)
            approval = _approve(documents, roles, self._raws[sha256], body.issued_at)
            opened = order if approval is None else Order(sha256, body, approval[1])
            found[sha256] = self._signed(body.action, body.seq, sha256, opened, approval)
        return self._with_recorded(found, "halt", "clear")

    def _parse(self, payload_type: str, parse: Callable[[bytes], T]) -> dict[str, T]:
        parsed = {}
        for sha256, raws in self._raws.items():
            raws[:] = sorted(raws, key=lambda raw: envelope.payload_type_of(raw) != payload_type)
            if envelope.payload_type_of(raws[0]) == payload_type:
                with suppress(ProtocolError):
                    parsed[sha256] = parse(raws[0])
        return parsed

    def _is_valid_now(self, sha256: str, roles: Sequence[Role], signed_ms: int) -> bool:
        return _approve(self._chain[-1:], roles, self._raws[sha256], signed_ms) is not None

    def _signed(
        self,
        kind: str,
        number: int,
        sha256: str,
        body: T | None,
        approved: tuple[Approval, bytes] | None,
    ) -> Signed[T]:
        approval, raw = approved or (None, next(iter(self._raws.get(sha256, ())), None))
        record = self._records.get(sha256)
        recorded_ms, detail = (None, {}) if record is None else (record.ts, record.detail)
        return Signed(kind, number, sha256, body, raw, recorded_ms, approval, detail)

    def _with_recorded(self, found: dict[str, Signed[T]], *kinds: str) -> tuple[Signed[T], ...]:
        for sha256, record in self._records.items():
            number = record.detail.get("number")
            if record.type in kinds and sha256 not in found and isinstance(number, int):
                found[sha256] = self._signed(record.type, number, sha256, body=None, approved=None)
        return tuple(
            sorted(found.values(), key=lambda one: (one.number, one.recorded_ms or 0, one.sha256))
        )


def _open(raw: bytes) -> Envelope:
    return envelope.parse(raw, epoch.MAX_BYTES)


def _approve(
    documents: Iterable[Trust], roles: Sequence[Role], raws: Sequence[bytes], signed_ms: int
) -> tuple[Approval, bytes] | None:
    """Return the approval under the first document that gives one, with the envelope."""
    for document in documents:
        for role in roles:
            keys = document.usable_keys(role, WallMs(signed_ms))
            for raw in raws:
                signers = envelope.signed_by(_open(raw), keys)
                if len(signers) >= document.role_keys(role).threshold:
                    return Approval(document, role, signers), raw
    return None
