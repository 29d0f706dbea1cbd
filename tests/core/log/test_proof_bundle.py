"""Proof bundles: valid ones are verified, and none of their parts can be exchanged."""

from base64 import b64encode

import pytest

from sidecar.core import canonical
from sidecar.core.log import checkpoint, merkle, note, proof, proof_bundle, record, tlog_proof
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.note import NoteKey
from sidecar.core.log.provenance import NO_PROVENANCE, Provenance
from sidecar.core.log.tlog_proof import TlogProof
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.host.signer import FileSigner
from tests.support import builders

BOOT = "0123456789abcdef"
ORIGIN = checkpoint.origin("test", "pod-1")
SIGNER = FileSigner(bytes(range(32)))
KEY = NoteKey(ORIGIN, SIGNER.public)
KEYS = {ORIGIN: KEY}
SIZE = 5


def line(seq: int, **changes: object) -> bytes:
    said = {
        "beat": None, "boot": BOOT, "decision": "deny", "decision_id": f"{BOOT}-{seq}",
        "epoch": None, "inst": "pod-1", "lease_ms_left": None, "method": "POST", "parent_id": None,
        "path": "/v1/chat", "policy_sha": None, "prev": record.FIRST_PREV, "reason": "EG905",
        "req_h": None, "route": None, "rule": None, "seq": seq, "subject_h": None,
        "trace_id": None, "trust_v": 1, "ts": builders.NOW + seq, "type": "decision",
        "upstream": None, "v": 1,
    }  # fmt: skip
    return canonical.encode({**said, **changes})  # type: ignore[dict-item]


LINES = [line(seq) for seq in range(SIZE)]


def sealed(lines: list[bytes], origin: str = ORIGIN, signer: FileSigner = SIGNER) -> bytes:
    tree = merkle.Tree()
    for one in lines:
        tree.append(merkle.leaf_hash(one))
    text = Checkpoint(origin, tree.size, tree.root()).text()
    key = NoteKey(origin, signer.public)
    return note.assemble(text, key, signer.sign(text.encode())).encode()


def made(index: int, lines: list[bytes] = LINES, **options: object) -> bytes:
    """Return the proof bundle of one of these lines."""
    roots = proof.RunRoots(proof.inclusion_runs(index, len(lines)))
    for one in lines:
        roots.take(merkle.leaf_hash(one))
    hashes = tuple(roots.hashes())
    return proof_bundle.make(lines[index], TlogProof(index, hashes, sealed(lines, **options)))  # type: ignore[arg-type]


def refused(raw: bytes, keys: dict[str, NoteKey] = KEYS) -> Reason:
    with pytest.raises(ProtocolError) as caught:
        proof_bundle.check(proof_bundle.parse(raw), keys)
    return caught.value.reason


@pytest.mark.parametrize("index", range(SIZE))
def test_verified_facts_are_returned(index: int) -> None:
    held = proof_bundle.parse(made(index))
    assert (held.raw, held.record.seq, held.checkpoint.size) == (LINES[index], index, SIZE)
    said = proof_bundle.check(held, KEYS)
    assert any(f"number {index} of these" in one for one in said)


def test_the_provenance_of_a_decision_is_in_the_bundle() -> None:
    held = proof_bundle.parse(made(1))
    assert held.provenance == NO_PROVENANCE
    rested = Provenance(beat="b", epoch="e", trust=("t",))
    assert proof_bundle.parse(proof_bundle.make(held.raw, held.proof, rested)).provenance == rested


def test_a_receipt_contains_index_and_leaf_hash() -> None:
    leaf = b64encode(merkle.leaf_hash(LINES[1])).decode()
    assert proof_bundle.parse(made(1)).receipt == f"1 {leaf}"


def test_a_record_with_the_proof_of_another_is_refused() -> None:
    held = proof_bundle.parse(made(2))
    assert refused(proof_bundle.make(LINES[3], held.proof)) is Reason.AUDIT_CHAIN_BREAK


def test_a_changed_record_is_refused() -> None:
    changed = line(2, reason="EG901")
    assert (
        refused(proof_bundle.make(changed, proof_bundle.parse(made(2)).proof))
        is Reason.AUDIT_CHAIN_BREAK
    )


def test_a_record_with_a_wrong_number_is_refused_even_if_signed() -> None:
    lines = [*LINES[:2], LINES[3], *LINES[3:]]
    assert refused(made(2, lines)) is Reason.AUDIT_CHAIN_BREAK


def test_a_decision_with_a_wrong_id_is_refused_even_if_signed() -> None:
    lines = [*LINES[:2], line(2, decision_id=f"{BOOT}-3"), *LINES[3:]]
    assert refused(made(2, lines)) is Reason.AUDIT_CHAIN_BREAK


@pytest.mark.parametrize("inst", ["pod-2", "epochgate/test/pod-2", "epochgate/prod/pod-1", ""])
def test_a_record_in_the_name_of_another_instance_is_refused_even_if_signed(inst: str) -> None:
    assert refused(made(0, [line(0, inst=inst)])) is Reason.AUDIT_CHAIN_BREAK
    assert proof_bundle.check(proof_bundle.parse(made(0, [line(0, inst=ORIGIN)])), KEYS)


def test_without_the_key_of_the_log_nothing_is_verified() -> None:
    assert refused(made(0), {}) is Reason.KEY_UNKNOWN


def test_the_key_of_another_log_is_not_accepted() -> None:
    """The key of one pod must not be able to sign records of another."""
    other = FileSigner(bytes(32))
    keys = {**KEYS, "epochgate/test/pod-2": NoteKey("epochgate/test/pod-2", other.public)}
    assert refused(made(0, signer=other), keys) is Reason.KEY_UNKNOWN
    forged = made(0).replace(ORIGIN.encode(), b"epochgate/test/pod-2")
    assert refused(forged, keys) in {Reason.KEY_UNKNOWN, Reason.SIG_INVALID}


def test_other_files_are_refused_as_proof_bundles() -> None:
    body = {"_type": "urn:epochgate:beat:v1", "record": "", "proof": ""}
    for raw in (
        b"",
        b"{}",
        canonical.encode(body),
        made(0) + b"\n",
        bytes(proof_bundle.MAX_BYTES + 2),
    ):
        with pytest.raises(ProtocolError):
            proof_bundle.parse(raw)


def test_the_largest_record_and_the_longest_proof_fit_into_a_file() -> None:
    long = TlogProof(2**62, (bytes(32),) * tlog_proof.HASHES_MAX, sealed(LINES))
    assert len(proof_bundle.make(line(0, path="/" + "x" * 59_000), long)) < proof_bundle.MAX_BYTES
