"""Checks and extends the hash chain and the Merkle tree of a log, record by record.

Recovery, verification and the sequencer share this class, so there is only one definition of a
valid next record.
"""

import hashlib

from sidecar.audit.format.log_start import BEGINNING, SegmentBoundary
from sidecar.core.log import merkle, record
from sidecar.core.log.record import DecisionRecord, Record
from sidecar.core.reason import ProtocolError, Reason

BROKEN_LINK = "prev is not the digest of the previous record"


class HashChain:
    """The state of both structures after the records read so far.

    Args:
        boundary: Where reading starts.

    Attributes:
        tree: Merkle tree over all records so far.
        prev: SHA-256 of the last record, hex. The next record must contain it.
        leaf: Leaf hash of the last record that was added.
    """

    __slots__ = ("leaf", "prev", "tree")

    def __init__(self, boundary: SegmentBoundary = BEGINNING) -> None:
        self.tree = merkle.Tree(boundary.size, boundary.subtrees)
        self.prev = boundary.prev
        self.leaf = b""

    def boundary(self, segment: int) -> SegmentBoundary:
        """Return the current position as the start of a segment."""
        return SegmentBoundary(segment, self.tree.size, self.prev, self.tree.subtrees)

    def append_checked(self, line: bytes) -> Record:
        """Add the next record after verifying it in full.

        Args:
            line: Untrusted line without its newline.

        Raises:
            ProtocolError: NONCANONICAL, OVERSIZE or TYPE_CONFUSION for an invalid record;
                AUDIT_CHAIN_BREAK if it does not follow the previous one. The record was not added.
        """
        parsed = record.parse(line)
        if parsed.seq != self.tree.size:
            detail = f"seq is {parsed.seq}, expected {self.tree.size}"
            raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, detail)
        if parsed.prev != self.prev:
            raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, BROKEN_LINK)
        if isinstance(parsed, DecisionRecord) and parsed.decision_id != record.decision_id(
            parsed.boot, parsed.seq
        ):
            raise ProtocolError(
                Reason.AUDIT_CHAIN_BREAK,
                "the decision ID does not match the position of the record",
            )
        self.append_unchecked(line)
        return parsed

    def append_unchecked(self, line: bytes) -> None:
        """Add the next record without parsing it.

        The caller later compares the root of the tree with a signed one.
        """
        self.leaf = merkle.leaf_hash(line)
        self.tree.append(self.leaf)
        self.prev = hashlib.sha256(line).hexdigest()
