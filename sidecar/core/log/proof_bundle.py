"""A proof bundle: one record and everything that is needed to verify it, in one file.

The file contains the bytes of the record and the `.tlog-proof` that connects them to a signed
checkpoint. For a decision, it also contains the signed envelopes that the decision was based on. It
does not contain the key of the log or the first trust document: the verifier must get these from a
source that it trusts.
"""

from base64 import b64encode
from collections.abc import Mapping
from dataclasses import dataclass

import msgspec
from msgspec import UNSET, UnsetType

from sidecar.core import canonical
from sidecar.core.canonical import Strict
from sidecar.core.log import checkpoint, merkle, note, record, tlog_proof
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.note import NoteKey
from sidecar.core.log.provenance import NO_PROVENANCE, Provenance
from sidecar.core.log.record import DecisionRecord, Record
from sidecar.core.log.tlog_proof import TlogProof
from sidecar.core.reason import ProtocolError, Reason

TYPE = "urn:epochgate:proof:v1"
MAX_BYTES = 2 * (record.MAX_BYTES + tlog_proof.MAX_BYTES) + 1024 * 1024


class ProofBundleBody(Strict, frozen=True):
    """The fields of the file.

    `record` is one line of the log, `proof` the text of its `.tlog-proof`.
    """

    type: str = msgspec.field(name="_type")
    record: str
    proof: str
    grounds: Provenance | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class ProofBundle:
    """The parsed content of a file. It must not be trusted before `check`.

    Attributes:
        raw: The bytes of the record.
        record: The parsed record.
        proof: The inclusion proof.
        checkpoint: The checkpoint of the proof, not verified.
        provenance: The envelopes that a decision was based on; `audit/read/provenance_check.py`
            verifies them.
    """

    raw: bytes
    record: Record
    proof: TlogProof
    checkpoint: Checkpoint
    provenance: Provenance = NO_PROVENANCE

    @property
    def receipt(self) -> str:
        """The index and leaf hash of the record, as a receipt contains them."""
        return f"{self.proof.index} {b64encode(merkle.leaf_hash(self.raw)).decode()}"


def make(raw: bytes, proof: TlogProof, provenance: Provenance = NO_PROVENANCE) -> bytes:
    """Return the bytes of a proof bundle."""
    body = ProofBundleBody(
        type=TYPE,
        record=raw.decode(),
        proof=proof.encode().decode(),
        grounds=UNSET if provenance == NO_PROVENANCE else provenance,
    )
    return canonical.dump(body) + b"\n"


def parse(raw: bytes) -> ProofBundle:
    """Parse a proof bundle without verifying it.

    Raises:
        ProtocolError: the bytes are no proof bundle.
    """
    body = canonical.load(raw.removesuffix(b"\n"), ProofBundleBody, MAX_BYTES)
    if body.type != TYPE:
        raise ProtocolError(Reason.TYPE_CONFUSION, f"_type is {body.type[:64]!r}, not {TYPE!r}")
    line = body.record.encode()
    proof = tlog_proof.parse(body.proof.encode())
    unverified = checkpoint.parse(note.unverified_text(proof.checkpoint))
    rested_on = body.grounds if isinstance(body.grounds, Provenance) else NO_PROVENANCE
    return ProofBundle(line, record.parse(line), proof, unverified, rested_on)


def check(bundle: ProofBundle, keys: Mapping[str, NoteKey]) -> list[str]:
    """Verify everything that can be verified with the log's key alone.

    Args:
        bundle: An untrusted bundle.
        keys: Known keys by the name of their log.

    Returns:
        One line for each fact that was verified.

    Raises:
        ProtocolError: KEY_UNKNOWN if the key of the log is not known; otherwise the reason why the
            proof is invalid.
    """
    # Only the key of this log is accepted, not those of other known logs.
    key = keys.get(bundle.checkpoint.origin)
    if key is None:
        raise ProtocolError(Reason.KEY_UNKNOWN, f"no key for the log {bundle.checkpoint.origin}")
    signed = checkpoint.parse(note.open_note(bundle.proof.checkpoint, {key.name: key}))
    proof, parsed = bundle.proof, bundle.record
    if parsed.seq != proof.index:
        detail = f"the record has number {parsed.seq}, but the proof is for number {proof.index}"
        raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, detail)
    if isinstance(parsed, DecisionRecord) and parsed.decision_id != record.decision_id(
        parsed.boot, parsed.seq
    ):
        raise ProtocolError(
            Reason.AUDIT_CHAIN_BREAK, "the decision ID does not match boot ID and index"
        )
    # Otherwise one pod could sign a record in the name of another, with that service's policy.
    if parsed.inst not in (signed.origin, signed.origin.rpartition("/")[2]):
        detail = f"the record names the instance {parsed.inst[:128]!r}, but is in another log"
        raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, detail)
    leaf = merkle.leaf_hash(bundle.raw)
    if not merkle.verify_inclusion(proof.index, signed.size, leaf, proof.hashes, signed.root):
        detail = "the proof does not match the record and the signed root"
        raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, detail)
    return [
        "the record is canonical, and its number and decision ID match its position",
        f"the checkpoint of {signed.origin} over {signed.size} records is signed by its key",
        f"the record is number {proof.index} of these (RFC 6962 inclusion proof)",
        *_check_policy(bundle),
    ]


def _check_policy(bundle: ProofBundle) -> list[str]:
    text = bundle.provenance.policy
    if text is UNSET:
        return []
    if canonical.digest(text.encode()) != getattr(bundle.record, "policy_sha", None):
        detail = "the policy in this file is not the one in the record"
        raise ProtocolError(Reason.AUDIT_INCONSISTENT, detail)
    return ["this file contains the policy that the record names"]
