"""Reads the reports of all instances, and judges them with the code of `epochgate status --fleet`.

A `Reading` is one unbroken series of reads. After a pause a new one must begin, because a report
that has changed during the pause may be as old as the pause.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from sidecar.authority.fleet import SILENT, FleetReader
from sidecar.authority.fleet_view.instances import CONFIRM_MAX_MS, UNKNOWN, FleetWatch, Instance
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.issuer.fleet import Member

ENTRY_WAIT_MS = 1_200  # more than two rounds of a sidecar by default


@dataclass(frozen=True, slots=True)
class Replies:
    """One read of all peers.

    Attributes:
        sent: Both clocks before the peers were asked.
        by_peer: Each peer that answered -> its unverified reports.
        failures: Each other peer -> why it did not answer.
    """

    sent: Now
    by_peer: Mapping[str, Sequence[bytes]]
    failures: Mapping[str, str]


async def read_reports(reader: FleetReader, quorum: int, now: Now) -> Replies:
    """Read all peers at once. A peer that hangs delays the result only a little."""
    await reader.fetch(now, quorum)
    return Replies(now, reader.unverified_reports(), dict(reader.failures))


class Reading:
    """Compares the reports of successive reads.

    Args:
        first: The first read. It is not verified, and only tells which later reports are new.
    """

    def __init__(self, first: Replies) -> None:
        self._watch = FleetWatch()
        self._first: Replies | None = first
        self._began = self._previous = first.sent
        self.pause_ms = 0  # between the last two reads

    @property
    def is_settled(self) -> bool:
        """Whether each instance has written something new, or has had enough time for that."""
        watched_ms = (self._previous.boot - self._began.boot) // NS_PER_MS
        return self._watch.is_settled or watched_ms > CONFIRM_MAX_MS

    @property
    def awaits_entries(self) -> bool:
        """Whether pods have not yet had the time to write a second nonce entry."""
        return (
            any(
                one.state == UNKNOWN
                and one.member.life.entry
                and one.member.silent_ms(self._previous.boot) < ENTRY_WAIT_MS
                for one in self._watch.instances
            )
            and self._previous.boot - self._began.boot < CONFIRM_MAX_MS * NS_PER_MS
        )

    def add(self, replies: Replies, members: Sequence[Member]) -> list[Instance]:
        """Return the instances whose reports are on the peers; `members` are the verified ones."""
        self.pause_ms = (replies.sent.boot - self._previous.boot) // NS_PER_MS
        self._previous = replies.sent
        if self._first is not None:
            new = _new_reports(self._first, replies)
            self._watch.confirm(member.key_id for member in members if member.report.raw in new)
            self._first = None
        instances = self._watch.update(members, replies.sent)
        silent = {one.member.report.raw: one for one in instances if one.state == SILENT}
        removed = set(silent).difference(*replies.by_peer.values()) if silent else set()
        for raw in removed:
            self._watch.forget(silent[raw].member.key_id)
        return [one for one in instances if one.member.report.raw not in removed]


def _new_reports(first: Replies, second: Replies) -> set[bytes]:
    # A peer that has missed the first read may hold the last report of a sidecar that has died.
    later = {raw for peer in first.by_peer for raw in second.by_peer.get(peer, ())}
    return later.difference(*first.by_peer.values())
