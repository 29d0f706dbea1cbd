"""Compare copies of a governance log, and choose the one that is continued.

A copy may be in the state folder, on a peer, in a backup or on a web server. Only its signed
checkpoint makes it trustworthy.

Rules:

* A copy can be continued only if it contains the checkpoint that the newest beat names, or belongs
  to a later generation. Any other copy would begin a second history.
* Of these copies, the longest one that extends the local copy is continued.
* Two checkpoints with one origin conflict unless one log begins with the other.
"""

from collections.abc import Iterable, Sequence

import msgspec

from sidecar.core import envelope
from sidecar.core.canonical import Json
from sidecar.core.envelope import KeyId, PublicKey
from sidecar.core.issuer import governance
from sidecar.core.issuer.events import Entry
from sidecar.core.log import checkpoint, merkle, note
from sidecar.core.log.note import NoteKey
from sidecar.core.log.tiles import WIDTH
from sidecar.core.objects.trust import LogHead
from sidecar.core.reason import ProtocolError, Reason


def open_checkpoint(raw: bytes, domain: str, keys: Iterable[PublicKey]) -> LogHead:
    """Verify a checkpoint of a governance log, of any generation.

    Raises:
        ProtocolError: KEY_UNKNOWN if it belongs to none of the keys; otherwise it is invalid.
    """
    name = checkpoint.parse(note.unverified_text(raw)).origin
    generation = governance.generation(name)
    for public in keys:
        if name == governance.origin(domain, envelope.key_id(public), generation) and generation:
            signed = checkpoint.parse(note.open_note(raw, {name: NoteKey(name, public)}))
            return LogHead(origin=name, size=signed.size, root=signed.root.hex())
    raise ProtocolError(Reason.KEY_UNKNOWN, f"no key is known for the log {name}")


class LogCopy:
    """All records of a governance log under one checkpoint.

    Args:
        signed_note: The checkpoint as it was signed.
        head: The result of `open_checkpoint` for it.
        unverified_records: The records from the first one on. Surplus ones are left out.
        known: Another copy. If both begin with the same records, these are not hashed again.

    Raises:
        ProtocolError: AUDIT_CHAIN_BREAK if the records do not match the checkpoint.
    """

    def __init__(
        self,
        signed_note: bytes,
        head: LogHead,
        unverified_records: Sequence[bytes],
        known: "LogCopy | None" = None,
    ) -> None:
        self.signed_note, self.head = signed_note, head
        self.records = tuple(unverified_records[: head.size])
        self.leaves: tuple[bytes, ...] = ()
        self._subtrees: list[tuple[bytes, ...]] = [()]  # of the tree before each bundle of records
        if known is not None:
            bundles = min(len(known.records), len(self.records)) // WIDTH
            if known.records[: bundles * WIDTH] == self.records[: bundles * WIDTH]:
                self.leaves = known.leaves[: bundles * WIDTH]
                self._subtrees = known._subtrees[: bundles + 1]  # noqa: SLF001
        self.leaves += tuple(map(merkle.leaf_hash, self.records[len(self.leaves) :]))
        while (size := len(self._subtrees) * WIDTH) <= len(self.leaves):
            self._subtrees.append(self._tree(size).subtrees)
        self._roots: dict[int, str] = {}
        if len(self.records) < head.size:
            detail = f"{len(self.records)} records, but the checkpoint covers {head.size}"
            raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, detail)
        if not self.contains(head):
            raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, "the records do not match the checkpoint")

    @property
    def generation(self) -> int:
        """The generation of the log, from 1."""
        return governance.generation(self.head.origin)

    def contains(self, head: LogHead) -> bool:
        """Return whether the log begins with the records of another checkpoint."""
        if head.origin != self.head.origin or head.size > len(self.records):
            return False
        if head.size not in self._roots:
            self._roots[head.size] = self._tree(head.size).root().hex()
        return self._roots[head.size] == head.root

    def _tree(self, size: int) -> merkle.Tree:
        bundles = min(size // WIDTH, len(self._subtrees) - 1)
        tree = merkle.Tree(bundles * WIDTH, self._subtrees[bundles])
        for leaf in self.leaves[tree.size : size]:
            tree.append(leaf)
        return tree

    def covers(self, head: LogHead) -> bool:
        """Return whether the log contains a checkpoint of its key, or is of a later generation."""
        return self.generation > governance.generation(head.origin) or self.contains(head)

    def entry_names(self) -> set[str]:
        """Return `governance.entry_name` of each entry."""
        return entry_names(self.records)


class _Record(msgspec.Struct):
    """The fields of a record that identify an entry."""

    type: str = ""
    detail: dict[str, object] = {}


def entry_names(records: Iterable[bytes]) -> set[str]:
    """Return `governance.entry_name` of each entry among the records of a verified log.

    Their form is not checked again, because the first beat after a takeover waits for this.

    Raises:
        ProtocolError: a record is no JSON object.
    """
    try:
        return {
            governance.entry_name(parsed.type, parsed.detail)
            for parsed in map(msgspec.json.Decoder(_Record).decode, records)
            if parsed.type in governance.KINDS
        }
    except msgspec.DecodeError as error:
        raise ProtocolError(Reason.NONCANONICAL, f"a record cannot be read: {error}") from None


def choose(
    local: LogCopy | None, others: Iterable[LogCopy], required: Sequence[LogHead]
) -> LogCopy | None:
    """Return the copy to continue, or None if no copy covers all required checkpoints."""

    def rank(copy: LogCopy) -> tuple[int, bool, int, bool, str]:
        extends = local is not None and copy.contains(local.head)
        return copy.generation, extends, copy.head.size, copy is local, copy.head.root

    copies = (*others, *(() if local is None else (local,)))
    return max((copy for copy in copies if all(map(copy.covers, required))), key=rank, default=None)


def position(head: LogHead) -> tuple[int, int]:
    """Return what orders the checkpoints of one key: generation and size."""
    return governance.generation(head.origin), head.size


def beyond(copies: Iterable[LogCopy], heads: Iterable[LogHead]) -> list[LogHead]:
    """Return the checkpoints that cover more records than any of the copies."""
    end = max((position(copy.head) for copy in copies), default=(0, 0))
    return [head for head in heads if position(head) > end]


def about_log(head: LogHead, key: KeyId, reason: str) -> dict[str, Json]:
    """Return the fields of a record that says that a log was fetched again, or is lost."""
    return {
        "what": "log",
        "origin": head.origin,
        "number": head.size,
        "sha256": head.root,
        "by": [key],
        "reason": reason,
    }


def conflict_entry(head: LogHead, signed_note: bytes, public: PublicKey) -> Entry:
    """Return the entry for a checkpoint of a history that is not continued."""
    # Whoever stored the note may have added signatures of other keys.
    signed = note.keep_signature(signed_note, NoteKey(head.origin, public))
    return Entry(
        "conflict",
        {"what": "log", "number": head.size, "sha256": [head.root], "by": [], "checkpoint": signed},
    )
