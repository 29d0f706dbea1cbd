"""Verify the lists of instances of several authorities, and say what they show for a period.

Each authority has a chain of lists of its own, also if replicas share a key. An instance counts if
any verified list names it, and a time is covered if any verified list covers it.

Whoever has stolen a key can sign lists of any day. A list of a revoked key therefore counts only if
a later list of a valid key names its digest, directly or through the lists between them.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

import msgspec

from sidecar.authority.instances import day_list
from sidecar.authority.instances.day_list import DAY_MS, DayList, ListedInstance, Span, Surplus
from sidecar.core.envelope import KeyId, PublicKey
from sidecar.core.reason import ProtocolError, Reason

# A sidecar writes records shortly before an authority reads its first report, and after its last.
MARGIN_MS = 2_000


class PeriodLike(Protocol):
    """A time span in milliseconds since 1970. None leaves that side open."""

    @property
    def since_ms(self) -> int | None:
        """The start."""

    @property
    def until_ms(self) -> int | None:
        """The end, which does not belong to the period."""

    def overlaps(self, first_ms: int, last_ms: int | None) -> bool:
        """Return whether a span touches the period."""


@dataclass(frozen=True, slots=True)
class ListFault:
    """A list that is damaged, missing or replaced: its day, and a sentence about it."""

    day: str
    text: str


@dataclass(frozen=True, slots=True)
class Instances:
    """The content of verified lists. Use the methods, which select what concerns a period.

    Attributes:
        entries: One for each instance, day and authority.
        covered: The times in which an authority read the reports, in order and without overlaps.
        surplus: What full lists have left out.
        faults: The lists that do not count, and the breaks in the chains.
    """

    entries: tuple[ListedInstance, ...] = ()
    covered: tuple[Span, ...] = ()
    surplus: tuple[Surplus, ...] = ()
    faults: tuple[ListFault, ...] = ()

    def during(self, period: PeriodLike) -> list[ListedInstance]:
        """Return each instance that reported in a period once, by name.

        Its reports and checkpoints are those of the days of the period, so the last checkpoint
        (`seen_ms`) can be from after the end of the period.
        """
        found: dict[tuple[str, str], ListedInstance] = {}
        for one in self.entries:
            if period.overlaps(one.first_report_ms - MARGIN_MS, one.last_report_ms + MARGIN_MS):
                name = one.instance, one.public
                found[name] = _join(found[name], one) if name in found else one
        return [found[name] for name in sorted(found)]

    def gaps(self, period: PeriodLike) -> list[Span]:
        """Return the times of a period that no list covers.

        An open side of the period ends where the lists do. So check `covered` as well: without any
        list, a period with an open side has no gaps.
        """
        ends = [ms for span in self.covered for ms in (span.since_ms, span.until_ms)]
        ends += [ms for ms in (period.since_ms, period.until_ms) if ms is not None]
        at = min(ends, default=0) if period.since_ms is None else period.since_ms
        until = max(ends, default=0) if period.until_ms is None else period.until_ms
        gaps = []
        for span in (*self.covered, Span(since_ms=until, until_ms=until)):
            if at < min(span.since_ms, until):
                gaps.append(Span(since_ms=at, until_ms=min(span.since_ms, until)))
            at = max(at, span.until_ms)
        return gaps

    def surplus_during(self, period: PeriodLike) -> list[Surplus]:
        """Return what full lists have left out in a period."""
        return [one for one in self.surplus if period.overlaps(one.since_ms, one.until_ms)]

    def faults_during(self, period: PeriodLike) -> list[str]:
        """Return the sentences about faulty lists of the days of a period."""
        return [one.text for one in self.faults if _touches(period, one.day, 0)]


def verify(
    chains: Iterable[Sequence[Path]],
    domain: str,
    keys: Mapping[KeyId, PublicKey],
    period: PeriodLike,
    revoked: Mapping[KeyId, PublicKey] | None = None,
) -> Instances:
    """Verify the lists of the days in and next to a period.

    Args:
        chains: The files of each authority, the oldest first.
        domain: Name of the domain.
        keys: The log keys.
        period: Other days are not read, because a year of a large fleet would fill the memory.
        revoked: The revoked log keys.

    Raises:
        OSError: a file cannot be read.
    """
    lists: list[DayList] = []
    faults: list[ListFault] = []
    for files in chains:
        for found in _read_chain(_Reader(files, domain, keys, revoked or {}), period):
            if isinstance(found, ListFault):
                faults.append(found)
            else:
                lists.append(found)
    return Instances(
        tuple(entry for one in lists for entry in one.instances),
        _unite(span for one in lists for span in one.covered),
        tuple(dict.fromkeys(one.surplus for one in lists if one.surplus is not None)),
        tuple(dict.fromkeys(faults)),
    )


class _Reader:
    """Verifies the lists of one authority."""

    def __init__(
        self,
        files: Sequence[Path],
        domain: str,
        keys: Mapping[KeyId, PublicKey],
        revoked: Mapping[KeyId, PublicKey],
    ) -> None:
        self.files, self._domain, self._keys, self._revoked = files, domain, keys, revoked
        self._confirmed: set[str] | None = None

    def read(self, file: Path) -> tuple[DayList, str]:
        """Return the same as `day_list.read`, also for a confirmed list of a revoked key."""
        try:
            return day_list.read(file, self._domain, self._keys)
        except ProtocolError as error:
            if error.reason is not Reason.KEY_UNKNOWN or not self._revoked:
                raise
        body, sha256 = day_list.read(file, self._domain, self._revoked)
        if self._confirmed is None:  # files are read in order, so no earlier one is needed later
            self._confirmed = self._confirm(self.files[self.files.index(file) + 1 :])
        if sha256 not in self._confirmed:
            detail = "its key is revoked, and no later list of a valid key confirms it"
            raise ProtocolError(Reason.KEY_UNKNOWN, detail)
        return body, sha256

    def _confirm(self, files: Sequence[Path]) -> set[str]:
        """Return the digests that these lists confirm. One list at a time is in memory."""
        confirmed: set[str] = set()
        for file in reversed(files):
            for keys in (self._keys, self._revoked):
                with suppress(ProtocolError):
                    body, sha256 = day_list.read(file, self._domain, keys)
                    if body.previous is not None and (keys is self._keys or sha256 in confirmed):
                        confirmed.add(body.previous.sha256)
                    break
        return confirmed


def _read_chain(reader: _Reader, period: PeriodLike) -> Iterator[DayList | ListFault]:
    files = reader.files
    days, digests = {file.stem for file in files}, {}
    near = [at for at, file in enumerate(files) if _touches(period, file.stem, MARGIN_MS)]
    later = [
        at
        for at, file in enumerate(files)
        if period.until_ms is not None and day_list.start_of(file.stem) >= period.until_ms
    ]
    # The first list after the period names the last one in it.
    for file in (files[at] for at in sorted({*near, *later[:1]})):
        try:
            body, digests[file.stem] = reader.read(file)
        except ProtocolError as error:
            text = f"the list of instances of {file.stem} does not verify: {error.detail}"
            yield ListFault(file.stem, text)
            continue
        yield body
        if (before := body.previous) is None or not day_list.is_day(before.day):
            continue
        name = f"the list of instances of {before.day}"
        if before.day not in days:
            yield ListFault(before.day, f"{name} is missing; the list of {body.day} names it")
        elif digests.get(before.day, before.sha256) != before.sha256:
            yield ListFault(before.day, f"{name} is not the one that the list of {body.day} names")


def _touches(period: PeriodLike, day: str, margin_ms: int) -> bool:
    start_ms = day_list.start_of(day)
    return period.overlaps(start_ms - margin_ms, start_ms + DAY_MS - 1 + margin_ms)


def _unite(spans: Iterable[Span]) -> tuple[Span, ...]:
    united: list[Span] = []
    for span in sorted(spans, key=lambda span: span.since_ms):
        if united and span.since_ms <= united[-1].until_ms:
            until_ms = max(span.until_ms, united[-1].until_ms)
            united[-1] = Span(since_ms=united[-1].since_ms, until_ms=until_ms)
        else:
            united.append(span)
    return tuple(united)


def _join(one: ListedInstance, other: ListedInstance) -> ListedInstance:
    # Of each log, the longest checkpoint counts, with the time at which it was seen first.
    logs = sorted((*one.logs, *other.logs), key=lambda log: (log.origin, log.size, -log.seen_ms))
    return msgspec.structs.replace(
        max(one, other, key=lambda entry: entry.last_report_ms),
        first_report_ms=min(one.first_report_ms, other.first_report_ms),
        logs=tuple({log.origin: log for log in logs}.values()),
    )
