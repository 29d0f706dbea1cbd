"""The epochs that a report knows: those of the authorities, and those that only sidecars recorded.

An epoch from the log of a sidecar counts as signed only if its signatures hold under a trust
document of the authorities. Otherwise it is listed, but no decision is replayed under it.
"""

from dataclasses import dataclass
from functools import lru_cache

from sidecar.audit_report.governance import Governance
from sidecar.authority.signing import peer_objects
from sidecar.core import canonical, envelope
from sidecar.core.instant import WallMs
from sidecar.core.log.record import StateChangeRecord
from sidecar.core.objects import signers
from sidecar.core.objects.epoch import Epoch, Predicate
from sidecar.core.objects.signers import SignedBy
from sidecar.core.objects.trust import Role

RECORDED_MAX = 2_000  # epochs that only sidecars name; a damaged log could name any number
INDEX_MAX_BYTES = 16 * 1024 * 1024  # of the service lists in the records of sidecars
BLOBS_MAX = 32  # files that stay in memory


@dataclass(slots=True)
class KnownEpoch:
    """What the inputs say about one epoch. Times are in milliseconds since 1970.

    Attributes:
        predicate: Its content, if an envelope with its digest was found.
        signed_by: Who signed it; None unless enough signatures hold.
        recorded_ms: When an authority recorded it, or None.
        seen_ms: When a sidecar first recorded it or decided under it, or None.
        first_decision_ms: The first decision under it in the period, or None.
        last_decision_ms: The last one, or None.
    """

    seq: int
    sha256: str
    predicate: Predicate | None = None
    signed_by: SignedBy | None = None
    recorded_ms: int | None = None
    seen_ms: int | None = None
    first_decision_ms: int | None = None
    last_decision_ms: int | None = None

    @property
    def from_ms(self) -> int:
        """When the epoch came into force, as far as the inputs show it."""
        issued_ms = None if self.predicate is None else self.predicate.issued_at
        times = (self.recorded_ms, self.seen_ms, self.first_decision_ms, issued_ms)
        return next((one for one in times if one is not None), 0)


class KnownEpochs:
    """Finds epochs and their files by digest.

    Attributes:
        by_digest: The epochs.
        is_cut: Whether sidecars named more epochs than are kept.
    """

    def __init__(self, governance: Governance) -> None:
        self._governance = governance
        self._read_blob = lru_cache(BLOBS_MAX)(governance.blob)
        self._indexes: dict[str, bytes] = {}
        self._index_bytes = 0
        self.by_digest = {
            one.sha256: KnownEpoch(
                one.number,
                one.sha256,
                None if one.body is None else one.body.predicate,
                one.signed_by,
                one.recorded_ms,
            )
            for one in governance.history.epochs
        }
        self._count_max = len(self.by_digest) + RECORDED_MAX
        self.is_cut = False

    def blob(self, sha256: str) -> bytes | None:
        """Return the file with this digest, or None."""
        return self._read_blob(sha256) or self._indexes.get(sha256)

    def signed(self, sha256: str) -> Predicate | None:
        """Return the epoch with this digest if its signatures hold, and None otherwise."""
        known = self.by_digest.get(sha256)
        return None if known is None or known.signed_by is None else known.predicate

    def mention(self, seq: int, sha256: str) -> KnownEpoch:
        """Return the epoch that a record of a sidecar names, and remember it if it is new."""
        known = self.by_digest.get(sha256) or KnownEpoch(seq, sha256)
        if len(self.by_digest) < self._count_max:
            self.by_digest[sha256] = known
        self.is_cut |= sha256 not in self.by_digest
        return known

    def add(self, record: StateChangeRecord) -> bool:
        """Take the `epoch` record of a sidecar; return whether a replay can now do more."""
        seq, sha256, text = (record.detail.get(name) for name in ("seq", "sha256", "envelope"))
        if not isinstance(seq, int) or not isinstance(sha256, str):
            return False
        known, has_learned = self.mention(seq, sha256), False
        known.seen_ms = record.ts if known.seen_ms is None else min(known.seen_ms, record.ts)
        raw = text.encode() if isinstance(text, str) else b""
        if known.signed_by is None and (epoch := peer_objects.open_linked(raw, sha256)):
            known.seq, known.predicate = epoch.seq, epoch.predicate
            known.signed_by = self._check_signatures(epoch)
            has_learned = known.signed_by is not None
        listed = record.detail.get("services")
        for one in listed if isinstance(listed, list) else ():
            has_learned |= isinstance(one, str) and self._add_index(one.encode())
        return has_learned

    def _add_index(self, raw: bytes) -> bool:
        sha256 = canonical.digest(raw)
        if self._index_bytes + len(raw) > INDEX_MAX_BYTES or self.blob(sha256) is not None:
            return False
        self._indexes[sha256] = raw
        self._index_bytes += len(raw)
        return True

    def _check_signatures(self, epoch: Epoch) -> SignedBy | None:
        predicate = epoch.predicate
        for document in self._governance.history.chain:
            if document.sha256 == predicate.trust.sha256 and epoch.sealed is not None:
                keys = document.usable_keys(Role.EPOCH, WallMs(predicate.issued_at))
                key_ids = envelope.signed_by(epoch.sealed, keys)
                found = signers.signed_by(document.body, Role.EPOCH, key_ids)
                return found if len(found.keys) >= found.threshold else None
        return None
