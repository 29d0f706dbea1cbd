"""Remember the instances that a fleet has dropped.

Rules:

* A pod that wrote nonce entries is paused while its report is recent. Its entries are still read,
  and a new one brings it back. It may only have been the authority that could not reach the peers.
* All others are gone. They are remembered for some time, so that an old copy of a report on a peer
  does not return them.
"""

from sidecar.core.envelope import KeyId
from sidecar.core.issuer.instances.member import Member, is_newer
from sidecar.core.objects.report import Report


class Departures:
    """The dropped instances of one fleet, each with its last report.

    Attributes:
        paused: The instances that a new nonce entry brings back, oldest first.
        gone: The others, oldest first.
    """

    def __init__(self) -> None:
        self.paused: dict[KeyId, Member] = {}
        self.gone: dict[KeyId, Member] = {}

    def remove(self, key_id: KeyId) -> None:
        """Forget an instance that has come back."""
        self.paused.pop(key_id, None)
        self.gone.pop(key_id, None)

    def has_ended(self, opened: Report) -> bool:
        """Return whether the instance of a report is gone, and the report can't bring it back."""
        last = self.gone.get(opened.key_id)
        if last is None or last.report.body.boot_id != opened.body.boot_id:
            return False
        return not is_newer(opened.body, last.report.body)

    def end_pauses(self, seen_before: int, count_max: int) -> list[KeyId]:
        """Count the instances with a report from before a time as gone, and return them."""
        ended = []
        for key_id, member in list(self.paused.items()):
            if (
                member.seen_at < seen_before
                or not member.life.entry
                or len(self.paused) > count_max
            ):
                self.gone[key_id] = self.paused.pop(key_id)
                ended.append(key_id)
        return ended

    def forget(self, seen_before: int, count_max: int) -> list[Member]:
        """Forget the gone instances with a report from before a time, and return them."""
        forgotten = []
        for key_id, member in list(self.gone.items()):
            if member.seen_at < seen_before or len(self.gone) > count_max:
                forgotten.append(self.gone.pop(key_id))
        return forgotten
