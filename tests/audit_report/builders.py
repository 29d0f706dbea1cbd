"""Write governance folders and signed audit logs for tests, in process and without fsync.

    authority = Authority(tmp_path / "state")        # starts at NOW with trust version 1
    epoch = authority.issue_epoch(at=10)             # keywords as for `builders.make_epoch`
    pod = Pod(tmp_path / "logs", 1)
    pod.permit(epoch, at=20), pod.deny(epoch, at=30), pod.add("transition", {...}, at=40)
    pod.write()                                      # the journal, with a checkpoint
    authority.write(pods=[pod], until=60_000)        # log, envelopes, blobs and list of instances
    governance = authority.load()                    # or use authority.options in a command

`at`, `since` and `until` are milliseconds after `builders.NOW`.
"""

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from sidecar.audit.format import checkpoints, segments
from sidecar.audit.format.hash_chain import HashChain
from sidecar.audit_report import governance as loader
from sidecar.authority.evidence import folder as layout
from sidecar.authority.instances import day_list
from sidecar.authority.instances.day_list import DayList, ListedInstance, ListedLog, Span
from sidecar.core import canonical, envelope
from sidecar.core.issuer import governance
from sidecar.core.log import checkpoint, record
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.note import NoteKey
from sidecar.core.objects import halt, report
from sidecar.core.objects import trust as trust_document
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import Order
from sidecar.core.objects.trust import Role, Trust
from sidecar.runtime.host import signer
from sidecar.runtime.host.signer import FileSigner
from tests.support import builders
from tests.support.builders import DOMAIN, NOW


class Log:
    """A journal with chosen records. `lines` has them, and `write` stores them."""

    def __init__(self, folder: Path, origin: str, key: FileSigner) -> None:
        self.folder, self.origin, self.signer = folder, origin, key
        self.key = NoteKey(origin, key.public)
        self.boot = canonical.digest(origin.encode())[:16]
        self.lines: list[bytes] = []
        self.times: list[int] = []
        self._chain = HashChain()

    def append(self, at: int, /, **fields: Any) -> None:
        """Add a record with these fields and those that all records have."""
        line = canonical.encode({
            "boot": self.boot, "inst": self.origin, "prev": self._chain.prev,
            "seq": len(self.lines), "ts": NOW + at, "v": 1, **fields,
        })  # fmt: skip
        self._chain.append_checked(line)
        self.lines.append(line)
        self.times.append(NOW + at)

    def add(self, kind: str, detail: Mapping[str, Any] | None = None, *, at: int) -> None:
        """Add a record about a change of state, such as `transition` or `stop`."""
        self.append(at, type=kind, detail=detail or {})

    @property
    def checkpoint(self) -> Checkpoint:
        """The size and root of all records so far."""
        return Checkpoint(self.origin, len(self.lines), self._chain.tree.root())

    @property
    def signed_note(self) -> bytes:
        """The same as a signed checkpoint."""
        return checkpoints.sign_checkpoint(self.checkpoint, self.signer).encode()

    def write(self, folder: Path | None = None) -> Path:
        """Store all records with a checkpoint and the key; return the folder."""
        folder = folder or self.folder
        folder.mkdir(parents=True, exist_ok=True)
        (folder / segments.name(0)).write_bytes(b"".join(line + b"\n" for line in self.lines))
        (folder / checkpoints.CHECKPOINT).write_bytes(self.signed_note)
        (folder / checkpoints.VKEY).write_text(f"{self.key}\n")
        return folder


class Pod(Log):
    """The log of sidecar `number` in `parent/pod-NUMBER`; it begins with a `start` record.

    With `part`, such as `follower` or `worker-0`, it is the log of this process, in a subfolder.
    """

    def __init__(
        self, parent: Path, number: int = 1, *, part: str = "", service: str = "model",
        at: int = 0, start: Mapping[str, Any] | None = None,
    ) -> None:  # fmt: skip
        key = builders.instance_key(number)
        self.service, self.instance = service, report.instance_name(service, key.key_id)
        origin = checkpoint.origin(DOMAIN, f"{self.instance}-{part}" if part else self.instance)
        super().__init__(parent / f"pod-{number}" / part, origin, key)
        self.add("start", {"version": "0.3.0", **(start or {})}, at=at)

    def decide(self, epoch: Epoch | None, /, *, at: int, **changes: Any) -> str:
        """Add a decision, by default a permit without an outcome; return its ID."""
        decision_id = record.decision_id(self.boot, len(self.lines))
        fields = {
            "type": "decision", "decision": "permit", "decision_id": decision_id, "reason": None,
            "epoch": epoch and {"seq": epoch.seq, "sha": epoch.sha256},
            "policy_sha": epoch and epoch.predicate.policy.sha256,
            "beat": None, "lease_ms_left": 3000, "trust_v": 1, "method": "POST",
            "path": "/v1/chat", "route": "api", "rule": "chat", "upstream": "model",
            **dict.fromkeys(("parent_id", "req_h", "subject_h", "trace_id")),
        }  # fmt: skip
        self.append(at, **(fields | changes))
        return decision_id

    def end(self, decision_id: str, /, *, at: int, **changes: Any) -> None:
        """Add the outcome of a permit."""
        fields = {
            "type": "outcome", "decision_id": decision_id, "outcome": "permit", "reason": None,
            "dur_us": 1000, "resp_h": None, "sent": True, "status": 200,
        }  # fmt: skip
        self.append(at, **(fields | changes))

    def permit(self, epoch: Epoch, /, *, at: int, **changes: Any) -> str:
        """Add a permit and its outcome. With `reason="EG204"`, it was only observed."""
        decision_id = self.decide(epoch, at=at, **changes)
        self.end(decision_id, at=at)
        return decision_id

    def deny(self, epoch: Epoch | None, /, *, at: int, reason: str = "EG204", **more: Any) -> str:
        """Add a denial."""
        return self.decide(epoch, at=at, decision="deny", reason=reason, **more)

    def adopt(self, epoch: Epoch, *, at: int) -> None:
        """Add the record that a sidecar writes for a new epoch."""
        assert epoch.sealed is not None
        raw = envelope.encode(epoch.sealed).decode()
        self.add("epoch", {"seq": epoch.seq, "sha256": epoch.sha256, "envelope": raw}, at=at)

    def obey(self, order: Order, *, at: int) -> None:
        """Add the record that a sidecar writes for a halt or a clear."""
        body = order.body
        detail = {
            "action": body.action, "id": body.halt_id, "clears": body.clears,
            "scope": {"kind": body.scope.kind, "value": body.scope.value}, "sha256": order.sha256,
            "issued_at": body.issued_at, "reason": body.reason, "requested_by": body.requested_by,
        }  # fmt: skip
        self.add("halt", detail, at=at)


def listed(*logs: Pod) -> ListedInstance:
    """Return the entry of the instance with these logs, as they are now."""
    times = [ms for log in logs for ms in log.times]
    return ListedInstance(
        instance=logs[0].instance, service=logs[0].service, public=logs[0].signer.public.hex(),
        version="0.3.0", first_report_ms=min(times), last_report_ms=max(times),
        logs=tuple(
            ListedLog(origin=log.origin, size=len(log.lines), root=log.checkpoint.root.hex(),
                      seen_ms=max(log.times))
            for log in logs
        ),
    )  # fmt: skip


class Authority:
    """A governance folder. The first trust document is beside it, in `trust_file`.

    Args:
        folder: The folder.
        trust: The first trust document, if not `builders.make_trust()`.
        key: The number of the log key.
    """

    def __init__(self, folder: Path, trust: Trust | None = None, key: int = 1) -> None:
        self.folder, self.trust = folder, trust or builders.make_trust()
        self.epoch: Epoch | None = None
        self.signer = builders.signer(Role.LOG, key)
        origin = governance.origin(DOMAIN, self.signer.key_id)
        self.log = Log(folder / layout.LOG, origin, self.signer)
        self.trust_file = folder.with_name(f"{folder.name}-trust.json")
        self.options = ["--governance", str(folder), "--trust", str(self.trust_file)]
        self._orders = 0
        self._digests: dict[str, str] = {}
        for name in (layout.SIGNED, layout.BLOBS, day_list.FOLDER):
            (folder / name).mkdir(parents=True, exist_ok=True)
        self.trust_file.write_bytes(self.trust.raw)
        self.log.add("start", {"version": "0.3.0"}, at=0)
        self.record("trust", self.trust.version, self.trust.raw, at=0)

    def record(self, kind: str, number: int, raw: bytes, /, *, at: int, **detail: Any) -> None:
        """Store any envelope, and name it in the governance log."""
        sealed = envelope.parse(raw, trust_document.MAX_BYTES)
        sha256, by = canonical.digest(sealed.unverified_payload), sorted(dict(sealed.signatures))
        layout.envelope_path(self.folder, sha256).write_bytes(raw)
        self.log.add(kind, {"number": number, "sha256": sha256, "by": by, **detail}, at=at)

    def add_blob(self, raw: bytes) -> str:
        """Store a policy or another blob; return its digest."""
        (self.folder / layout.BLOBS / canonical.digest(raw)).write_bytes(raw)
        return canonical.digest(raw)

    def next_trust(self, *, at: int, **changes: Any) -> Trust:
        """Record the next trust document; `changes` are those of `builders.trust_body`."""
        link = {"version": self.trust.version + 1, "prev_sha256": self.trust.sha256}
        raw = builders.trust_bytes(issued_at=NOW + at, **link, **changes)
        self.trust = self.trust.open_successor(raw, builders.now(at).wall)
        self.record("trust", self.trust.version, raw, at=at)
        return self.trust

    def issue_epoch(
        self, *, at: int, policy_blob: bytes = builders.POLICY,
        routes_blob: bytes = builders.ROUTES, **changes: Any,
    ) -> Epoch:  # fmt: skip
        """Record the next epoch with its policy and routes."""
        raw = builders.epoch_bytes(
            self.trust, self.epoch, policy_blob=policy_blob, routes_blob=routes_blob,
            issued_at=NOW + at, **changes,
        )  # fmt: skip
        self.epoch = builders.open_epoch(raw, self.trust)
        self.add_blob(policy_blob)
        self.add_blob(routes_blob)
        self.record("epoch", self.epoch.seq, raw, at=at, reason=self.epoch.predicate.reason)
        return self.epoch

    def halt(self, *, at: int, **changes: Any) -> Order:
        """Record a halt; `changes` are those of `builders.order_bytes`."""
        self._orders += 1
        raw = builders.order_bytes(self.trust, number=self._orders, issued_at=NOW + at, **changes)
        order = halt.parse_unverified(raw)
        body = order.body
        self.record(
            body.action, body.seq, raw, at=at, id=body.halt_id, clears=body.clears,
            scope={"kind": body.scope.kind, "value": body.scope.value}, code=body.reason_code,
            reason=body.reason, requested_by=body.requested_by,
        )  # fmt: skip
        return order

    def clear(self, order: Order, *, at: int, **changes: Any) -> Order:
        """Record the clear that ends a halt."""
        return self.halt(at=at, clears=order.body.halt_id, scope=order.body.scope, **changes)

    def write_list(
        self, instances: Iterable[ListedInstance], covered: Sequence[tuple[int, int]],
        surplus: day_list.Surplus | None = None,
    ) -> Path:  # fmt: skip
        """Sign the list of the day on which `covered` begins, after those of earlier days."""
        day = day_list.day_of(NOW + covered[0][0])
        before = max((one for one in self._digests if one < day), default=None)
        body = DayList(
            type=day_list.TYPE, domain=DOMAIN, day=day, instances=tuple(instances), surplus=surplus,
            previous=before and day_list.Previous(day=before, sha256=self._digests[before]),
            covered=tuple(Span(since_ms=NOW + a, until_ms=NOW + b) for a, b in covered),
        )  # fmt: skip
        payload = canonical.dump(body)
        self._digests[day] = canonical.digest(payload)
        file = day_list.path_of(self.folder / day_list.FOLDER, day)
        file.write_bytes(signer.sign(day_list.PAYLOAD_TYPE, payload, self.signer))
        return file

    def write(self, pods: Sequence[Pod] = (), *, since: int = 0, until: int = 3_600_000) -> Path:
        """Store the governance log, and a list that names these logs and covers this time."""
        self.log.write()
        names = dict.fromkeys(pod.instance for pod in pods)
        entries = [listed(*(pod for pod in pods if pod.instance == name)) for name in names]
        self.write_list(entries, [(since, until)])
        return self.folder

    def load(self) -> loader.Governance:
        """Store the governance log as it is now, and verify the folder."""
        self.log.write()
        return loader.load([self.folder], self.trust_file)
