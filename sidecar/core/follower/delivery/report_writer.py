"""Write the latest report to each peer in the way that the account on that peer permits.

Rules:

* A sidecar first writes into the hash that all sidecars share, which every authority reads.
* If a peer denies a write for lack of permission, the sidecar changes to the other way on that
  peer. No other refusal changes the way: a peer that was out of memory must not leave the sidecar
  with keys that an older authority does not read.
* What one peer answers never changes what is written to another.
"""

from collections.abc import Callable
from enum import Enum

from sidecar.core.decision import report_counters
from sidecar.core.follower.events import Writes
from sidecar.core.lease.quorum import PeerId
from sidecar.core.peers import pod_keys, redis_keys
from sidecar.core.peers.pod_keys import PodKeys

DENIED = "denied"  # shown in place of a way if the account permits neither


class Way(Enum):
    """Where a sidecar writes on a peer; the value is what operators see."""

    SHARED = "shared-keys"
    POD = "pod-keys"

    @property
    def other(self) -> "Way":
        """The way to try if this one is denied."""
        return Way.POD if self is Way.SHARED else Way.SHARED


class ReportWriter:
    """Knows the way of each peer, and returns the commands that write the latest report there.

    Args:
        domain: Domain of the fleet.
        instance: Name of this sidecar.
        keys_on: Returns the keys of this pod on a peer.

    Attributes:
        has_used_pod_keys: Whether any peer has ever denied the shared way.
    """

    def __init__(self, domain: str, instance: str, keys_on: Callable[[PeerId], PodKeys]) -> None:
        self._shared = (redis_keys.reports_key(domain), instance)
        self._keys_on = keys_on
        self._keys: dict[PeerId, PodKeys] = {}
        self._ways: dict[PeerId, Way] = {}
        self._denied_last: set[PeerId] = set()
        self._shown: dict[PeerId, str] = {}
        self._report = self._entry = b""
        self.has_used_pod_keys = False

    def set_report(self, signed_report: bytes, nonce_entry: bytes) -> None:
        """Write this report and its nonce entry from now on."""
        self._report, self._entry = signed_report, nonce_entry

    def commands(self, peer: PeerId) -> Writes:
        """Return the commands that write the latest report to a peer."""
        assert self._report, "`set_report` comes first"
        keys = self.pod_keys(peer)
        if keys is None:
            return (("HSET", *self._shared, self._report),)
        # The report is written first, so that an authority finds the one that the entry names.
        return (
            ("PSETEX", keys.report, str(pod_keys.REPORT_LIFETIME_MS), self._report),
            ("PSETEX", keys.nonce, str(pod_keys.NONCE_LIFETIME_MS), self._entry),
        )

    def pod_keys(self, peer: PeerId) -> PodKeys | None:
        """Return the keys of this pod on a peer, or None while it writes the shared way there."""
        if self._ways.get(peer) is not Way.POD:
            return None
        if peer not in self._keys:
            self._keys[peer] = self._keys_on(peer)
        return self._keys[peer]

    def on_written(self, peer: PeerId, *, is_accepted: bool, is_denied: bool) -> bool:
        """Take a peer's answer to `commands`, and return whether to write to it again at once."""
        way = self._ways.get(peer, Way.SHARED)
        if not is_denied:
            self._denied_last.discard(peer)
            if is_accepted:
                self._shown[peer] = way.value
            return False
        self._ways[peer] = way.other
        self.has_used_pod_keys = True
        if peer in self._denied_last:
            self._shown[peer] = DENIED  # the ways take turns from now on, one in each round
            return False
        self._denied_last.add(peer)
        return True

    @property
    def ways(self) -> dict[PeerId, str]:
        """For each peer that has answered a write: the way that it last accepted, or `DENIED`."""
        return dict(self._shown)

    @property
    def counters(self) -> dict[str, int]:
        """The counters with which a report says on how many peers each way is in use."""
        shown = list(self._shown.values())
        return report_counters.encode_ways(
            shared=shown.count(Way.SHARED.value), pod=shown.count(Way.POD.value)
        )
