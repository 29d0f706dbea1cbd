"""One audit log, with what the console remembers about it to make proofs quickly."""

from collections.abc import Iterator
from pathlib import Path

from sidecar.audit.format import checkpoints, log_start
from sidecar.audit.read import lookup, prover
from sidecar.audit.read.prover import ProvedRecord
from sidecar.console.proofs.envelope_index import EnvelopeIndex
from sidecar.console.proofs.subtree_roots import TILE_RECORDS, SubtreeRoots
from sidecar.core.log import checkpoint, note, record
from sidecar.core.log.note import NoteKey
from sidecar.core.log.record import DecisionRecord, Record, StateChangeRecord

STEP_TILES = 8  # reading them takes about 50 ms


class CachedLog:
    """A log that may grow and be pruned. All methods block, and can raise the errors of `prover`.

    Attributes:
        folder: Folder of the log.
        key: The key that is stored in this folder.
        cached_size: The records before this index have been read.
    """

    def __init__(self, folder: Path, key: NoteKey) -> None:
        self.folder = folder
        self.key = key
        self.forget()

    def forget(self) -> None:
        """Drop all that was read, because the files may have been replaced."""
        self.cached_size = 0
        self._roots = SubtreeRoots(self.folder)
        self._envelopes = EnvelopeIndex(self.folder)

    def signed_size(self) -> int:
        """Return the number of records that the unverified checkpoint covers."""
        raw = checkpoints.read_raw(self.folder)
        return 0 if raw is None else checkpoint.parse(note.unverified_text(raw)).size

    def read_step(self) -> bool:
        """Read some of the complete tiles that are new, and return whether more are left."""
        start, size = log_start.read(self.folder), self.signed_size()
        self.cached_size = max(self.cached_size, start.pruned - start.pruned % TILE_RECORDS)
        for _ in range(min(STEP_TILES, (size - self.cached_size) // TILE_RECORDS)):
            tile = (self.cached_size, self.cached_size + TILE_RECORDS)
            self._roots.root(start, tile)
            self._envelopes.add(*tile)
            self.cached_size += TILE_RECORDS
        return size - self.cached_size >= TILE_RECORDS

    def record_from(self, index: int) -> Record | None:
        """Return the record with this index, or the oldest one if that was pruned."""
        line = next(lookup.lines_between(self.folder, index, checkpoint.SIZE_LIMIT), None)
        return None if line is None else record.parse(line)

    def prove(self, index: int) -> ProvedRecord:
        """Return the inclusion proof of a record."""
        return prover.prove_from_roots(self.folder, index, self.key, self._roots.root)

    def envelope_records(self, decision: DecisionRecord) -> Iterator[StateChangeRecord]:
        """Return the records that can contain an envelope of a decision."""
        # The newest records are in no complete tile, and some may not be signed yet.
        self._envelopes.add(self.cached_size, self.signed_size() + STEP_TILES * TILE_RECORDS)
        return self._envelopes.find(decision)
