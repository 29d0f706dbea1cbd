"""Verify what a peer holds, and find what has to be written to repair it.

Rules:

* Orders are verified, identical bytes only once. An invalid one counts as missing, so the peer gets
  the valid order again.
* The key `head` is repaired only if it is missing or names an older epoch. An epoch that can't be
  verified yet may be the next one, and overwriting its name could hide it.
* A command may publish an epoch between the read of `head` and its repair. So the repair asks for
  the value that it replaces, and writes it back if that may be the name of a newer epoch.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass

from sidecar.core import canonical
from sidecar.core.envelope import KeyId, PublicKey
from sidecar.core.instant import WallMs
from sidecar.core.issuer.events import WriteCommand
from sidecar.core.issuer.state import IssuerState, open_own_beat
from sidecar.core.objects import halt
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.halt import Order
from sidecar.core.objects.trust import Trust
from sidecar.core.peers import redis_keys
from sidecar.core.peers.content_store import ContentStore
from sidecar.core.reason import ProtocolError

CACHE_MAX = 20_000  # cached orders: more than one reply can hold
FORGERIES_MAX = 16  # invalid orders checked in one reply; the next beat checks the others

_SHA256 = re.compile(rb"[0-9a-f]{64}")


@dataclass(frozen=True, slots=True)
class PeerView:
    """The verified content of one peer.

    Attributes:
        head: Value of the key `head`, which should be the digest of the newest epoch, or None.
        own: The latest beat of this authority there, or None.
        orders: The valid orders.
        unverified: Other values that have the form of an order, such as those of revoked keys.
    """

    head: bytes | None
    own: Beat | None
    orders: tuple[Order, ...]
    unverified: tuple[Order, ...] = ()

    @property
    def head_sha256(self) -> str | None:
        """The digest in `head`, or None if there is no valid one."""
        if self.head is None or not _SHA256.fullmatch(self.head):
            return None
        return self.head.decode()


class PeerViewReader:
    """Verifies replies of peers.

    Args:
        trust: The trust document in force.
        key_id: ID of the beat key of this authority.
        public: Its public key, 32 bytes.
    """

    def __init__(self, trust: Trust, key_id: KeyId, public: PublicKey) -> None:
        self._trust = trust
        self._key_id = key_id
        self._public = public
        # By the digest of the envelope: the order, if it has that form, and whether it is valid.
        self._orders: dict[str, tuple[Order | None, bool]] = {}

    @property
    def strings(self) -> tuple[str, ...]:
        """Redis keys of strings to read."""
        domain = self._trust.domain
        return redis_keys.head_key(domain), redis_keys.beat_key(domain, self._key_id)

    @property
    def hashes(self) -> tuple[str, ...]:
        """Redis keys of hashes to read."""
        return (redis_keys.halts_key(self._trust.domain),)

    def read(self, values: Mapping[str, tuple[bytes, ...]], now: WallMs) -> PeerView:
        """Verify the reply of a peer.

        Args:
            values: Redis key -> untrusted values.
            now: Wall clock.
        """
        heads, beats = (values.get(key, ()) for key in self.strings)
        found = list(self._read_orders(values.get(self.hashes[0], ()), now))
        return PeerView(
            head=heads[0] if heads else None,
            own=self._own(beats[0]) if beats else None,
            orders=tuple(order for order, is_valid in found if is_valid),
            unverified=tuple(order for order, is_valid in found if not is_valid),
        )

    def _own(self, raw: bytes) -> Beat | None:
        try:
            return open_own_beat(raw, self._key_id, self._public)
        except ProtocolError:
            return None  # the next beat replaces it

    def _read_orders(self, raws: Iterable[bytes], now: WallMs) -> Iterator[tuple[Order, bool]]:
        failed = 0
        for raw in raws:
            key = canonical.digest(raw)
            if key not in self._orders:
                if failed == FORGERIES_MAX:
                    continue  # a hostile peer must not delay the beat
                self._orders[key] = self._open(raw, now)
                if not self._orders[key][1]:
                    failed += 1
            order, is_valid = self._orders[key]
            if order is not None:
                yield order, is_valid
        while len(self._orders) > CACHE_MAX:
            del self._orders[next(iter(self._orders))]

    def _open(self, raw: bytes, now: WallMs) -> tuple[Order | None, bool]:
        with suppress(ProtocolError):
            return halt.open_order(raw, self._trust, now), True
        with suppress(ProtocolError):
            return halt.parse_unverified(raw), False
        return None, False


def repair_commands(
    domain: str, view: PeerView, state: IssuerState, store: ContentStore, older: Collection[str]
) -> tuple[WriteCommand, ...]:
    """Return the commands that write missing orders and the current epoch to a peer.

    Args:
        domain: Domain of the fleet.
        view: Content of the peer.
        state: State of the issuer.
        store: Contains the blobs of the epoch.
        older: Digests of epochs that are older than the current one.
    """
    digests = {order.sha256 for order in view.orders}
    commands: list[WriteCommand] = [
        ("HSET", redis_keys.halts_key(domain), redis_keys.order_field(order.sha256), order.raw)
        for order in state.halts.orders
        if order.sha256 not in digests
    ]
    if view.head is None or view.head_sha256 in older:
        commands += _epoch_lines(domain, state, store)
    return tuple(commands)


def restore_head_commands(
    domain: str, replaced: bytes, state: IssuerState, older: Collection[str]
) -> tuple[WriteCommand, ...]:
    """Return the command that undoes the repair of `head`, if it may have hidden a newer epoch.

    Args:
        domain: Domain of the fleet.
        replaced: The untrusted value that the repair replaced. The next beat evaluates it.
        state: State of the issuer.
        older: Digests of epochs that are older than the current one.
    """
    if state.epoch is None or not _SHA256.fullmatch(replaced):
        return ()
    if replaced.decode() in (state.epoch.sha256, *older):
        return ()
    return (("SET", redis_keys.head_key(domain), replaced),)


def _epoch_lines(domain: str, state: IssuerState, store: ContentStore) -> list[WriteCommand]:
    current, mark = state.epoch, state.mark
    if current is None or mark is None:
        return []
    blobs = store.blobs_of(current)
    if store.missing_blobs(current):
        return []  # with `head` but without its blobs, the peer would never be repaired
    return [
        *(("SET", redis_keys.blob_key(domain, sha256), raw) for sha256, raw in blobs.items()),
        ("SET", redis_keys.epoch_key(domain, current.sha256), mark.envelope.encode()),
        ("SET", redis_keys.head_key(domain), current.sha256, "GET"),
    ]
