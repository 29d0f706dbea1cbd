"""Finds the records of one person in the copied logs, and keeps only these, with their proofs.

proofs/NAME/SEQ.json       a record with its proof, as `epochgate proof get` writes it
proofs/NAME/SEQ.unproved   a record that no checkpoint confirms
proofs/NAME/log.vkey       the key of the log
search.json                what the verification of the whole logs found
"""

import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from sidecar.audit.format import checkpoints, log_start, segments
from sidecar.audit.read import provenance, prover
from sidecar.audit.read.prover import NotYetError, PrunedError
from sidecar.audit.subjects import digest, key_check
from sidecar.audit.subjects.key_check import OtherKeyError
from sidecar.audit_report import not_proved
from sidecar.audit_report.decisions.running_models import main_log
from sidecar.audit_report.document import Limit
from sidecar.audit_report.filing import layout, stored
from sidecar.audit_report.logs.collector import Collector
from sidecar.audit_report.logs.copies import LogCopies
from sidecar.audit_report.logs.section import Section as Logs
from sidecar.audit_report.period import Period
from sidecar.audit_report.request import Progress, ReportError, Request, of_log
from sidecar.audit_report.subject_proofs.subtree_roots import SubtreeRoots
from sidecar.core import canonical
from sidecar.core.log import proof_bundle
from sidecar.core.log.note import NoteKey
from sidecar.core.log.provenance import NO_PROVENANCE
from sidecar.core.log.record import DecisionRecord, OutcomeRecord, Record, StateChangeRecord
from sidecar.core.reason import ProtocolError

PROVED, UNPROVED = ".json", ".unproved"

RequestRecord = DecisionRecord | OutcomeRecord


class Search(msgspec.Struct, frozen=True, kw_only=True):
    """What was found in the whole logs. It cannot be checked without them.

    Attributes:
        requests: Number of recorded requests of the period, of all persons.
        without_subject: Those of them that name no subject.
        found: Number of requests of the person.
        limits: What the verification of the logs left open.
        uncounted: Sentences about requests that the search could not see.
    """

    logs: Logs
    requests: int
    without_subject: int
    found: int
    limits: tuple[Limit, ...]
    uncounted: tuple[str, ...]


class _Finder:
    """Keeps the decisions of one subject in a period, and their outcomes."""

    def __init__(self, digests: frozenset[str], period: Period) -> None:
        self._digests, self._period = digests, period
        self._open: set[str] = set()
        self.records: list[RequestRecord] = []
        self.requests = self.without_subject = self.found = 0

    def add(self, record: Record) -> None:
        if isinstance(record, DecisionRecord) and record.ts in self._period:
            self.requests += 1
            if record.subject_h is None:
                self.without_subject += 1
            if record.subject_h in self._digests:
                self.found += 1
                self.records.append(record)
                self._open.add(record.decision_id)
        elif isinstance(record, OutcomeRecord) and record.decision_id in self._open:
            self._open.remove(record.decision_id)
            self.records.append(record)


def replace_logs_with_proofs(folder: Path, request: Request, progress: Progress) -> None:
    """Write the proofs and `search.json`, and delete all records of other persons from a folder.

    Raises:
        ReportError: the logs were written with another digest key.
        OSError: a file cannot be read or written.
    """
    period, digests = request.period, [digest.parse(text) for text in request.subject]
    checker = Collector(
        stored.log_folders_in(folder),
        period,
        stored.load_governance(folder, period, progress),
        remembered=stored.read_remembered(folder),
        base=folder,
    )
    by_name = {log.name: log for log in checker.logs}
    finder = _Finder(frozenset(one.value for one in digests), period)
    verified, intact = {}, []
    for number, log in enumerate(checker.logs, 1):
        step = f"log {number} of {len(checker.logs)}"
        on_records = of_log(progress, f"searching {step}")
        reports = checker.read(log, lambda: finder.add, on_records, after_fault=finder.add)
        if log.is_counted:
            verified[log.name] = reports[len(log.spare) :]
            intact += [
                copy.folder
                for copy, report in zip(log.used, verified[log.name], strict=True)
                if report.fault is None or _is_readable(copy.folder)
            ]
        if finder.records:
            progress(f"proving the records in {step}")
            to = folder / layout.PROOFS / log.last_folder.name
            main = by_name.get(main_log(log.name), log)
            _write_proofs(to, log, main, checker.key_of(log)[0], finder.records)
            finder.records = []
    unchecked = _check_keys(intact, digests, period, folder, progress)
    logs = checker.section()
    search = Search(
        logs=logs,
        requests=finder.requests,
        without_subject=finder.without_subject,
        found=finder.found,
        limits=(*unchecked, *not_proved.of_logs(logs, verified)),
        uncounted=tuple(not_proved.uncounted(logs, verified)),
    )
    (folder / layout.SEARCH).write_bytes(stored.json_bytes(search))
    for name in (layout.LOGS, layout.REMEMBERED):  # a remembered proof contains a record
        if (folder / name).exists():
            shutil.rmtree(folder / name)


def _is_readable(log: Path) -> bool:
    """Return whether no file is missing in a log. The verdict names such a log anyway."""
    try:
        for _ in segments.lines(log):
            pass
    except ProtocolError:
        return False
    return True


def _check_keys(
    logs: Sequence[Path],
    digests: Sequence[digest.KeyedDigest],
    period: Period,
    folder: Path,
    progress: Progress,
) -> list[Limit]:
    try:
        result = key_check.check(
            logs,
            digests,
            is_in_period=period.__contains__,
            progress=of_log(progress, "checking the digest keys of the logs"),
        )
    except OtherKeyError as error:
        problem = str(error).replace(f"{folder / layout.LOGS}/", "the log ")
        raise ReportError(
            f"{problem}; give a key or a digest for each of these keys, or leave these records "
            "out with other folders, --since or --until"
        ) from None
    if not result.unchecked:
        return []
    text = (
        "It is not known whether some logs were written with the key of the digest, because no "
        "key ID was recorded by their version or given with the digest. With another key, the "
        "search finds nothing."
    )
    names = tuple(log.name for log in result.unchecked)
    return [Limit(topic=not_proved.DIGEST_KEY_TOPIC, text=text, logs=names)]


def _write_proofs(
    to: Path, log: LogCopies, main: LogCopies, key: NoteKey | None, records: Sequence[RequestRecord]
) -> None:
    to.mkdir(parents=True)
    lines = {record.seq: canonical.dump(record) for record in records}
    proofs: dict[int, prover.ProvedRecord] = {}
    if key is not None:
        (to / checkpoints.VKEY).write_text(f"{key}\n")
        for copy in reversed(log.used):
            wanted = [seq for seq in lines if seq not in proofs and copy.pruned <= seq]
            proofs.update(_prove(copy.folder, copy.signed, key, wanted))
    grounds = _signed_objects(main, records)
    for record in records:
        proved = proofs.get(record.seq)
        if proved is None or proved.record != lines[record.seq]:
            (to / f"{record.seq}{UNPROVED}").write_bytes(lines[record.seq] + b"\n")
            continue
        inputs = NO_PROVENANCE
        if isinstance(record, DecisionRecord):
            digests = (ref.sha for ref in (record.epoch, record.beat) if ref is not None)
            changes = (change for sha in ("trust", *digests) for change in grounds.get(sha, ()))
            inputs = provenance.select(changes, record)
        bundle = proof_bundle.make(proved.record, proved.proof, inputs)
        (to / f"{record.seq}{PROVED}").write_bytes(bundle)


def _prove(
    folder: Path, size: int, key: NoteKey, indexes: Sequence[int]
) -> Iterator[tuple[int, prover.ProvedRecord]]:
    """Yield the proofs that one copy of a log can give."""
    try:
        start, cosigned = log_start.read(folder), checkpoints.read_cosigned_raw(folder)
        sizes = {size} if cosigned is None else {size, checkpoints.verify(cosigned, key).size}
        lines = segments.first_lines(folder, start.boundary.segment, max(size - start.pruned, 0))
        roots = SubtreeRoots(start, lines, indexes, sizes)
    except ProtocolError:
        return  # The verification of the log reports the damage.
    for index in indexes:
        with suppress(ProtocolError, NotYetError, PrunedError):
            yield index, prover.prove_from_roots(folder, index, key, roots.run_root)


def _signed_objects(
    log: LogCopies, records: Sequence[RequestRecord]
) -> Mapping[str, Sequence[StateChangeRecord]]:
    """Return the records of the needed epochs and beats by digest, and of trust documents."""
    decisions = (record for record in records if isinstance(record, DecisionRecord))
    wanted = {ref.sha for one in decisions for ref in (one.epoch, one.beat) if ref is not None}
    found: dict[str, list[StateChangeRecord]] = {"trust": []}
    for copy in log.used:
        for change in provenance.state_changes(segments.remaining_lines(copy.folder)):
            if change.type == "trust":
                found["trust"].append(change)
            elif (sha256 := str(change.detail.get("sha256"))) in wanted:
                found[sha256] = [change]
    return found
