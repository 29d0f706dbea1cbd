"""Keep the newest epoch that a live beat names, and decide which leases it supersedes.

Rules:

* A live beat for a higher epoch on any one peer forbids renewal under a lower one.
* If the higher epoch has the activation `immediate`, leases below it end for good. They stay ended
  when its beat expires, because a peer could serve older beats then.
* Beats of an issuer count only while the issuer has its role: a stolen key may have named an epoch
  that was never signed.
"""

from collections.abc import Callable, Collection

from sidecar.core.objects.beat import Beat

EPOCHS_MAX = 64  # remembered epochs; the holder of a beat key can name any number


class NewestEpoch:
    """The newest epoch that live beats name."""

    def __init__(self) -> None:
        self._beats: dict[int, Beat] = {}  # by the number of the epoch that they name
        self._ended = 0  # leases under epochs below this number were ended at once

    def observe(self, beat: Beat, live: Callable[[Beat], bool]) -> None:
        """Add a live beat, and drop those for which `live` returns False."""
        # One beat for each epoch: the beat for the highest epoch may expire before the others.
        beats = {seq: item for seq, item in self._beats.items() if live(item)}
        named = beat.body.epoch.seq
        earlier = beats.get(named)
        if earlier is None or beat.body.issued_at > earlier.body.issued_at:
            beats[named] = beat
        while len(beats) > EPOCHS_MAX:
            del beats[min(beats)]
        self._beats = beats

    @property
    def beat(self) -> Beat | None:
        """The beat that names the highest epoch, or None."""
        return self._beats[max(self._beats)] if self._beats else None

    def beats_above(self, epoch_seq: int) -> list[Beat]:
        """Return a beat for each epoch with a higher number, the lowest first."""
        return [self._beats[seq] for seq in sorted(self._beats) if seq > epoch_seq]

    def keep_issuers(self, issuers: Collection[str]) -> None:
        """Drop the beats of all other issuers. Leases that have ended stay ended."""
        self._beats = {seq: beat for seq, beat in self._beats.items() if beat.issuer in issuers}

    def end_leases_below(self, epoch_seq: int) -> None:
        """End all leases under epochs with a lower number, for good."""
        self._ended = max(self._ended, epoch_seq)

    def supersedes(self, epoch_seq: int) -> bool:
        """Return whether a newer epoch forbids a lease under this one."""
        newest_seq = 0 if self.beat is None else self.beat.body.epoch.seq
        return epoch_seq < max(newest_seq, self._ended)
