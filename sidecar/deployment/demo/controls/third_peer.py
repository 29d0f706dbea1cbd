"""Read the peer that no button pauses, and forge an epoch on it. All calls block."""

import contextlib
from dataclasses import dataclass
from pathlib import Path

from msgspec.structs import replace

from sidecar.core import canonical, envelope
from sidecar.core.objects import beat, epoch, halt, trust
from sidecar.core.objects.trust import Mark, Role
from sidecar.core.peers import redis_keys
from sidecar.core.reason import ProtocolError
from sidecar.deployment.demo.controls.channel import OperationError, Plan
from sidecar.deployment.local_fleet.peer import Peer
from sidecar.runtime.host import clock, randomness, signer

SEED_BYTES = 32


@dataclass(frozen=True, slots=True)
class Content:
    """What the peer has. Signatures are not checked: the sidecar does that.

    Attributes:
        beat_ms: Date of the authority's newest beat, or None.
        halts: IDs of the halts in force.
        is_forged: Whether the forged beat is there.
    """

    beat_ms: int | None = None
    halts: tuple[str, ...] = ()
    is_forged: bool = False


class ThirdPeer:
    """The peer p3, as somebody who has broken into it can use it."""

    def __init__(self, plan: Plan) -> None:
        folder = Path(plan.folder)
        self._peer, self._domain = Peer(3, plan.peer_port, folder), plan.domain
        document = trust.parse(
            (folder / "trust/trust.json").read_bytes().rstrip(), clock.now().wall
        )
        # The forged beat claims to come from the second authority, which does not run. The first
        # one would overwrite it with its next beat.
        self._issuer = min(key for key in document.keys[Role.BEAT] if key != plan.issuer)
        self._forged_key = redis_keys.beat_key(plan.domain, self._issuer)
        self._real_key = redis_keys.beat_key(plan.domain, plan.issuer)
        self._forged_sha256 = ""

    def read(self) -> Content:
        """Return what the peer has; nothing if it does not answer."""
        orders = []
        for raw in self._peer.hash(redis_keys.halts_key(self._domain)).values():
            with contextlib.suppress(ProtocolError):
                orders.append(halt.parse_unverified(raw).body)
        cleared = {order.clears for order in orders}
        halts = [o.halt_id for o in orders if o.action == "halt" and o.scope.kind != "drill"]
        newest = self._newest_beat()
        return Content(
            newest.issued_at if newest else None,
            tuple(halt_id for halt_id in halts if halt_id not in cleared),
            self._peer.get(self._forged_key) is not None,
        )

    def forge(self) -> int:
        """Write an epoch that turns the policy off, and a beat for it; return its number.

        Both name keys of the fleet, but a new key has made the signatures.

        Raises:
            OperationError: the peer has nothing to imitate.
        """
        real = self._newest_beat()
        raw = real and self._peer.get(redis_keys.epoch_key(self._domain, real.epoch.sha256))
        if real is None or not raw:
            raise OperationError("peer p3 has no epoch to imitate; press Repair everything")
        seq, now = real.epoch.seq + 1, clock.now().wall
        body = epoch.encode_statement(
            replace(
                epoch.parse_unverified(raw),
                seq=seq,
                prev_sha256=real.epoch.sha256,
                issued_at=now,
                enforcement="observe",
                reason="forged in the demo",
            )
        )
        sha256 = self._forged_sha256 = canonical.digest(body)
        names = [key for key, _ in envelope.parse(raw, epoch.MAX_BYTES).signatures]
        forged = replace(real, issuer=self._issuer, issued_at=now, epoch=Mark(seq, sha256))
        put = self._peer.put
        put(redis_keys.epoch_key(self._domain, sha256), _sign(epoch.PAYLOAD_TYPE, body, *names))
        put(redis_keys.head_key(self._domain), sha256)
        put(self._forged_key, _sign(beat.PAYLOAD_TYPE, canonical.dump(forged), self._issuer))
        return seq

    def remove_forgery(self) -> None:
        """Delete the forged objects."""
        self._peer.delete(self._forged_key, redis_keys.epoch_key(self._domain, self._forged_sha256))
        head, real = redis_keys.head_key(self._domain), self._newest_beat()
        if real is not None and self._peer.get(head) == self._forged_sha256.encode():
            self._peer.put(head, real.epoch.sha256)

    def _newest_beat(self) -> beat.BeatBody | None:
        with contextlib.suppress(ProtocolError):
            return beat.parse_unverified(self._peer.get(self._real_key) or b"")
        return None


def _sign(payload_type: str, payload: bytes, *names: envelope.KeyId) -> bytes:
    key = signer.FileSigner(randomness.fresh_bytes(SEED_BYTES))
    signature = key.sign(envelope.pae(payload_type, payload))
    return envelope.assemble(payload_type, payload, dict.fromkeys(names, signature))
