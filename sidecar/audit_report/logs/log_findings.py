"""Finds what is wrong with one log, or cannot be proved about it, for a period.

`not complete` needs evidence that records of the period are absent or changed. If they only may be,
the verdict is `not provable`. A loss that lies outside the period is a remark.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from sidecar.audit.format.hash_chain import BROKEN_LINK
from sidecar.audit.read.verifier import VerificationReport
from sidecar.audit_report.logs.listing import ListedLog
from sidecar.audit_report.logs.log_reader import Hole, LogReader
from sidecar.audit_report.logs.remembered import Remembered
from sidecar.audit_report.logs.section import Comparison, Finding, FindingKind, Verdict
from sidecar.audit_report.period import Period
from sidecar.audit_report.wording import counted, time_text
from sidecar.authority.evidence.instance_history import MARGIN_MS

Compared = Sequence[tuple[Remembered, Comparison]]

_COPY_AGAIN = "If the sidecar is running, copy the log again"


def is_broken_link(report: VerificationReport) -> bool:
    """Return whether the fault is only that a record has the wrong digest of the one before.

    The chain cannot tell which of the two was changed. An edit usually shows at the next record.
    """
    fault = report.fault
    return fault is not None and report.records > 0 and BROKEN_LINK in fault.why


def option_time(wall_ms: int) -> str:
    """Return a time as `--since` and `--until` take it, to the millisecond."""
    return time_text(wall_ms).replace(" UTC", f".{wall_ms % 1000:03}Z").replace(" ", "T")


@dataclass(frozen=True, slots=True)
class GivenLog:
    """A log that was read, with everything that is known about it from outside.

    Attributes:
        listed: Its entry in the list of instances, or None.
        compared: The checkpoints of this list, and what others remember, each with its result.
        period: The period that was asked for.
        until_ms: The end of the period. If it has none: the time up to which the lists tell.
    """

    reader: LogReader
    listed: ListedLog | None
    compared: Compared
    period: Period
    until_ms: int | None

    def findings(self, *, has_lists: bool) -> Iterator[Finding]:
        """Yield all findings about the log."""
        yield from self.faults()
        if self.reader.report.fault is not None:
            return  # the records after the fault are unknown, which the first finding says
        yield from (self._pruned(hole) for hole in self.reader.holes)
        early_end = self._early_end()
        yield from filter(None, (early_end, self._unsigned(), self._unusable()))
        if self.listed is None:
            if has_lists:
                yield self._unlisted()
        elif early_end is None or early_end.verdict == "complete":
            yield from self._open_end(self.listed)

    def faults(self) -> Iterator[Finding]:
        """Yield the findings that do not depend on the period."""
        yield from self._damage()
        yield from self._contradictions()

    def _finding(self, kind: FindingKind, verdict: Verdict, text: str) -> Finding:
        return Finding(kind, verdict, self.reader.log.name, text)

    def _damage(self) -> Iterator[Finding]:
        reader = self.reader
        for copy, report in zip(reader.log.copies, reader.reports, strict=True):
            if (fault := report.fault) is not None:
                record = "" if fault.index is None else f" at record {fault.index}"
                if is_broken_link(report):
                    record = f" at record {report.size - 1} or {report.size}"
                text = (
                    f"The log in {copy.shown} was changed or is damaged{record} ({fault.where}: "
                    f"{fault.why}). Keep the folder as evidence, and look for another copy."
                )
                yield self._finding("damaged", "not complete", text)
            if copy.has_conflict:
                text = (
                    f"The log store refused records that contradict those in {copy.shown}, so the "
                    "log may have a second history. Add the log from the disk of the sidecar."
                )
                yield self._finding("conflict", "not provable", text)
        if (fork := reader.find_fork()) is not None:
            one, other, size = fork
            text = (
                f"The key of the log signed two histories: the first {counted(size, 'record')} in "
                f"{one.shown} differ from those in {other.shown}. The counts are those of "
                f"{reader.log.used[-1].shown}. Keep both folders as evidence."
            )
            yield self._finding("two histories", "not complete", text)
        if self.listed is not None and reader.key not in self.listed.keys:
            text = "The key that was given for the log is not the one in the list of instances."
            yield self._finding("other key", "not complete", text)
        elif self.listed is not None and len(self.listed.keys) > 1:
            text = "The lists of instances contain several keys for the log."
            yield self._finding("other key", "not provable", text)

    def _with_result(self, wanted: Comparison) -> list[Remembered]:
        return [one for one, result in self.compared if result == wanted]

    def _contradictions(self) -> Iterator[Finding]:
        if not (different := self._with_result("differs")):
            return
        first = min(different, key=lambda one: (one.kind == "receipt", one.size))
        if first.kind == "receipt":
            text = (
                f"Record {first.size - 1} is not the record of the receipt in {first.source}. The "
                "log was rewritten, or the receipt is wrong, because receipts are not signed."
            )
        else:
            text = (
                f"The first {counted(first.size, 'record')} differ from the {first.kind} in "
                f"{first.source}. The log was rewritten after that."
            )
        yield self._finding("contradicted", "not complete", text)

    def _unusable(self) -> Finding | None:
        unsigned = [one for one in self._with_result("not signed") if not one.is_from_peer]
        if unsigned:
            text = (
                f"The {unsigned[0].kind} in {unsigned[0].source} is not signed by the key of the "
                "log. The file was changed, or the log was replaced together with its key."
            )
            return self._finding("remembered", "not provable", text)
        if pruned := [one for one in self._with_result("pruned") if one.seen_ms is None]:
            text = (
                f"The {pruned[0].kind} in {pruned[0].source} cannot be compared with the log, "
                "because its records were pruned."
            )
            return self._finding("remembered", "complete", text)
        return None

    def _pruned(self, hole: Hole) -> Finding:
        following = hole.following
        end_ms = self.reader.pruned_before.get(following.index, following.time_ms + 1)
        end_ms = min(end_ms, following.time_ms + 1)
        start_ms = hole.after_ms
        if start_ms is None:
            start_ms = 0 if self.listed is None else min(self.listed.reported.first_ms, end_ms - 1)
        text = (
            f"Records {hole.first} to {following.index - 1} were pruned, as a signed record says. "
            f"They are older than {time_text(end_ms)}"
        )
        if not self.period.overlaps(start_ms, end_ms - 1):
            return self._finding("pruned", "complete", f"{text}, and not of the period.")
        advice = (
            f"Add an archive or export that contains them, or use --since {option_time(end_ms)}"
        )
        return self._finding("pruned", "not complete", f"{text}. {advice}.")

    def _unsigned(self) -> Finding | None:
        reader = self.reader
        report, signed = reader.report, self._confirmed_size()
        if report.checkpoint is None:
            if not report.size:
                return None
            why = "no key is known for it" if reader.key is None else "it has no checkpoint"
            text = f"Nothing confirms the records of the log, because {why}."
            return self._finding("unsigned", "not provable", text)
        first, last = reader.first_unsigned, reader.last
        if last is None or last.seq < signed:
            return None
        text = (
            f"The log has {counted(report.size - signed, 'record')} after its checkpoint, which "
            "anybody could have written or changed."
        )
        if first is not None and self.period.until_ms is None and self._is_after_end(first.ts):
            return self._finding("unsigned", "complete", f"{text} The verdict ends before them.")
        return self._finding("unsigned", "not provable", f"{text} {_COPY_AGAIN}.")

    def _is_after_end(self, time_ms: int | None) -> bool:
        return time_ms is not None and self.until_ms is not None and time_ms >= self.until_ms

    def _confirmed_size(self) -> int:
        """Return the number of records that any checkpoint confirms, also a remembered one."""
        sizes = (one.size for one in self._with_result("matches") if one.kind != "receipt")
        return max(self.reader.signed_size, *sizes, 0)

    def _reaches_end(self) -> bool:
        """Return whether the confirmed records include all that were written before the end."""
        beyond, signed = self.reader.beyond, self._confirmed_size()
        if beyond is not None and beyond.seq < signed:
            return True
        return any(
            one.size > 0 and self._is_after_end(one.current_ms) and result in ("matches", "pruned")
            for one, result in self.compared
        )

    def _early_end(self) -> Finding | None:
        if not (longer := self._with_result("beyond the end")):
            return None
        until_ms, newest, listed = self.period.until_ms, self.reader.newest, self.listed
        longest = max(longer, key=lambda one: one.size)
        when = "" if newest is None else f", at {time_text(newest.ts)}"
        text = (
            f"The log ends after {counted(self.reader.report.size, 'record')}{when}, but the "
            f"{longest.kind} in {longest.source} shows that it had {longest.size:,}."
        )
        if (until_ms is not None and self._reaches_end()) or self._has_ended_before_period():
            return self._finding(
                "ends early", "complete", f"{text} The others are not of the period."
            )
        times = [None if listed is None else listed.reported.last_ms]
        times += [one.seen_ms for one in longer]
        is_certain = until_ms is None or any(ms is not None and ms < until_ms for ms in times)
        text += f" Records were removed or lost, or this is an older copy. {_COPY_AGAIN}"
        if newest is not None and newest.seq < self.reader.signed_size:
            text += f", or use --until {option_time(newest.ts)}"
        return self._finding(
            "ends early", "not complete" if is_certain else "not provable", f"{text}."
        )

    def _has_ended_before_period(self) -> bool:
        since_ms, newest = self.period.since_ms, self.reader.newest
        if since_ms is None or self.listed is None:
            return False
        last_ms = self.listed.reported.last_ms + MARGIN_MS
        return max(last_ms, 0 if newest is None else newest.ts) < since_ms

    def _open_end(self, listed: ListedLog) -> Iterator[Finding]:
        newest = self.reader.newest
        if newest is None and not any(head.size for head in listed.heads):
            return  # the instance never wrote a record, as far as the log and the authority know
        if newest is not None and newest.type == "stop" and newest.seq < self._confirmed_size():
            return
        if self._reaches_end() or self._has_ended_before_period():
            return
        if self._is_after_end(listed.reported.first_ms) and self.reader.first is None:
            return
        seen = f"last saw its checkpoint at {time_text(listed.current_ms)}"
        seen = seen if any(head.size for head in listed.heads) else "saw no checkpoint of it"
        text = (
            f"The log does not end with a record of the type stop, and the authority {seen}. The "
            "process was killed or still runs, so later records of the period may be missing. If "
            "it runs, copy the governance folder and then the log again."
        )
        yield self._finding("open end", "not provable", text)

    def _unlisted(self) -> Finding:
        oldest, newest = self.reader.oldest, self.reader.newest
        text = "No list of instances of the period knows this log"
        if oldest is None or newest is None:
            return self._finding("unlisted", "complete", f"{text}. It has no records.")
        if self.period.until_ms is None and self._is_after_end(oldest.ts):
            return self._finding("unlisted", "complete", f"{text}. It begins after their end.")
        if self.reader.first is None and not self.period.overlaps(oldest.ts, newest.ts):
            return self._finding("unlisted", "complete", f"{text}. It is not of the period.")
        text += (
            ", so nothing confirms its key or its end. Its instance never reported to these "
            "authorities, or somebody made up the log."
        )
        return self._finding("unlisted", "not provable", text)


def find_absent(
    name: str,
    listed: ListedLog | None,
    remembered: Sequence[Remembered],
    period: Period,
    *,
    has_lists: bool,
) -> Finding | None:
    """Return the finding about a log that no folder contains; None if it is not of the period.

    Args:
        name: Origin of the log.
        listed: Its entry in the list of instances, or None.
        remembered: What others remember of it; not empty if `listed` is None.
        period: The period that was asked for.
        has_lists: Whether there are lists of instances for the period.
    """
    if listed is None:
        source = min(remembered, key=lambda one: one.is_from_peer)
        text = f"The {source.kind} in {source.source} is of this log, but no folder contains it."
        if period == Period() and not source.is_from_peer:
            return Finding("missing", "not complete", name, text)
        if has_lists and period != Period():
            text += " The lists of instances show that it is not of the period."
            return None if source.is_from_peer else Finding("missing", "complete", name, text)
        text += " No list of instances says when the log was written."
        return Finding("missing", "not provable", name, text)
    reported = listed.reported
    if not period.overlaps(reported.first_ms - MARGIN_MS, reported.last_ms + MARGIN_MS):
        return None
    text = (
        f"No folder contains this log. Its instance reported from {time_text(reported.first_ms)} "
        f"to {time_text(reported.last_ms)}"
    )
    if not period.overlaps(reported.first_ms, reported.last_ms):
        text += ", so near the period that it may have records of it. Add its folder or a copy."
        return Finding("missing", "not provable", name, text)
    if size := max(head.size for head in listed.heads):
        text += f", and the log had at least {counted(size, 'record')}. Add its folder or a copy."
        return Finding("missing", "not complete", name, text)
    text += ". The authority saw no record of it, but it may have had some. Add its folder."
    return Finding("missing", "not provable", name, text)
