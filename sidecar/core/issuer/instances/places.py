"""Share the limited number of instances between the services.

Rules:

* While there is room, every instance gets a place.
* When there is none, a new instance takes the place of the newest one of the largest service, if
  that has at least two more than its own. Otherwise it is left out and named.
* Only an instance that two peers have shown takes the place of another, so one peer can't displace
  the fleet with invented services.
* In the hash, a report can say any service. So its instances displace only each other, and count as
  one service when a pod with an account needs a place.
* An instance that the epoch lists is never displaced, and takes the place of an unlisted one.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from itertools import islice

from sidecar.core.envelope import KeyId
from sidecar.core.instant import BootNs
from sidecar.core.objects.report import Report

NAMED_MAX = 4096  # instances that are named as left out; each further service gets one name more

_Group = tuple[bool, str]  # whether the instances came through the hash, and their service


@dataclass(frozen=True, slots=True)
class _LeftOut:
    name: str
    service: str
    sha256: str
    seen_at: BootNs
    peer: int | None


class Places:
    """Decides which instances a fleet holds.

    Attributes:
        roster: Keys of the instances that the epoch lists.
    """

    def __init__(self) -> None:
        self.roster: frozenset[str] = frozenset()
        self._groups: dict[_Group, dict[KeyId, None]] = {}  # oldest instance first
        self._group_of: dict[KeyId, _Group] = {}
        self._left_out: dict[KeyId, _LeftOut] = {}
        self._named_services: set[str] = set()
        self._in_hash = 0

    @property
    def surplus(self) -> Mapping[str, list[str]]:
        """Service -> names of its instances that are left out."""
        services: dict[str, list[str]] = {}
        for one in self._left_out.values():
            services.setdefault(one.service, []).append(one.name)
        return {service: sorted(names) for service, names in sorted(services.items())}

    @property
    def in_hash(self) -> int:
        """The number of instances that have their place because of a report in the hash."""
        return self._in_hash

    def oldest(self, count: int) -> list[KeyId]:
        """Return about so many instances: equally many of each service, those known longest."""
        each = max(2, count // max(1, len(self._groups)))
        return [key_id for group in self._groups.values() for key_id in islice(group, each)]

    def is_left_out(self, key_id: KeyId) -> bool:
        """Return whether an instance waits for a place."""
        return key_id in self._left_out

    def add(self, report: Report, *, in_hash: bool) -> None:
        """Give an instance a place."""
        group = self._group_of[report.key_id] = in_hash, report.body.service
        self._groups.setdefault(group, {})[report.key_id] = None
        self._left_out.pop(report.key_id, None)
        self._in_hash += in_hash

    def remove(self, key_id: KeyId) -> None:
        """Free the place of an instance."""
        group = self._group_of.pop(key_id)
        self._in_hash -= group[0]
        del self._groups[group][key_id]
        if not self._groups[group]:
            del self._groups[group]

    def move_out_of_hash(self, report: Report) -> None:
        """Count an instance for its service, because it has changed to the account of that."""
        if self._group_of[report.key_id][0]:
            self.remove(report.key_id)
            self.add(report, in_hash=False)

    def find_displaced(self, report: Report, peer: int | None, *, in_hash: bool) -> KeyId | None:
        """Return the instance whose place a new one takes in a full fleet, or None.

        Args:
            report: Report of the new instance.
            peer: Number of the peer that shows it; None if no other peer has replied.
            in_hash: Whether the report was in the hash.
        """
        if report.key_id in self.roster:
            largest_first = sorted(self._groups.values(), key=len, reverse=True)
            return next(filter(None, map(self._newest_unlisted, largest_first)), None)
        before = self._left_out.get(report.key_id)
        if peer is not None and (before is None or before.peer in (peer, None)):
            return None
        hashed = [group for (is_hash, _), group in self._groups.items() if is_hash]
        largest = max(hashed, key=len, default={})
        size = len(largest) if in_hash else sum(map(len, hashed))
        for (is_hash, _), group in self._groups.items():
            if not in_hash and not is_hash and len(group) > size:
                largest, size = group, len(group)
        own = len(self._groups.get((in_hash, report.body.service), ()))
        return self._newest_unlisted(largest) if size > own + 1 else None

    def leave_out(self, report: Report, peer: int | None, now: BootNs, *, in_hash: bool) -> None:
        """Name an instance as left out, until it has been silent for some time.

        A report in the hash stays there, so only a new one counts. The report of a pod changes
        rarely and expires by itself, so it counts whenever it is read.
        """
        before, service = self._left_out.get(report.key_id), report.body.service
        limit = NAMED_MAX if service in self._named_services else 2 * NAMED_MAX
        if before is None and len(self._left_out) >= limit:
            return
        seen_at = before.seen_at if in_hash and before and before.sha256 == report.sha256 else now
        name = report.body.instance
        self._left_out[report.key_id] = _LeftOut(name, service, report.sha256, seen_at, peer)
        self._named_services.add(service)

    def forget_silent(self, before: int) -> list[str]:
        """Forget the left out instances that are silent since a time; return their names."""
        silent = [key_id for key_id, one in self._left_out.items() if one.seen_at < before]
        names = [self._left_out.pop(key_id).name for key_id in silent]
        self._named_services = {one.service for one in self._left_out.values()}
        return names

    def _newest_unlisted(self, group: dict[KeyId, None]) -> KeyId | None:
        return next((key_id for key_id in reversed(group) if key_id not in self.roster), None)
