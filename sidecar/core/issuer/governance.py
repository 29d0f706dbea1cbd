"""Find what has to be added to the governance log of an authority.

    trust     a trust document that came into force
    epoch     an epoch that beats name
    halt      a halt, when it was first seen
    clear     an order that ends a halt, or a compaction, whose `clears` is null
    conflict  several signed objects with one number

Rules:

* Each object is added once, identified by the digest of its signed bytes. The writer of the log
  skips the entries that the log has already, so a restart adds nothing twice.
* Only objects with verified signatures are added. So a client that can write to a peer can neither
  add an entry nor fill the log.
* The field `by` lists the keys whose signatures were verified under one of the stored trust
  documents. The key IDs in an envelope alone prove nothing.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache

from sidecar.core import canonical, envelope
from sidecar.core.canonical import Json
from sidecar.core.envelope import KeyId, PublicKey
from sidecar.core.issuer.events import Condition, Conflict, Entry, Recorded, RecordFailed
from sidecar.core.issuer.state import IssuerState
from sidecar.core.log import checkpoint
from sidecar.core.objects import epoch, halt, trust
from sidecar.core.objects.halt import Order
from sidecar.core.objects.trust import LogHead, Role, Trust

KINDS = ("trust", "epoch", "halt", "clear", "conflict")  # of records
RECOVER = (
    "if you have a newer copy of the log, run `epochgate governance recover --from COPY`; "
    "otherwise run `epochgate governance recover --accept-loss`, which records the loss"
)

_ORIGIN = re.compile(r"epochgate/[^/]+/governance(?:-([2-9]|[1-9][0-9]{1,8}))?/([0-9a-f]{16})")


def origin(domain: str, key: str, generation: int = 1) -> str:
    """Return the origin of a governance log.

    A log that has lost records cannot be continued, because one origin must have one history. The
    key then begins the next generation, which has an origin of its own.
    """
    suffix = "" if generation == 1 else f"-{generation}"
    return checkpoint.origin(domain, f"governance{suffix}/{key[:16]}")


def generation(name: str) -> int:
    """Return the generation in the origin of a governance log, or 0 for any other text."""
    match = _ORIGIN.fullmatch(name)
    return 0 if match is None else int(match[1] or 1)


def key_name(name: str) -> str:
    """Return the first 16 letters of the key ID in the origin of a governance log."""
    return name.rpartition("/")[2]


def entry_name(kind: str, detail: Mapping[str, object]) -> str:
    """Return the identity of an entry: its kind and the digests of its objects."""
    digests = detail.get("sha256")
    return " ".join((kind, *(digests if isinstance(digests, list | tuple) else (str(digests),))))


class GovernanceTracker:
    """Tracks which objects are in the governance log.

    Args:
        origin: Origin of the log.
        key: ID of the key that signs its checkpoints.
        recorded: `entry_name` of each entry in the log.

    Attributes:
        head: The newest durable checkpoint; None if there is none or the latest write failed.
        loss: Which records the writer of the log cannot find, or an empty string.
    """

    def __init__(self, origin: str, key: KeyId, recorded: Iterable[str]) -> None:
        self.head: LogHead | None = None
        self.loss = ""
        self._prefix = origin.partition("/governance")[0]
        self._key = key
        self._recorded = set(recorded)
        self._held: set[str] = set()  # names of the orders and the epoch in the state
        self._removed: set[str] = set()
        self._versions: set[int] = set()  # of trust documents that were checked
        self._announced: dict[str, tuple[int, LogHead]] = {}  # by key: beat number and head
        self._wrong = ""

    def use_key(self, key: KeyId) -> None:
        """Track the log of another key from now on."""
        self._key = key

    def observe_own_beat(self, head: LogHead, seq: int = 0) -> None:
        """Remember the checkpoint in a beat of this authority that a peer holds.

        Args:
            head: The checkpoint.
            seq: Number of the beat. The newest beat decides which history is continued.
        """
        if not head.origin.startswith(f"{self._prefix}/"):
            return  # the same keys may serve another domain
        known = self._announced.get(key_name(head.origin))
        if known is None or (seq, head.size) > (known[0], known[1].size):
            self._announced[key_name(head.origin)] = seq, head

    @property
    def announced(self) -> LogHead | None:
        """The checkpoint of the log key in the newest beat that names one."""
        known = self._announced.get(self._key[:16])
        return None if known is None else known[1]

    @property
    def lost_reason(self) -> str:
        """How the log differs from an earlier beat, or an empty string.

        A log with the same origin only grows. Whether a longer log contains the checkpoint in the
        beat can be seen only from its records, so the writer of the log checks this (`loss`).
        """
        announced, head = self.announced, self.head
        if self.loss:
            return f"{self.loss}; {RECOVER}"
        if announced is None or head is None or announced.origin != head.origin:
            return ""
        if announced.size < head.size or announced == head:
            return ""
        return (
            f"a beat names {announced.size} records, the log has {head.size} or different ones; "
            f"{RECOVER}"
        )

    @property
    def is_unusable(self) -> bool:
        """Whether no beat may be issued because of the log."""
        return self.head is None or bool(self.lost_reason)

    def on_recorded(self, event: Recorded | RecordFailed) -> None:
        """Take the result of writing the entries."""
        self.head = event.head if isinstance(event, Recorded) else None
        self._wrong = event.detail if isinstance(event, RecordFailed) else ""

    def conditions(self, under: Trust) -> Mapping[Condition, str]:
        """Return the conditions of the log, with an empty detail if they don't apply.

        A key without the role log goes on signing until the process ends. Holders of the previous
        trust document can still verify it, and forgetting the key in a rotation stops no fleet.
        """
        has_role = self._key in under.keys[Role.LOG]
        detail = f"trust version {under.version} gives key {self._key[:16]} no role log"
        return {
            Condition.GOVERNANCE_UNWRITTEN: "" if self.loss else self._wrong,
            Condition.GOVERNANCE_LOST: self.lost_reason,
            Condition.GOVERNANCE_RETIRED: "" if has_role else detail,
        }

    def take_new_entries(
        self, state: IssuerState, conflicts: Iterable[Conflict | None]
    ) -> tuple[Entry, ...]:
        """Return the new entries, and count them as recorded from now on.

        Args:
            state: State of the issuer, with trust documents, epoch and orders.
            conflicts: The current conflicts; None is skipped.
        """
        entries = [
            *self._documents(state),
            *self._epoch(state),
            *self._orders(state),
            *self._conflicts(conflicts),
        ]
        self._recorded |= {entry_name(entry.kind, entry.detail) for entry in entries}
        self._forget_removed(state)
        return tuple(entries)

    def take_removed(self) -> set[str]:
        """Return the names of the entries whose objects have left the state since the last call."""
        removed, self._removed = self._removed, set()
        return removed

    def _forget_removed(self, state: IssuerState) -> None:
        # Otherwise the memory would grow with each drill and each epoch.
        held = {f"{order.body.action} {order.sha256}" for order in state.seen_orders}
        if state.epoch is not None:
            held.add(f"epoch {state.epoch.sha256}")
        removed, self._held = self._held - held, held
        self._recorded -= removed
        self._removed = (self._removed | removed) - held

    def _documents(self, state: IssuerState) -> Iterator[Entry]:
        if state.documents.keys() <= self._versions:
            return
        for version, raw in sorted(state.documents.items()):
            self._versions.add(version)
            sha256 = canonical.digest(envelope.parse(raw, trust.MAX_BYTES).unverified_payload)
            if f"trust {sha256}" not in self._recorded:
                by = _signers(raw, trust.MAX_BYTES, state)
                yield Entry("trust", {"number": version, "sha256": sha256, "by": by})

    def _epoch(self, state: IssuerState) -> Iterator[Entry]:
        current, mark = state.epoch, state.mark
        if current is None or mark is None or f"epoch {current.sha256}" in self._recorded:
            return
        by = _signers(mark.envelope.encode(), epoch.MAX_BYTES, state)
        yield Entry(
            "epoch",
            {
                "number": current.seq,
                "sha256": current.sha256,
                "by": by,
                "reason": current.predicate.reason,
            },
        )

    def _orders(self, state: IssuerState) -> Iterator[Entry]:
        new_orders = [
            order
            for order in state.seen_orders
            if f"{order.body.action} {order.sha256}" not in self._recorded
        ]
        for order in sorted(new_orders, key=lambda order: (order.body.seq, order.sha256)):
            by = _signers(order.raw, halt.COMPACTION_MAX_BYTES, state)
            yield Entry(order.body.action, {**_about(order), "by": by})

    def _conflicts(self, conflicts: Iterable[Conflict | None]) -> Iterator[Entry]:
        for conflict in filter(None, conflicts):
            entry = Entry(
                "conflict",
                {
                    "what": conflict.what,
                    "number": conflict.number,
                    "sha256": sorted(conflict.sha256),
                    "by": [],
                },
            )
            if entry_name(entry.kind, entry.detail) not in self._recorded:
                yield entry


def _about(order: Order) -> dict[str, Json]:
    body = order.body
    return {
        "number": body.seq,
        "sha256": order.sha256,
        "id": body.halt_id,
        "scope": {"kind": body.scope.kind, "value": body.scope.value},
        "clears": body.clears,
        "code": body.reason_code,
        "reason": body.reason,
        "requested_by": body.requested_by,
    }


def _signers(raw: bytes, max_bytes: int, state: IssuerState) -> list[Json]:
    sealed = envelope.parse(raw, max_bytes)
    return list(envelope.signed_by(sealed, _keys(tuple(state.documents.values()))))


@lru_cache(maxsize=1)  # a new log gets all orders at once
def _keys(documents: tuple[bytes, ...]) -> Mapping[KeyId, PublicKey]:
    keys: dict[KeyId, PublicKey] = {}
    for raw in documents:
        # Stored documents were verified. A key ID is a digest of the key, so it is unique.
        body = canonical.load(
            envelope.parse(raw, trust.MAX_BYTES).unverified_payload,
            trust.TrustBody,
            trust.MAX_BYTES,
        )
        for key, described in body.keys.items():
            keys[KeyId(key)] = PublicKey(bytes.fromhex(described.public))
    return keys
