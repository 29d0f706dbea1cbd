"""Measure a decision in process: evaluation, clocks, journal and metrics.

The policy is compiled, the lease is real, and the journal is on a disk; no other thread runs in the
process. The sequencer, which hashes records outside the hot path, is not included.
"""

import itertools
import tempfile
import timeit
from collections.abc import Callable
from pathlib import Path

import click

from benchmarks import figures, machine, request
from sidecar.audit.write.journal import Journal
from sidecar.audit.write.recorder import Recorder
from sidecar.authority.signing import object_signer
from sidecar.authority.signing.epoch_plan import EpochPlan
from sidecar.core import canonical, envelope
from sidecar.core.decision.gate import Denial, Exempt, Permit, decide
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.instant import BootNs, Now, WallMs
from sidecar.core.lease.lease import Lease
from sidecar.core.lease.quorum import PeerId
from sidecar.core.log import checkpoint
from sidecar.core.objects import beat, trust
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.request.head import RequestHead
from sidecar.core.rules import policy, routes
from sidecar.runtime.host import clock, signer
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.host.signer import FileSigner
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.metrics import Metrics
from sidecar.runtime.telemetry.observer import Observer

RULES = (1, 10, 32, 1_000, 10_000)
ASKING_RULES = (10, 32, 10_000)  # with an expression of five clauses
ONE_PATH_RULES = (10, 100, 3_000)  # with conditions, more do not fit into a policy
DIFFERENCES = ("header", "host", "condition")
SHOWN_RULES = 32  # the number of rules in targets 6 and 8
PORT = 9000
HOUR_MS = 3_600_000

Step = Callable[[], object]


def run(rounds: int, loops: int, folder: Path) -> dict[str, object]:
    """Time every case once per round, in turn.

    Args:
        rounds: Number of rounds.
        loops: Calls per case and round.
        folder: Folder for the result.

    Returns:
        The result; figures in nanoseconds per call.
    """
    before = machine.load()
    measured: list[figures.Round] = []
    with machine.pinned(machine.cores()[1]), tempfile.TemporaryDirectory() as scratch:
        snapshots = {count: snapshot(count) for count in RULES}
        others = _other_snapshots()
        for number in range(1, rounds + 1):
            click.echo(f"decide: round {number} of {rounds}", err=True)
            bench = _Path(Path(scratch) / str(number), snapshots[SHOWN_RULES])
            steps = {**_decisions(snapshots, others), **bench.steps()}
            measured.append({name: _time(step, loops) for name, step in steps.items()})
            bench.close()
    growth = figures.ratios(measured, "permit, 10000 rules", {"growth": "permit, 10 rules"})
    merged = [{**one, **two} for one, two in zip(measured, growth, strict=True)]
    return figures.save(
        "decide", folder, merged,
        versions=machine.versions(), load={"before": before, "after": machine.load()},
        options={"rounds": rounds, "loops": loops}, unit="ns per call; growth: ratio",
    )  # fmt: skip


def _other_snapshots() -> dict[str, Snapshot]:
    """Return the snapshots whose rules do not differ only by path, by the name of their case."""
    found = {f"permit by five clauses, {n} rules": snapshot(n, asks=True) for n in ASKING_RULES}
    for difference, count in itertools.product(DIFFERENCES, ONE_PATH_RULES):
        raw = request.one_path_policy_bytes(count, difference)
        found[f"permit by {difference}, {count} rules for one path"] = snapshot_with(raw)
    return found


def _time(step: Step, loops: int) -> float:
    return timeit.timeit(step, number=loops) / loops * 1e9


def _decisions(snapshots: dict[int, Snapshot], others: dict[str, Snapshot]) -> dict[str, Step]:
    """Return a call for each kind of decision, after checking its outcome once."""
    steps: dict[str, Step] = {}
    now = clock.now()
    chat = request.head()
    for count, snapshot in snapshots.items():
        steps[f"permit, {count} rule{'s' * (count > 1)}"] = _checked(Permit, snapshot, chat, now)
    for name, snapshot in others.items():
        steps[name] = _checked(Permit, snapshot, chat, now)
    shown = snapshots[SHOWN_RULES]
    wild = request.head(path=request.WILD_PATH)
    steps["permit by wildcard"] = _checked(Permit, shown, wild, now)
    steps["deny: no rule matches"] = _checked(Denial, shown, request.head(b"GET"), now)
    late = Now(BootNs(2**62), now.wall)
    steps["deny: lease expired"] = _checked(Denial, shown, chat, late)
    health = request.head(b"GET", request.EXEMPT)
    steps["exempt target"] = _checked(Exempt, shown, health, now)
    steps["read both clocks"] = clock.now
    return steps


def _checked(kind: type, snapshot: Snapshot, head: RequestHead, now: Now) -> Step:
    decision = decide(snapshot, head, now)
    assert type(decision) is kind, f"{decision} is no {kind.__name__}"
    return lambda: decide(snapshot, head, now)


class _Path:
    """The hot path without sockets: clocks, decision, record and metrics.

    Args:
        folder: Folder for the journal; it is created.
        snapshot: The snapshot that decisions read.
    """

    def __init__(self, folder: Path, snapshot: Snapshot) -> None:
        key = FileSigner(fresh_bytes(signer.SEED_BYTES))
        origin = checkpoint.origin("bench", f"chat-{key.key_id[:16]}")
        boot = fresh_bytes(8).hex()
        self._journal = Journal(folder, 64 * 1024 * 1024)
        self._journal.recover(key, origin, boot, origin, clock.now())
        self._recorder = Recorder(
            self._journal, boot, origin, lambda _: None, lambda _: None, bytes(32)
        )
        metrics = Metrics(clock.now)
        log = logs.setup("error", (folder / "log").open("w"), metrics.log_messages.add)
        self._observer = Observer(metrics, log, clock.now)
        self._snapshot = snapshot
        self._head = request.head()
        self._decision = decide(snapshot, self._head, clock.now())
        self._folder = folder

    def steps(self) -> dict[str, Step]:
        """Return the calls to time."""
        return {
            "write an audit record": self._record,
            "update the metrics": self._count,
            "decision with audit records and metrics": self._all,
        }

    def close(self) -> None:
        """Check that every record was written, then remove the folder."""
        self._journal.write_deferred()
        assert self._journal.failed is None, self._journal.failed
        lines = sum(path.read_bytes().count(b"\n") for path in self._folder.glob("*.jsonl"))
        assert lines == self._journal.seq, f"{lines} lines, {self._journal.seq} records"
        self._journal.close()

    def _record(self) -> None:
        decision = self._decision
        assert isinstance(decision, Permit)
        assert self._recorder.record_decision(decision, self._head, None, clock.now())
        self._journal.unsequenced.clear()  # a sidecar's sequencer would take them

    def _count(self) -> None:
        self._observer.on_request_end("permit", None, 200, 1_000_000, 10_000, 900_000)

    def _all(self) -> None:
        now = clock.now()
        decision = decide(self._snapshot, self._head, now)
        assert isinstance(decision, Permit)
        decision_id = self._recorder.record_decision(decision, self._head, None, now)
        assert decision_id
        after = clock.now()
        self._recorder.record_outcome(
            decision_id, "permit", None, after, dur_ns=after.boot - now.boot, sent=True, status=200
        )  # the next decision settles it, as under load
        self._observer.on_request_end(
            "permit", None, 200, after.boot - now.boot, after.boot - now.boot, 1
        )
        self._journal.unsequenced.clear()


def snapshot(count: int, *, asks: bool = False) -> Snapshot:
    """Return the snapshot of a running sidecar whose policy has `count` rules; see `request`."""
    return snapshot_with(request.policy_bytes(count, asks=asks))


def snapshot_with(raw: bytes) -> Snapshot:
    """Return the snapshot of a running sidecar with the policy that has these bytes."""
    now = clock.now()
    under, epoch_keys, beat_key = _trust(now.wall)
    table = request.routes_bytes(PORT)
    plan = EpochPlan(policy=raw, routes=table, life_ms=HOUR_MS)
    epoch, _ = object_signer.make_epoch(plan, under, None, epoch_keys, now.wall)
    vouched = _beat(under, epoch, beat_key, now.wall)
    lease = Lease(
        epoch.seq, epoch.sha256, vouched, (PeerId("p1"), PeerId("p2")),
        BootNs(now.boot + HOUR_MS * 1_000_000), WallMs(now.wall + HOUR_MS), "clock",
    )  # fmt: skip
    return Snapshot(
        lease=lease, epoch=epoch, trust_version=under.version, policy=policy.parse(raw),
        routes=routes.parse(table),
    )  # fmt: skip


def vouched() -> tuple[Trust, FileSigner, Epoch]:
    """Return a trust document, its beat key, and an epoch under it."""
    now = clock.now().wall
    under, epoch_keys, beat_key = _trust(now)
    plan = EpochPlan(
        policy=request.policy_bytes(1), routes=request.routes_bytes(PORT), life_ms=HOUR_MS
    )
    epoch, _ = object_signer.make_epoch(plan, under, None, epoch_keys, now)
    return under, beat_key, epoch


def _trust(wall_ms: WallMs) -> tuple[Trust, list[FileSigner], FileSigner]:
    counts = {
        Role.ROOT: 1, Role.EPOCH: 1, Role.BEAT: 1, Role.HALT: 1, Role.RESUME: 1,
    }  # fmt: skip
    keys = {
        role: [FileSigner(fresh_bytes(signer.SEED_BYTES)) for _ in range(count)]
        for role, count in counts.items()
    }
    plan = object_signer.TrustPlan(
        domain="bench",
        thresholds=dict.fromkeys(counts, 1),
        quorum=trust.Quorum(n=3, r=2, w=2),
        limits=trust.Limits(ttl_max_ms=HOUR_MS, skew_max_ms=500, drift_ppm=2000),
        expires_ms=HOUR_MS,
    )
    raw = object_signer.make_trust(plan, keys, wall_ms)
    return trust.parse(raw, wall_ms), keys[Role.EPOCH], keys[Role.BEAT][0]


def _beat(under: Trust, epoch: Epoch, key: FileSigner, wall_ms: WallMs) -> Beat:
    says = epoch.predicate
    body = beat.BeatBody(
        type=beat.TYPE,
        domain=under.domain,
        issuer=key.key_id,
        seq=1,
        prev_sha256=None,
        issued_at=wall_ms,
        ttl_ms=HOUR_MS,
        interval_ms=500,
        trust=trust.TrustRef(version=under.version, sha256=under.sha256),
        epoch=trust.Mark(seq=epoch.seq, sha256=epoch.sha256),
        halts=trust.Mark(seq=0, sha256=says.halts_sha256),
        state="run",
        fleet=beat.FleetSummary(root=says.gov_log.root, size=0, expected=0, diverged=0),
        gov_log=says.gov_log,
    )
    raw = signer.sign(beat.PAYLOAD_TYPE, canonical.dump(body), key)
    sealed = envelope.parse(raw, beat.MAX_BYTES)
    return beat.parse(under.open(sealed, Role.BEAT, beat.PAYLOAD_TYPE, wall_ms))
