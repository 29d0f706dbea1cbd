"""Replayed pods: each has a key of its own, and sends the recorded commands under its own names."""

import os
from collections import deque
from collections.abc import Callable, Collection, Iterable, Sequence
from operator import attrgetter

import msgspec

from benchmarks.fleet.deployment import DOMAIN
from benchmarks.fleet.recording import Command, kind_written
from sidecar.core import canonical
from sidecar.core.objects import fleet_leaves, report
from sidecar.core.objects.report import ReportBody
from sidecar.core.peers import name_proof, pod_keys, redis_keys
from sidecar.core.peers.pod_keys import Kind, PodKeys
from sidecar.runtime.host import clock, signer
from sidecar.runtime.host.signer import FileSigner

RECENT_REPORTS, RECENT_NONCES = 8, 32
_LEAVES = redis_keys.leaves_key(DOMAIN, "").encode()


class Pod:
    """One replayed instance.

    Args:
        number: Its position among the pods. It reads the group of leaves at this position.
        service: Name of its service.
        peers: IDs of the peers.
    """

    def __init__(self, number: int, service: str, peers: Sequence[str]) -> None:
        self._key = FileSigner(os.urandom(signer.SEED_BYTES))
        self._boot_id = os.urandom(16).hex()
        self._seq = 0
        self._digests: deque[str] = deque(maxlen=RECENT_REPORTS)
        self._nonces: deque[tuple[bytes, int]] = deque(maxlen=RECENT_NONCES)
        self.name = report.instance_name(service, self._key.key_id)
        self.instance = self.name.encode()
        self.group = b"%d" % fleet_leaves.group_number(number)
        self.secret_names = [
            pod_keys.secret_name(self._sign, DOMAIN, one).encode() for one in peers
        ]
        self._name_proofs = {
            name_proof.counter_name(peer, PodKeys(DOMAIN, service, name.decode())): 1
            for peer, name in zip(peers, self.secret_names, strict=True)
        }
        self.report = self.entry = b""

    def sign_report(self, like: ReportBody) -> None:
        """Sign the next report, with the content of a real sidecar's."""
        self._seq += 1
        audit = like.audit and msgspec.structs.replace(
            like.audit, origin=like.audit.origin.replace(like.instance, self.name)
        )
        counters = {
            name: value
            for name, value in like.counters.items()
            if not name.startswith(name_proof.PREFIX)
        }
        body = msgspec.structs.replace(
            like, instance=self.name, public=self._key.public.hex(), boot_id=self._boot_id,
            seq=self._seq, prev_sha256=self._digests[-1] if self._digests else None,
            nonce=os.urandom(32).hex(), sent_at=clock.now().wall, audit=audit,
            counters=counters | self._name_proofs,
        )  # fmt: skip
        payload = msgspec.json.encode(body, order="sorted")  # canonical, as `read_body` explains
        self._digests.append(canonical.digest(payload))
        self.report = self._sign(report.PAYLOAD_TYPE, payload)

    def draw_nonce(self, now_ms: int) -> None:
        """Make the next nonce entry."""
        nonce = os.urandom(fleet_leaves.NONCE_BYTES)
        self._nonces.append((nonce, now_ms))
        self.entry = fleet_leaves.encode_entry(self._digests[-1], nonce)

    def find_leaf(self, leaves: Collection[bytes]) -> int | None:
        """Return when the nonce of its own leaf among these was drawn, or None without one."""
        # Copies, because another thread may be running the next round.
        for nonce, drawn_ms in reversed(tuple(self._nonces)):
            for digest in tuple(self._digests):
                if fleet_leaves.leaf_hash(digest, nonce) in leaves:
                    return drawn_ms
        return None

    def _sign(self, payload_type: str, payload: bytes) -> bytes:
        return signer.sign(payload_type, payload, self._key)


class Template:
    """Recorded commands in which a pod's own names, report and nonce entry replace the real ones.

    Args:
        commands: What the real sidecar sent.
        peer: Position of the peer to which it sent them.
        instance: Name of the real sidecar.
    """

    def __init__(self, commands: Iterable[Command], peer: int, instance: str) -> None:
        self._peer, self._instance = peer, instance.encode()
        self._parts: list[Callable[[Pod], bytes]] = []
        form = []
        for command in commands:
            form.append(b"*%d\r\n" % len(command))
            form += (self._word(command, at) for at in range(len(command)))
        self._form = b"".join(form)

    def of(self, pod: Pod) -> bytes:
        """Return the bytes that a pod sends."""
        return self._form % tuple([part(pod) for part in self._parts])

    def _word(self, command: Command, at: int) -> bytes:
        word, is_last = command[at], at == len(command) - 1
        if key := pod_keys.parse_key(DOMAIN, word):
            self._parts.append(lambda pod: pod.secret_names[self._peer])
            return b"$%d\r\n%b\r\n" % (len(word), word.replace(key.pod.name.encode(), b"%b"))
        if word == self._instance:
            return self._attribute("instance")
        if is_last and (kind := kind_written(command)) in (Kind.REPORT, Kind.NONCE):
            return self._attribute("report" if kind is Kind.REPORT else "entry")
        if is_last and command[0] == b"HGET" and command[1].startswith(_LEAVES):
            return self._attribute("group")
        return b"$%d\r\n%b\r\n" % (len(word), word.replace(b"%", b"%%"))

    def _attribute(self, name: str) -> bytes:
        value = attrgetter(name)
        self._parts += (lambda pod: len(value(pod)), value)
        return b"$%d\r\n%b\r\n"
