"""Remembers where one log has recorded trust documents, epochs and beats.

A log can contain two beats for each second, so only their range of numbers is kept for each tile.
"""

from collections.abc import Iterator
from pathlib import Path

from sidecar.audit.read import lookup, provenance
from sidecar.console.proofs.subtree_roots import TILE_RECORDS
from sidecar.core.log.record import DecisionRecord, StateChangeRecord


class EnvelopeIndex:
    """Finds the records with the envelopes of a decision. All methods block."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._trust: dict[str, int] = {}  # digest -> index of the newest record
        self._epochs: dict[str, int] = {}
        self._beats: dict[tuple[str, int], range] = {}  # issuer and tile -> numbers of beats

    def add(self, first: int, end: int) -> None:
        """Read the records from index `first` to before `end`. They may have been read before."""
        for change in self._read(first, end):
            sha256, seq = str(change.detail.get("sha256")), change.detail.get("seq")
            if change.type == "trust":
                self._trust[sha256] = change.seq
            elif change.type == "epoch":
                self._epochs[sha256] = change.seq
            elif change.type == "beat" and isinstance(seq, int):
                key = (str(change.detail.get("issuer")), change.seq // TILE_RECORDS)
                known = self._beats.get(key, range(seq, seq + 1))
                self._beats[key] = range(min(known.start, seq), max(known.stop, seq + 1))

    def find(self, decision: DecisionRecord) -> Iterator[StateChangeRecord]:
        """Yield the records that can contain an envelope of a decision."""
        indexes = list(self._trust.values())
        if decision.epoch is not None and decision.epoch.sha in self._epochs:
            indexes.append(self._epochs[decision.epoch.sha])
        for index in indexes:
            yield from self._read(index, index + 1)
        if (beat := decision.beat) is not None:
            for (issuer, tile), numbers in self._beats.items():
                if issuer == beat.issuer and beat.seq in numbers:
                    yield from self._read(tile * TILE_RECORDS, (tile + 1) * TILE_RECORDS)

    def _read(self, first: int, end: int) -> Iterator[StateChangeRecord]:
        return provenance.state_changes(lookup.lines_between(self._folder, first, end))
