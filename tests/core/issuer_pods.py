"""Pods that write with the account of their service to the peers of an issuer in memory."""

from sidecar.core import canonical
from sidecar.core.objects import fleet_leaves, report
from sidecar.core.objects.beat import Beat
from sidecar.core.peers import name_proof, redis_keys
from sidecar.core.peers.pod_keys import PodKeys
from sidecar.runtime.host.signer import sign
from tests.core.issuer_world import DOMAIN, PEERS, World
from tests.support import builders


class Pod:
    """A pod that writes reports and nonce entries on request, and checks beats as sidecars do."""

    def __init__(self, world: World, number: int, service: str = "chat") -> None:
        self.world, self.number, self.service = world, number, service
        self.key = builders.instance_key(number)
        self.name = report.instance_name(service, self.key.key_id)
        self.seq = 0

    def keys(self, peer: str) -> PodKeys:
        return PodKeys(DOMAIN, self.service, canonical.digest(f"{self.name}{peer}".encode())[:32])

    def write(self, peers=PEERS, **changes) -> "Pod":
        self.seq += 1
        fields = {"service": self.service, "instance": self.name, "seq": self.seq, **changes}
        proofs = {name_proof.counter_name(peer, self.keys(peer)): 1 for peer in PEERS}
        fields.setdefault("counters", {"pod-key-peers": len(PEERS), **proofs})
        body = builders.report_body(self.number, nonce=b"%d-%d" % (self.number, self.seq), **fields)
        payload = canonical.dump(body)
        self.raw, self.sha256 = (
            sign(report.PAYLOAD_TYPE, payload, self.key),
            canonical.digest(payload),
        )
        for peer in peers:
            self.world.peers[peer].strings[self.keys(peer).report] = self.raw
        return self.write_nonce(bytes.fromhex(body.nonce)[:16], peers)

    def write_nonce(self, nonce: bytes, peers=PEERS) -> "Pod":
        self.nonce = nonce
        for peer in peers:
            entry = fleet_leaves.encode_entry(self.sha256, nonce)
            self.world.peers[peer].strings[self.keys(peer).nonce] = entry
        return self

    def index(self, peer=PEERS[0]) -> int | None:
        key = redis_keys.index_key(DOMAIN, self.world.key.key_id)
        return fleet_leaves.parse_index(
            self.world.peers[peer].hashes.get(key, {}).get(self.name, b"")
        )

    def is_covered(self, made: Beat, peer=PEERS[0]) -> bool:
        """Return whether a peer proves that the beat covers the latest report and nonce."""
        if (index := self.index(peer)) is None:
            return False
        number, said = fleet_leaves.group_number(index), made.body.fleet
        groups = self.world.peers[peer].hashes[redis_keys.leaves_key(DOMAIN, made.issuer)]
        leaves = fleet_leaves.open_group(groups[str(number)], number, said.size, said.root)
        return fleet_leaves.leaf_hash(self.sha256, self.nonce) in leaves


def start_pods(world: World, numbers, service: str = "chat") -> list[Pod]:
    return [Pod(world, number, service).write() for number in numbers]
