"""Finds the changes and exceptional events of a period for section 5.

In Kubernetes, new code or settings usually arrive with a new pod, which has a new log. The first
setup of each instance is therefore compared with that of the instances of its service before it.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

import msgspec

from sidecar.audit.format import counted_denials
from sidecar.audit_report.changes import closures, keeping, setup, trust_changes
from sidecar.audit_report.changes.closures import Startup
from sidecar.audit_report.changes.model_files import Replacements
from sidecar.audit_report.changes.section import Change, ChangedValue, Kind, Section
from sidecar.audit_report.changes.setup import Setup
from sidecar.audit_report.changes.trust_changes import AdoptedTrust
from sidecar.audit_report.decisions.running_models import Services, main_log
from sidecar.audit_report.governed.approvals import ApprovedModels
from sidecar.audit_report.period import Period
from sidecar.audit_report.record_ref import RecordRef
from sidecar.audit_report.wording import counted, reason_text
from sidecar.core.log.record import StateChangeRecord
from sidecar.policy.diff.settings_review import review_settings

CHANGES_MAX = 200  # listed changes of each kind; the earliest are kept
JOINED_MS = 3_600_000  # counts of denials with a shorter pause between them are one change
RULES_NAMED = 10  # the most frequent pairs of reason and rule in the text of such a change

_WHAT: dict[Kind, str] = {"settings": "settings", "code": "code"}
_NO_VALUES = "The settings of the sidecar changed. Their values are not recorded by this version."


@dataclass(frozen=True, slots=True)
class _Measured:
    """A setup that an instance began to run with."""

    at_ms: int
    record: RecordRef
    setup: Setup
    is_first: bool


@dataclass(slots=True)
class _Run:
    """What one log says about the time around the period.

    Attributes:
        at_start: The setup when the period began, and when the sidecar had started with it.
        at_end: The setup when the period ended.
        reaches_period: Whether the log has a record that is not older than the period.
        has_stopped: Whether its last record is that of a stop.
    """

    at_start: tuple[int, Setup] = (0, {})
    at_end: Setup = field(default_factory=dict)
    reaches_period: bool = False
    has_stopped: bool = False


@dataclass(slots=True)
class _Gap:
    """Consecutive records that count denials for the same cause."""

    first: Change
    is_beyond_share: bool
    until_ms: int | None = None
    denials: Counter[tuple[str, str]] = field(default_factory=Counter)

    def change(self) -> Change:
        cause = (
            "Denials had used their share of the log's space. Each permit still got its record."
            if self.is_beyond_share
            else "The log had no space."
        )
        named = self.denials.most_common(RULES_NAMED)
        parts = [
            f"{count:,} for {reason_text(code)}" + (f" by the rule {rule}" if rule else "")
            for (code, rule), count in named
        ]
        if rest := self.denials.total() - sum(count for _, count in named):
            parts.append(f"{rest:,} for other reasons or rules")
        total = counted(self.denials.total(), "denial")
        text = f"{cause} The sidecar only counted {total}" + (
            f": {', '.join(parts)}" if parts else ""
        )
        return msgspec.structs.replace(self.first, until_ms=self.until_ms, text=f"{text}.")


class Collector:
    """Reads the records of state changes. It needs no decisions and no outcomes."""

    def __init__(
        self,
        period: Period,
        trust_documents: Sequence[AdoptedTrust] = (),
        first_epoch_ms: int | None = None,
    ) -> None:
        self._period = period
        self._first_epoch_ms = first_epoch_ms
        self._services = Services()
        self._replacements = Replacements(self._services)
        self._runs: dict[str, _Run] = {}
        self._earlier: list[tuple[Change, Setup, Setup]] = []  # with the old and the new setup
        self._trust_documents = {adopted.document.version: adopted for adopted in trust_documents}
        self._changes: dict[Kind, list[Change]] = {}
        self._counts = Counter[Kind]()
        self._closing_reasons = Counter[str]()
        self._first_adoptions: dict[int, Change] = {}
        self._measured: dict[str, list[_Measured]] = {}  # by service
        self._known_setups: dict[frozenset[tuple[str, str | None]], Setup] = {}
        self._containment: Change | None = None
        self._causes: list[str] = []  # of this containment
        self._gap: _Gap | None = None
        self.begin_log("")

    def begin_log(self, name: str) -> None:
        """Begin the next log."""
        self._end_containment(until_ms=None)
        self._end_gap()
        self._log = name
        self._setup: Setup = {}
        self._last_type: str | None = None
        self._is_measured = self._has_new_settings = self._has_epoch = False
        self._startup: Startup | None = None
        self._run = self._runs.setdefault(name, _Run()) if name else _Run()

    def add(self, record: StateChangeRecord) -> None:
        """Take the next record of the log."""
        detail = record.detail
        self._follow(record)
        match record.type:
            case "start":
                self._add_start(record)
            case "runtime":
                self._add_setup(record)
                self._remember_setup(record)
                self._replacements.add(self._log, record)
            case "transition":
                self._add_transition(record)
            case "stop":
                self._end_containment(record.ts)
            case "conflict":
                text = (
                    f"The sidecar found signed objects that contradict each other: "
                    f"{reason_text(str(detail.get('reason')))}. The evidence has the ID "
                    f"{detail.get('evidence')}."
                )
                self._keep(self._change("conflict", record, text))
            case "gap":
                self._add_gap(record)
            case "recovered":
                text = (
                    f"The sidecar removed an incomplete record of {detail.get('size')} bytes, "
                    "which it was writing when its process or machine stopped."
                )
                self._keep(self._change("gap", record, text))
                return  # It stands between the last record of a process and the next start.
            case "prune":
                text = (
                    f"The sidecar deleted the records before number {detail.get('size')}, and "
                    f"kept their root (cause: {detail.get('cause', 'not recorded')})."
                )
                self._keep(self._change("prune", record, text))
            case "trust":
                self._add_trust(record)
            case _:
                pass
        self._last_type = record.type

    def _follow(self, record: StateChangeRecord) -> None:
        self._run.reaches_period |= record.ts >= (self._period.since_ms or 0)
        self._run.has_stopped = record.type == "stop"
        self._has_epoch |= record.type == "epoch"
        if self._startup is not None:
            self._startup.add(record)

    def _add_start(self, record: StateChangeRecord) -> None:
        self._end_containment(record.ts)
        self._services.add(self._log, record)
        self._startup = Startup(is_first=not self._has_epoch)
        if self._last_type is not None:
            how = (
                "after a regular stop"
                if self._last_type == "stop"
                else "without a record of a stop: its process was killed, or its machine failed"
            )
            self._keep(self._change("restart", record, f"The sidecar started again {how}."))
        self._has_new_settings = False
        self._add_setup(record)
        if record.ts < (self._period.since_ms or 0):
            self._run.at_start = record.ts, self._setup
        if self._period.overlaps(record.ts, None) or not self._run.at_end:
            self._run.at_end = self._setup

    def _add_setup(self, record: StateChangeRecord) -> None:
        old, self._setup = self._setup, setup.after(self._setup, record)
        if main_log(self._log) != self._log:
            return  # The main log of the sidecar shows the same change.
        for kind, values in setup.differences(old, self._setup):
            text = f"The {_WHAT[kind]} of the sidecar changed."
            if kind == "settings" and record.type == "start":
                self._has_new_settings = True
            elif kind == "settings":
                text = self._explain_digest(values[0])
            change = self._change(kind, record, text, values)
            if kind == "settings" and (record.type == "start" or text == _NO_VALUES):
                change = self._judged(change, old, self._setup)
            if text:
                self._keep(change)
        if record.type == "runtime":
            self._has_new_settings = False

    def _judged(self, change: Change, old: Setup, new: Setup) -> Change:
        """Return a change of settings with its judgement, and remember an earlier weakening."""
        # If only the digest differs, the recorded values do not show what has changed.
        has_values = any(value.name != setup.SETTINGS_DIGEST for value in change.values)
        review = review_settings(old, new) if has_values else review_settings({}, {})
        change = msgspec.structs.replace(
            change, looser=review.looser.value, loosened=review.loosened, doubts=review.doubts
        )
        if review.loosened and change.at_ms < (self._period.since_ms or 0):
            self._earlier.append((change, old, new))
        return change

    def _explain_digest(self, digest: ChangedValue) -> str:
        """Return why the digest of the settings changed; empty if the values are listed already."""
        if digest.new is None:
            return "The configuration file was changed. The sidecar still uses its old settings."
        if self._has_new_settings:
            return ""
        if digest.old is None:
            return "The configuration file agrees again with the settings in use."
        return _NO_VALUES

    def _remember_setup(self, record: StateChangeRecord) -> None:
        shared = setup.shared(self._setup)
        shared = self._known_setups.setdefault(frozenset(shared.items()), shared)
        place = RecordRef(self._log, record.seq)
        measured = _Measured(record.ts, place, shared, is_first=not self._is_measured)
        self._measured.setdefault(self._log.rpartition("-")[0], []).append(measured)
        self._is_measured = True

    def _add_transition(self, record: StateChangeRecord) -> None:
        if record.detail.get("to") != "contained":
            has_opened = record.detail.get("to") == "running"
            self._end_containment(record.ts, has_opened=has_opened)
            self._startup = None if has_opened else self._startup
            return
        if self._containment is None:  # Otherwise the gate stays closed, for a further reason.
            self._containment, self._causes = self._change("containment", record, ""), []
        causes = record.detail.get("causes")
        codes = map(str, (record.detail.get("reason"), *(causes if type(causes) is list else ())))
        self._causes = list(dict.fromkeys((*self._causes, *codes)))

    def _end_containment(self, until_ms: int | None, *, has_opened: bool = False) -> None:
        began, self._containment = self._containment, None
        if began is not None and self._period.overlaps(began.at_ms, until_ms):
            first_ms = self._first_epoch_ms
            kind, text = closures.describe(
                self._causes,
                self._startup,
                opened_after_ms=until_ms - began.at_ms if has_opened and until_ms else None,
                is_before_epochs=None if first_ms is None else began.at_ms < first_ms,
            )
            self._store(msgspec.structs.replace(began, kind=kind, until_ms=until_ms, text=text))
            if kind == "containment":
                self._closing_reasons.update(self._causes)

    def _add_gap(self, record: StateChangeRecord) -> None:
        first_ms, last_ms = record.detail.get("first_ms"), record.detail.get("last_ms")
        change = self._change("gap", record, "")
        if type(first_ms) is int and type(last_ms) is int:
            change = msgspec.structs.replace(change, at_ms=first_ms, until_ms=last_ms)
        if not self._period.overlaps(change.at_ms, record.ts):
            return
        gap, is_beyond_share = self._gap, counted_denials.is_beyond_share(record)
        # A flood of denials has a record every few seconds.
        if not (
            gap is not None
            and gap.is_beyond_share
            and is_beyond_share
            and change.at_ms - (gap.until_ms or 0) <= JOINED_MS
        ):
            self._end_gap()
            gap = self._gap = _Gap(change, is_beyond_share)
        gap.until_ms = change.until_ms
        gap.denials += counted_denials.denials_by_rule(record)

    def _end_gap(self) -> None:
        gap, self._gap = self._gap, None
        if gap is not None:
            self._store(gap.change())

    def _add_trust(self, record: StateChangeRecord) -> None:
        version = record.detail.get("version")
        if type(version) is not int:
            return
        first = self._first_adoptions.get(version)
        if first is None or record.ts < first.at_ms:
            text = (
                f"The first sidecar adopted version {version} of the trust document, which is in "
                "no governance log that was given."
            )
            self._first_adoptions[version] = self._change("trust", record, text)

    def _change(
        self,
        kind: Kind,
        record: StateChangeRecord,
        text: str,
        values: tuple[ChangedValue, ...] = (),
    ) -> Change:
        place = RecordRef(self._log, record.seq)
        return Change(kind=kind, at_ms=record.ts, record=place, text=text, values=values)

    def _keep(self, change: Change) -> None:
        if change.at_ms in self._period:
            self._store(change)

    def _store(self, change: Change) -> None:
        self._counts[change.kind] += 1
        changes = self._changes.setdefault(change.kind, [])
        changes.append(change)
        if len(changes) >= 2 * CHANGES_MAX:
            changes[:] = _earliest(changes)

    def section(self, approved: ApprovedModels | None = None) -> Section:
        """Return the changes. Call it once, after the last record."""
        self._end_containment(until_ms=None)
        self._end_gap()
        replaced = self._replacements.changes(self._period, approved)
        for change in (*self._trust_changes(), *self._changes_between_instances(), *replaced):
            self._keep(change)
        listed = [change for changes in self._changes.values() for change in _earliest(changes)]
        weaker_trust = trust_changes.still_weaker(self._trust_documents, self._period)
        return Section(
            counts=dict(sorted(self._counts.items())),
            changes=tuple(sorted(listed, key=lambda change: change.at_ms)),
            closing_reasons=dict(sorted(self._closing_reasons.items())),
            left_out=self._counts.total() - len(listed),
            earlier=tuple(_earliest([*self._still_weaker(), *weaker_trust])),
            keeping=tuple(
                keeping.of_log(log, self._runs.get(main_log(log), run).at_end)
                for log, run in sorted(self._runs.items())
            ),
        )

    def _still_weaker(self) -> Iterator[Change]:
        """Yield the earlier changes of settings with what still held when the period began."""
        by_service: dict[str, list[_Run]] = {}
        for log, run in self._runs.items():
            if main_log(log) == log and (run.reaches_period or not run.has_stopped):
                by_service.setdefault(self._services.of_log(log), []).append(run)
        for change, old, new in self._earlier:
            run = self._runs[change.record.log]
            if not (others := by_service.get(self._services.of_log(change.record.log))):
                continue
            if not run.reaches_period:  # its pod may have been replaced by another one
                run = max(others, key=lambda one: one.at_start[0])
            now = review_settings(old, run.at_start[1] or run.at_end)
            kept = {one.name for one in now.findings}
            texts = {one.text for one in review_settings(old, new).findings if one.name in kept}
            if loosened := tuple(text for text in change.loosened if text in texts):
                yield msgspec.structs.replace(change, loosened=loosened, doubts=())

    def _trust_changes(self) -> Iterator[Change]:
        for version, change in self._first_adoptions.items():
            if version not in self._trust_documents:
                doubt = f"no governance log has version {version} of the trust document"
                yield msgspec.structs.replace(change, looser="cannot tell", doubts=(doubt,))
        for version, adopted in self._trust_documents.items():
            if version > 1:
                yield trust_changes.describe(adopted, self._trust_documents.get(version - 1))

    def _changes_between_instances(self) -> Iterator[Change]:
        for of_service in self._measured.values():
            last: _Measured | None = None
            for measured in sorted(of_service, key=lambda measured: measured.at_ms):
                if last is not None and measured.is_first:
                    for kind, values in setup.differences(last.setup, measured.setup):
                        text = (
                            f"A new instance began with other {_WHAT[kind]} than the one before "
                            f"it, {last.record.log}."
                        )
                        change = Change(
                            kind=kind,
                            at_ms=measured.at_ms,
                            record=measured.record,
                            text=text,
                            values=values,
                        )
                        is_judged = kind == "settings"
                        yield (
                            self._judged(change, last.setup, measured.setup)
                            if is_judged
                            else change
                        )
                last = measured


def _earliest(changes: list[Change]) -> list[Change]:
    """Return the changes that are listed: the earliest, but weaker ones before all others."""
    return sorted(changes, key=lambda one: (not one.loosened, not one.doubts, one.at_ms))[
        :CHANGES_MAX
    ]
