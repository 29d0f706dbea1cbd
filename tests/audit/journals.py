"""Journals on a real disk for tests: one instance key, one clock, records of real decisions."""

import hashlib
from pathlib import Path

from sidecar.audit.format import checkpoints, log_start
from sidecar.audit.format.log_start import LogStart, SegmentBoundary
from sidecar.audit.write import prune
from sidecar.audit.write.journal import Journal
from sidecar.audit.write.recorder import Recorder
from sidecar.core.decision.gate import Denial, Gate, Permit, decide
from sidecar.core.decision.snapshot import CLOSED, Snapshot
from sidecar.core.lease.lease import Lease, LeaseTerms, grant
from sidecar.core.lease.quorum import Agreement, PeerId
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.merkle import Tree, leaf_hash
from sidecar.core.log.note import NoteKey
from sidecar.core.reason import Reason
from sidecar.core.request.head import RequestHead
from sidecar.core.rules import policy, routes
from sidecar.runtime.host.signer import FileSigner
from tests.support import builders

BOOT = "0123456789abcdef"
DIGEST_KEY = bytes(range(32))
INSTANCE = "pod-1"
ORIGIN = "epochgate/test/pod-1"
SIGNER = FileSigner(hashlib.sha256(b"instance").digest())
KEY = NoteKey(ORIGIN, SIGNER.public)
SEGMENT_BYTES = 64 * 1024 * 1024
HEAD = RequestHead(b"POST", b"/v1/chat?key=secret", b"/v1/chat", ((b"cookie", b"secret"),))
DENIAL = Denial(Reason.STARTING, CLOSED)


def open_journal(folder: Path, segment_bytes: int = SEGMENT_BYTES) -> Journal:
    """Open a folder and recover it."""
    journal = Journal(folder, segment_bytes)
    try:
        journal.recover(SIGNER, ORIGIN, BOOT, INSTANCE, builders.now())
    except BaseException:
        journal.close()
        raise
    return journal


def make_recorder(journal: Journal, gate: Gate) -> Recorder:
    """A recorder of the test's instance."""
    return Recorder(journal, BOOT, INSTANCE, gate.place_hold, lambda settle: settle(), DIGEST_KEY)


def make_journal(
    folder: Path, records: int, signed: int, segment_bytes: int = SEGMENT_BYTES
) -> list[bytes]:
    """A closed journal of denials whose checkpoint covers the first `signed`; returns its lines."""
    journal = open_journal(folder, segment_bytes)
    recorder = make_recorder(journal, Gate())
    for number in range(records):
        assert recorder.record_decision(DENIAL, HEAD, None, builders.now(number)) is not None
        flush = journal.start_flush()
        journal.finish_flush(flush, flush.run())
    lines = list(journal.unsequenced)
    journal.close()
    write_checkpoint(folder, lines[:signed])
    return lines


def write_checkpoint(folder: Path, lines: list[bytes]) -> None:
    """Sign a checkpoint over these records."""
    tree = Tree()
    for line in lines:
        tree.append(leaf_hash(line))
    checkpoints.write(
        folder, checkpoints.sign_checkpoint(Checkpoint(ORIGIN, tree.size, tree.root()), SIGNER)
    )


def announce(folder: Path, lines: list[bytes], segment: int) -> LogStart:
    """Write a `prune` record for the segments before a given one, and append it to `lines`."""
    journal = open_journal(folder)
    assert journal.recovery is not None
    boundaries = journal.recovery.boundaries
    boundary = next(boundary for boundary in boundaries if boundary.segment == segment)
    index = journal.seq
    detail = log_start.describe_prune(boundary, boundaries[0].segment, builders.NOW)
    assert make_recorder(journal, Gate()).record_state_change("prune", detail, builders.now(index))
    lines += journal.unsequenced
    journal.close()
    return LogStart(boundary, index)


def make_pruned(
    folder: Path, records: int = 20, segment: int = 2, segment_bytes: int = 1500
) -> tuple[list[bytes], LogStart]:
    """Make a signed journal without its oldest segments; return all lines it ever had."""
    lines = make_journal(folder, records, records, segment_bytes)
    start = announce(folder, lines, segment)
    write_checkpoint(folder, lines)
    prune.prune_to(folder, start)
    return lines, start


def make_cut(lines: list[bytes], segment: int, size: int) -> SegmentBoundary:
    """Return the segment boundary after a number of records."""
    tree = Tree()
    for line in lines[:size]:
        tree.append(leaf_hash(line))
    prev = hashlib.sha256(lines[size - 1]).hexdigest()
    return SegmentBoundary(segment, size, prev, tree.subtrees)


def make_snapshot() -> Snapshot:
    """Return a snapshot with verified documents and a lease that is valid at `builders.now()`."""
    trust = builders.make_trust()
    epoch = builders.make_epoch(trust)
    beat = builders.make_beat(trust, epoch)
    agreement = Agreement(epoch.seq, epoch.sha256, (PeerId("a"), PeerId("b")), (beat,))
    lease = grant(
        agreement, beat, builders.now(), LeaseTerms(ttl_ms=4000, skew_ms=500, drift_ppm=0)
    )
    assert isinstance(lease, Lease)
    return Snapshot(
        lease=lease,
        epoch=epoch,
        trust_version=trust.version,
        policy=policy.parse(builders.POLICY),
        routes=routes.parse(builders.ROUTES),
    )


def make_permit(snapshot: Snapshot) -> Permit:
    """Return the decision of the gate for `HEAD` under a snapshot."""
    decision = decide(snapshot, HEAD, builders.now())
    assert isinstance(decision, Permit)
    return decision


def on_disk(journal: Journal) -> list[bytes]:
    return (journal.folder / "00000000.jsonl").read_bytes().splitlines()


def write_outcome(recorder: Recorder, seq: int) -> None:
    """Write the outcome of the permit with this record index."""
    recorder.record_outcome(
        f"{BOOT}-{seq}", "permit", None, builders.now(100), dur_ns=1, sent=True, status=200
    )
