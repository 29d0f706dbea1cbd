"""A second authority under the control of the checks. It signs what no command would sign.

It has a beat key of its own, and therefore a stream of beats of its own. The deployment's authority
is paused meanwhile, so that sidecars get only the beats that a check intends.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from sidecar.authority.signing import object_signer
from sidecar.core import canonical, envelope
from sidecar.core.log import merkle
from sidecar.core.objects import beat, epoch, report
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.report import Report
from sidecar.core.objects.trust import Mark, TrustRef, parse
from sidecar.core.peers import redis_keys
from sidecar.core.reason import ProtocolError
from sidecar.deployment.conformance.check import expect
from sidecar.deployment.local_fleet.peer import Peer
from sidecar.runtime.host import clock, signer
from sidecar.runtime.host.signer import sign

BEAT_S = 0.1
DAY_MS = 86_400_000
LEASE = epoch.Activation(mode="lease", supersedes=True)
NO_FLEET = beat.FleetSummary(root=merkle.EMPTY_ROOT.hex(), size=0, expected=0, diverged=0)

BeatForPeer = Callable[[int, bytes], bytes | None]  # number of the peer from 0, beat -> beat


class RogueAuthority:
    """An authority that holds the keys of the deployment, as a thief would.

    Args:
        keys: Folder of the key files; the trust document is in its parent.
        peers: Peers of the deployment.

    Attributes:
        epoch: The epoch that its beats name; None for the newest one.
        beat_changes: Fields to replace in its beats.
        is_active: Whether it publishes beats by itself.
        beat_for_peer: Returns what a peer gets instead of a beat; None for nothing.
        choose_report: Returns which of the reports of an instance, oldest first, a beat covers;
            None for none of them.
        diverged: Number of diverged instances in its beats.
        seq: Number of its latest beat.
        issued_at: Date of each of its beats, by number.
    """

    def __init__(self, keys: Path, peers: Sequence[Peer]) -> None:
        self.trust = parse((keys.parent / "trust.json").read_bytes().rstrip(), clock.now().wall)
        self._keys, self._peers = keys, peers
        self._beat_key = signer.load(keys / "beat-2.key")
        self.seq = 0
        self.issued_at: dict[int, int] = {}
        self._reports: dict[str, list[Report]] = {}
        self.reset()

    def reset(self) -> None:
        """Be honest again, under the newest trust document that the first peer has."""
        while raw := self._peers[0].get(
            redis_keys.trust_key(self.trust.domain, self.trust.version + 1)
        ):
            self.trust = self.trust.open_successor(raw, clock.now().wall)
        self.epoch: Epoch | None = None
        self.beat_changes: dict[str, Any] = {}
        self.is_active = True
        self.beat_for_peer: BeatForPeer = lambda _, raw: raw
        self.choose_report: Callable[[Sequence[Report]], Report | None] = lambda reports: reports[
            -1
        ]
        self.diverged = 0

    @property
    def beat_key(self) -> str:
        """Redis key of its beats."""
        return redis_keys.beat_key(self.trust.domain, self._beat_key.key_id)

    @property
    def proofs_key(self) -> str:
        """Redis key of its proofs."""
        return redis_keys.proofs_key(self.trust.domain, self._beat_key.key_id)

    def newest_epoch(self) -> Epoch:
        """Return the epoch that the first peer names as the newest."""
        sha256 = self._peers[0].get(redis_keys.head_key(self.trust.domain)) or b""
        raw = self._peers[0].get(redis_keys.epoch_key(self.trust.domain, sha256.decode())) or b""
        return object_signer.open_epoch(raw, self.trust, clock.now().wall)

    def sign_epoch(self, *, keys: int = 2, **changes: Any) -> tuple[str, bytes, Epoch]:  # noqa: ANN401
        """Sign the epoch after the newest one.

        Args:
            keys: Number of epoch keys that sign.
            **changes: Fields of its predicate to replace.

        Returns:
            Its digest, its envelope, and the epoch as it is when two keys sign.
        """
        before, now = self.newest_epoch(), clock.now().wall
        fields = {
            "seq": before.seq + 1,
            "prev_sha256": before.sha256,
            "issued_at": now,
            "trust": self._trust_ref,
            "not_before": now - 60_000,
            "not_after": now + DAY_MS,
            "reason": "conformance",
            "activation": LEASE,
            **changes,
        }
        body = epoch.encode_statement(msgspec.structs.replace(before.predicate, **fields))
        signers = [signer.load(self._keys / f"epoch-{number}.key") for number in (1, 2)]
        whole = sign(epoch.PAYLOAD_TYPE, body, *signers)
        opened = object_signer.open_epoch(whole, self.trust, now)
        return opened.sha256, sign(epoch.PAYLOAD_TYPE, body, *signers[:keys]), opened

    def publish_epoch(self, *, is_head: bool = True, keys: int = 2, **changes: Any) -> Epoch:  # noqa: ANN401
        """Sign the next epoch, write it to every peer, and name it in later beats.

        Args:
            is_head: Whether the peers name it as the newest epoch.
            keys: Number of epoch keys that sign.
            **changes: Fields of its predicate to replace.
        """
        sha256, raw, opened = self.sign_epoch(keys=keys, **changes)
        for peer in self._peers:
            peer.put(redis_keys.epoch_key(self.trust.domain, sha256), raw)
            if is_head:
                peer.put(redis_keys.head_key(self.trust.domain), sha256)
        self.epoch = opened
        return opened

    def put_blob(self, sha256: str, body: bytes) -> None:
        """Write bytes to every peer, as the policy or route table with that digest."""
        for peer in self._peers:
            peer.put(redis_keys.blob_key(self.trust.domain, sha256), body)

    def blob(self, sha256: str) -> bytes:
        """Return the policy or route table that the first peer has under a digest."""
        return self._peers[0].get(redis_keys.blob_key(self.trust.domain, sha256)) or b""

    def sign_beat(self, **changes: Any) -> bytes:  # noqa: ANN401
        """Sign the next beat: a copy of the authority's newest one with changed fields."""
        self.seq = changes.get("seq", self.seq + 1)
        current = self.epoch or self.newest_epoch()
        fields = {
            "issuer": self._beat_key.key_id,
            "seq": self.seq,
            "prev_sha256": None,
            "issued_at": clock.now().wall,
            "fleet": NO_FLEET,
            "trust": self._trust_ref,
            "epoch": Mark(seq=current.seq, sha256=current.sha256),
            **changes,
        }
        self.issued_at[self.seq] = fields["issued_at"]
        body = canonical.dump(msgspec.structs.replace(self._authority_beat(), **fields))
        return sign(beat.PAYLOAD_TYPE, body, self._beat_key)

    def send_beat(
        self, raw: bytes, *numbers: int, proofs: Mapping[str, bytes] | None = None
    ) -> None:
        """Write a beat to peers, as `beat_for_peer` alters it.

        Args:
            raw: Envelope of the beat.
            *numbers: Numbers of the peers, from 0; all peers if there are none.
            proofs: Proof of each instance. It is written in the same transaction as the beat:
                on a busy machine, a sidecar would rarely read a matching pair otherwise.
        """
        for number in numbers or range(len(self._peers)):
            altered = self.beat_for_peer(number, raw)
            if altered is None:
                self._peers[number].delete(self.beat_key)
            else:
                self._peers[number].put(self.beat_key, altered, self.proofs_key, proofs)

    def publish_beat(self) -> None:
        """Sign a beat that covers the reports on the peers, and write it to all peers."""
        covered = self._covered_reports()
        tree = merkle.levels([report.leaf_hash(item.sha256) for item in covered])
        root = tree[-1][0] if covered else merkle.EMPTY_ROOT
        size = len(covered)
        fleet = beat.FleetSummary(root=root.hex(), size=size, expected=size, diverged=self.diverged)
        raw = self.sign_beat(**{"fleet": fleet, **self.beat_changes})
        sha256 = canonical.digest(envelope.parse(raw, beat.MAX_BYTES).unverified_payload)
        proofs = {}
        for index, item in enumerate(covered):
            path = tuple(node.hex() for node in merkle.audit_path(tree, index))
            proof = report.Proof(beat=sha256, report=item.sha256, index=index, path=path)
            proofs[item.body.instance] = canonical.dump(proof)
        self.send_beat(raw, proofs=proofs)

    def reporting_keys(self) -> tuple[str, ...]:
        """Return the key IDs of the instances that the next beat covers."""
        return tuple(sorted(item.key_id for item in self._covered_reports()))

    def report_counts(self) -> list[int]:
        """Return the number of reports that it has seen of each instance."""
        return [len(reports) for reports in self._reports.values()]

    @contextlib.asynccontextmanager
    async def publishing(self) -> AsyncIterator["RogueAuthority"]:
        """Publish ten beats a second during the block, honest ones at first; then remove them."""
        self.reset()
        self._reports.clear()
        async with asyncio.TaskGroup() as tasks:
            task = tasks.create_task(self._publish_beats())
            try:
                yield self
            finally:
                task.cancel()
                for peer in self._peers:
                    peer.delete(self.beat_key, self.proofs_key)
                self.reset()

    @property
    def _trust_ref(self) -> TrustRef:
        return TrustRef(version=self.trust.version, sha256=self.trust.sha256)

    async def _publish_beats(self) -> None:
        while True:
            if self.is_active:
                self.publish_beat()
            await asyncio.sleep(BEAT_S)

    def _authority_beat(self) -> beat.BeatBody:
        """Return the newest beat of the deployment's authority on the first peer."""
        key_id = signer.load(self._keys / "beat-1.key").key_id
        raw = self._peers[0].get(redis_keys.beat_key(self.trust.domain, key_id))
        expect(raw, "the first peer has no beat of the authority")
        assert raw is not None
        body = envelope.parse(raw, beat.MAX_BYTES).unverified_payload
        return canonical.load(body, beat.BeatBody, beat.MAX_BYTES)

    def _covered_reports(self) -> list[Report]:
        """Return the report of each instance that the next beat covers, sorted by instance."""
        for name, raw in self._peers[0].hash(redis_keys.reports_key(self.trust.domain)).items():
            reports = self._reports.setdefault(name, [])
            with contextlib.suppress(ProtocolError):
                newest = report.open_report(raw, self.trust.domain)
                if not reports or reports[-1].sha256 != newest.sha256:
                    reports.append(newest)
        chosen = [
            self.choose_report(reports) for _, reports in sorted(self._reports.items()) if reports
        ]
        return [item for item in chosen if item is not None]
