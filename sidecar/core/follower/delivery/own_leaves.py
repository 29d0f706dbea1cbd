"""Find a leaf of this sidecar in the fleet tree of a beat.

Rules:

* A leaf is this sidecar's only if it was computed here, from one of its own recent reports and one
  of its own recent nonces. The index that a peer serves only says which group to read.
* The lease counts from when the nonce was drawn. What the authority has acknowledged is the report.
* An authority may combine a nonce with an older report, if it has not verified the newest one yet,
  or with a newer one, if it read the nonce first. All such leaves are computed when a report is
  made, so no reply of a peer causes a search.
* A group that does not lead to the root, or that has no leaf of this sidecar, is no fault. Honest
  peers serve both: while the next beat is being written, and after another peer gave the authority
  a wrong nonce.
"""

from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass

from sidecar.core.instant import Now
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects import fleet_leaves
from sidecar.core.objects.beat import Beat
from sidecar.core.peers import redis_keys

REPORTS_MAX = 64  # recent reports that a leaf may combine with a new nonce
EARLIER_NONCES_MAX = 8  # recent nonces that a leaf may combine with a new report
COMBINED_MAX = 32  # reports after which the leaves that combine two rounds are forgotten
PLAIN_MAX = 256  # reports after which the leaf with a report's own nonce is forgotten

Values = Mapping[str, tuple[bytes, ...]]


@dataclass(frozen=True, slots=True)
class SentReport:
    """A report of this process: its digest, its number, and the nonce of its entry.

    `at` holds both clocks from before the report and the nonce left the process.
    """

    sha256: str
    seq: int
    nonce: bytes
    at: Now


@dataclass(frozen=True, slots=True)
class Cover:
    """What a leaf proves: the authority had this report, and signed after `nonce_at`."""

    report: SentReport
    nonce_at: Now


class OwnLeaves:
    """The leaves that this sidecar may have, and the groups in which to look for them.

    Args:
        domain: Domain of the fleet.
        instance: Name of this sidecar.
    """

    def __init__(self, domain: str, instance: str) -> None:
        self._domain = domain
        self._instance = instance
        self._recent: deque[SentReport] = deque(maxlen=REPORTS_MAX)
        self._plain: dict[bytes, Cover] = {}
        self._combined: deque[dict[bytes, Cover]] = deque(maxlen=COMBINED_MAX)
        self._groups: dict[PeerId, dict[str, int]] = {}  # peer -> issuer -> number of the group

    def add(self, new: SentReport, *, is_in_use: bool) -> None:
        """Remember a new report. `is_in_use` says whether nonce entries are being written."""
        self._plain[fleet_leaves.leaf_hash(new.sha256, new.nonce)] = Cover(new, new.at)
        if len(self._plain) > PLAIN_MAX:
            del self._plain[next(iter(self._plain))]
        earlier = list(self._recent)
        self._recent.append(new)
        if not is_in_use:
            return
        # If a broken source of randomness repeats a nonce, its first use counts.
        first_at = {sent.nonce: sent.at for sent in reversed((*earlier, new))}
        pairs = [(old, new.nonce) for old in earlier]
        pairs += [(new, old.nonce) for old in earlier[-EARLIER_NONCES_MAX:]]
        self._combined.append(
            {
                fleet_leaves.leaf_hash(sent.sha256, nonce): Cover(sent, first_at[nonce])
                for sent, nonce in pairs
            }
        )

    def fields(self, peer: PeerId, issuers: tuple[str, ...]) -> tuple[tuple[str, str], ...]:
        """Return the hash fields with the index and the group for each issuer, as (key, field)."""
        groups = self._groups.get(peer, {})
        return (
            *(self._index_field(issuer) for issuer in issuers),
            *(self._group_field(issuer, groups[issuer]) for issuer in issuers if issuer in groups),
        )

    def follow_indexes(self, peer: PeerId, values: Values, issuers: tuple[str, ...]) -> bool:
        """Take the indexes from a peer's reply, and return whether one leads to another group."""
        before, after = self._groups.get(peer, {}), {}
        for issuer in issuers:
            if (index := self._read_index(values, issuer)) is not None:
                after[issuer] = fleet_leaves.group_number(index)
        self._groups[peer] = after
        return any(before.get(issuer) != number for issuer, number in after.items())

    def is_listed(self, values: Values, beat: Beat) -> bool:
        """Return whether a peer's reply says that the issuer of a beat has a leaf for this name."""
        return self._read_index(values, beat.issuer) is not None

    def find(self, values: Values, beat: Beat) -> Cover | None:
        """Return what a leaf of this sidecar in a verified beat proves, or None without one.

        Args:
            values: The untrusted reply of a peer: Redis key -> values.
            beat: A verified beat.
        """
        index, fleet = self._read_index(values, beat.issuer), beat.body.fleet
        if index is None:
            return None
        number = fleet_leaves.group_number(index)
        raws = values.get(redis_keys.field_name(*self._group_field(beat.issuer, number)), ())
        leaves = fleet_leaves.open_group(raws[0], number, fleet.size, fleet.root) if raws else ()
        for known in (self._plain, *self._combined):
            for leaf in leaves:
                if leaf in known:
                    return known[leaf]
        return None

    def _read_index(self, values: Values, issuer: str) -> int | None:
        raws = values.get(redis_keys.field_name(*self._index_field(issuer)), ())
        return fleet_leaves.parse_index(raws[0]) if raws else None

    def _index_field(self, issuer: str) -> tuple[str, str]:
        return redis_keys.index_key(self._domain, issuer), self._instance

    def _group_field(self, issuer: str, number: int) -> tuple[str, str]:
        return redis_keys.leaves_key(self._domain, issuer), str(number)
