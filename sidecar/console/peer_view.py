"""The signed objects that the console has read from the peers and has verified.

Nothing goes backwards: a peer that has lost its data, or that returns older objects, changes
nothing. Only a new trust document removes objects, if their keys no longer count.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace

from sidecar.authority.signing.object_signer import open_epoch
from sidecar.core.instant import WallMs
from sidecar.core.objects import halt
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import NO_HALTS, OrderSet
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.reason import ProtocolError
from sidecar.runtime.sync import peer_reads


@dataclass(frozen=True, slots=True)
class SeenBeat:
    """The newest beat of one authority, its envelope, and when the console first read it."""

    beat: Beat
    raw: bytes
    seen_ms: int


@dataclass(frozen=True, slots=True)
class View:
    """The verified content of the peers.

    Attributes:
        trust_chain: The trust documents from `trust.file` to the newest. `raw` has their envelopes.
        epoch: The epoch with the highest number, or None.
        epoch_raw: The envelope of that epoch.
        beats: The newest beat of each authority by key ID, even if it has expired.
        orders: All halts and clears. `raw` has their envelopes.
        conflicts: A sentence for each pair of valid objects that contradict each other.
    """

    trust_chain: tuple[Trust, ...]
    epoch: Epoch | None = None
    epoch_raw: bytes = b""
    beats: Mapping[str, SeenBeat] = field(default_factory=dict)
    orders: OrderSet = NO_HALTS
    conflicts: tuple[str, ...] = ()

    @property
    def trust(self) -> Trust:
        """The newest trust document."""
        return self.trust_chain[-1]

    def with_trust(self, raw: bytes, now: WallMs) -> "View":
        """Return the view with the next trust document, if the bytes are one."""
        try:
            trust = self.trust.open_successor(raw, now)
        except ProtocolError:
            return self
        keeps_epoch = not self.trust.has_other_keys(trust, Role.EPOCH)
        view = View(
            (*self.trust_chain, trust),
            self.epoch if keeps_epoch else None,
            self.epoch_raw if keeps_epoch else b"",
            {key: seen for key, seen in self.beats.items() if key in trust.keys[Role.BEAT]},
            self.orders.without_void(trust),
            self.conflicts,
        )
        return view.with_epoch(self.epoch_raw, now)

    def with_rival_trust(self, raw: bytes, now: WallMs) -> "View":
        """Return the view with a conflict if the bytes are another form of the newest version."""
        if len(self.trust_chain) == 1 or raw == self.trust.raw:
            return self
        try:
            rival = self.trust_chain[-2].open_successor(raw, now)
        except ProtocolError:
            return self
        return self._compared(
            f"trust documents have version {rival.version}", rival.sha256, self.trust.sha256
        )

    def with_epoch(self, raw: bytes, now: WallMs) -> "View":
        """Return the view with a newer epoch, if the bytes are one."""
        try:
            epoch = open_epoch(raw, self.trust, now)
        except ProtocolError:
            return self
        if self.epoch is None or epoch.seq > self.epoch.seq:
            return replace(self, epoch=epoch, epoch_raw=raw)
        if epoch.seq < self.epoch.seq:
            return self
        return self._compared(f"epochs have number {epoch.seq}", epoch.sha256, self.epoch.sha256)

    def with_beat(self, raw: bytes, now: WallMs) -> "View":
        """Return the view with a newer beat of an authority, if the bytes are one."""
        if any(raw == seen.raw for seen in self.beats.values()):
            return self
        beat = peer_reads.open_beat(raw, self.trust, now)
        if beat is None or beat.body.domain != self.trust.domain:
            return self
        before = self.beats.get(beat.issuer)
        if before is not None and beat.seq <= before.beat.seq:
            return self
        return replace(self, beats={**self.beats, beat.issuer: SeenBeat(beat, raw, now)})

    def with_orders(self, raws: Iterable[bytes], now: WallMs) -> "View":
        """Return the view with those of the envelopes that are valid halts and clears."""
        valid = []
        for raw in set(raws).difference(order.raw for order in self.orders.with_drills):
            try:
                if not self.orders.is_replaced(halt.parse_unverified(raw)):
                    valid.append(halt.open_order(raw, self.trust, now))
            except ProtocolError:
                continue
        orders = self.orders.union(valid)
        if orders is self.orders:
            return self
        return replace(self, orders=orders.without_void(self.trust))

    def _compared(self, what: str, one: str, other: str) -> "View":
        text = f"Two valid {what}: {' and '.join(sorted((one[:16], other[:16])))}."
        if one == other or text in self.conflicts:
            return self
        return replace(self, conflicts=(*self.conflicts, text))
