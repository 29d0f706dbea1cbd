"""Says which model, model files, policy, epoch and version a decision was made with.

* The record of a decision names only some of these. The others are in earlier records of the same
  process, or of the main process if a worker has decided.
* A measurement ends with its process, because files can be replaced while no sidecar runs.
* The records are not verified. The signatures of the epoch are, with the trust document of the time
  of the decision, if that is given or the given one descends from it.
"""

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import chain
from pathlib import Path

import msgspec

from sidecar.audit.format import log_start, segments
from sidecar.audit.read import journal_set, lookup, provenance, provenance_check
from sidecar.core import envelope
from sidecar.core.instant import WallMs
from sidecar.core.log import record
from sidecar.core.log.record import DecisionRecord, RolloutVariant, StateChangeRecord
from sidecar.core.objects import epoch, signers
from sidecar.core.objects import trust as trust_document
from sidecar.core.objects.signers import SignedBy
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError
from sidecar.core.wording import format_time_ms

PROCESS_TYPES = ("start", "runtime", "stop")

_WORKER_SUFFIX = re.compile(r"-worker-[0-9]+\Z")
_VARIANTS: dict[RolloutVariant, str] = {
    "within": "this pod was within the percentage, so the main rules of the policy decided",
    "otherwise": "this pod was outside the percentage, so the rules in rollout.otherwise decided",
}
_ABSENT = "was pruned, or is in a log that was not given"


class Circumstances(msgspec.Struct, frozen=True, kw_only=True):
    """What a decision was made with.

    Attributes:
        model: The model that the request asked for.
        model_files: Digests by name in `integrity.files`; None for one without a digest.
        changed_ms: When the same process next measured other model files.
        policy_sha256: None if the sidecar had no policy; likewise `epoch`.
        rollout: The variant of the policy that decided, if it has a rollout.
        cannot_tell: For each other field that lacks a value, the reason.
    """

    model: str | None
    model_files: dict[str, str | None] | None
    changed_ms: int | None
    policy_sha256: str | None
    epoch: int | None
    signed_by: SignedBy | None
    version: str | None
    rollout: RolloutVariant | None = None
    cannot_tell: dict[str, str]

    def rows(self) -> list[tuple[str, str]]:
        """Return labels and texts, which are not escaped yet."""
        told = {name: f"cannot tell, because {why}" for name, why in self.cannot_tell.items()}
        files = [
            f"{name}: {f'sha256:{digest}' if digest else told['model_files']}"
            for name, digest in (self.model_files or {}).items()
        ]
        if self.changed_ms is not None:
            files.append(f"the sidecar noticed a change at {format_time_ms(self.changed_ms)}")
        none = "none was in force"
        rows = [
            ("Model", self.model or told["model"]),
            ("Model files", "; ".join(files) or told["model_files"]),
            ("Policy", f"sha256:{self.policy_sha256}" if self.policy_sha256 else none),
            ("Rollout", "" if self.rollout is None else _VARIANTS[self.rollout]),
            ("Epoch", none if self.epoch is None else str(self.epoch)),
            ("Signed by", str(self.signed_by or told.get("signed_by", ""))),
            ("Version", f"Epochgate {self.version}" if self.version else told["version"]),
        ]
        return [(label, text) for label, text in rows if text]


def find(
    decision: DecisionRecord,
    logs: Iterable[Path],
    trust: Trust | None,
    unverified: Iterable[bytes] = (),
) -> Circumstances:
    """Read the logs of the sidecar of a decision, which may be among those of other sidecars.

    `unverified` may have versions of the trust document from before `trust`.

    Raises:
        ProtocolError: AUDIT_CHAIN_BREAK if a segment is missing.
        OSError: a log cannot be read.
    """
    names = ("", decision.inst, _main_log(decision))  # a log without a checkpoint has no name
    own = [log for log in logs if journal_set.claimed_name(log) in names]
    lines = chain.from_iterable(map(segments.lines, own))
    changes = provenance.state_changes(lines, ("trust", "epoch", *PROCESS_TYPES))
    found = since_last_gap(decision, changes, own)
    if trust is not None:
        recorded = (one.detail.get("envelope") for one in found if one.type == "trust")
        raws = (*unverified, *(text.encode() for text in recorded if isinstance(text, str)))
        trust = _trust_of_that_time(decision, trust, raws)
    return select(decision, found, trust)


def _trust_of_that_time(decision: DecisionRecord, trust: Trust, raws: Iterable[bytes]) -> Trust:
    """Go back from a trusted document to that of a decision. Each names the digest of the last."""
    earlier: dict[str | None, Trust] = {}
    for raw in raws:
        with suppress(ProtocolError):
            body = trust_document.parse_unverified(raw)
            document = trust_document.parse(raw, WallMs(body.issued_at))
            earlier[document.sha256] = document
    while trust.version > (decision.trust_v or trust.version) and trust.body.prev_sha256 in earlier:
        trust = earlier[trust.body.prev_sha256]
    return trust


def since_last_gap(
    decision: DecisionRecord, changes: Iterable[StateChangeRecord], logs: Sequence[Path]
) -> list[StateChangeRecord]:
    """Leave out the measurements of an old copy if pruned records after it may have newer ones."""
    name = _main_log(decision)
    copies = [log for log in logs if journal_set.claimed_name(log) == name]
    gap_ends = (
        first
        for first in (log_start.read(log).pruned for log in copies)
        if first
        and (name != decision.inst or first <= decision.seq)
        and not any(any(lookup.lines_between(log, first - 1, first)) for log in copies)
    )
    end = max(gap_ends, default=0)
    return [
        one
        for one in changes
        if one.inst != name or one.seq >= end or one.type not in PROCESS_TYPES
    ]


def select(
    decision: DecisionRecord, changes: Iterable[StateChangeRecord], trust: Trust | None
) -> Circumstances:
    """Return what these records, in any order, say about a decision."""
    names = (decision.inst, _main_log(decision))
    own = sorted((one for one in changes if one.inst in names), key=lambda one: one.seq)
    before, after = _of_main_process(decision, own)
    starts = (one for one in own if one.type == "start" and one.boot == decision.boot)
    start = next(chain(starts, (one for one in before if one.type == "start")), None)
    version = None if start is None else start.detail.get("version")
    model = (decision.annotations or {}).get(record.MODEL_ANNOTATION) or None
    files, why_no_files = _model_files(before, after)
    is_known = files is not None and any(files.values())
    changed = (one.ts for one in after if one.type == "runtime" and _files_in(one) != files)
    signed_by, why_no_signers = _signers(decision, own, trust)
    whys = {
        "model": None if model else _why_no_model(decision, start),
        "model_files": why_no_files,
        "signed_by": why_no_signers,
        "version": None if version else f"the record of the sidecar's start {_ABSENT}",
    }
    return Circumstances(
        model=model,
        model_files=files,
        changed_ms=next(changed, None) if is_known else None,
        policy_sha256=decision.policy_sha,
        rollout=decision.rollout or None,
        epoch=decision.epoch.seq if decision.epoch else None,
        signed_by=signed_by,
        version=str(version) if version else None,
        cannot_tell={name: why for name, why in whys.items() if why},
    )


def _main_log(decision: DecisionRecord) -> str:
    return _WORKER_SUFFIX.sub("-follower", decision.inst)


def _of_main_process(
    decision: DecisionRecord, changes: Sequence[StateChangeRecord]
) -> tuple[list[StateChangeRecord], list[StateChangeRecord]]:
    """Return the records of the process that measured, before and after a decision."""
    name = _main_log(decision)
    main = [one for one in changes if one.inst == name and one.type in PROCESS_TYPES]
    if name == decision.inst:
        boot, earlier = decision.boot, [one for one in main if one.seq < decision.seq]
    else:  # Only the clock relates the logs of two processes.
        earlier = [one for one in main if one.ts <= decision.ts]
        if not earlier or earlier[-1].type == "stop":
            return [], []
        boot = earlier[-1].boot
    last = earlier[-1].seq if earlier else -1
    process = [one for one in main if one.boot == boot]
    return [one for one in process if one.seq <= last], [one for one in process if one.seq > last]


def _files_in(measurement: StateChangeRecord) -> dict[str, str | None]:
    models = measurement.detail.get("models")
    pairs = models.items() if isinstance(models, dict) else ()
    return {name: digest if isinstance(digest, str) else None for name, digest in pairs}


def _model_files(
    before: Sequence[StateChangeRecord], after: Sequence[StateChangeRecord]
) -> tuple[dict[str, str | None] | None, str | None]:
    """Return the files at the time of a decision, and why any of them are not known."""
    measured = [_files_in(one) for one in before if one.type == "runtime"]
    later = [_files_in(one) for one in after if one.type == "runtime"]
    if {} in (*measured[-1:], *later[:1]):
        return None, "the sidecar measured none; its setting integrity.files is empty"
    if measured:
        why = "the sidecar was still reading these files, or could not read them"
        return measured[-1], None if all(measured[-1].values()) else why
    if any(one.type == "start" for one in before):
        return None, "the sidecar had not measured them since its start"
    return None, f"the record of their measurement {_ABSENT}"


def _why_no_model(decision: DecisionRecord, start: StateChangeRecord | None) -> str:
    settings = None if start is None else start.detail.get("settings")
    is_recorded = settings.get("spec.audit.requestedModel") if isinstance(settings, dict) else None
    if str(is_recorded).lower() == "false":
        return "the sidecar ran with audit.requestedModel: false"
    if record.RUNS_ANNOTATION in (decision.annotations or {}):
        return "the rule says that this request runs no model, so none is recorded"
    return "the record names none; the request named none, or the sidecar did not read it"


def _signers(
    decision: DecisionRecord, changes: Sequence[StateChangeRecord], trust: Trust | None
) -> tuple[SignedBy | None, str | None]:
    """Return who signed the epoch of a decision, or why this is not known."""
    if decision.epoch is None:
        return None, None
    envelopes = provenance.select(changes, decision)
    if envelopes.epoch is None:
        return None, f"the record with the signed epoch {_ABSENT}"
    why = "no trust document was given to check the signatures with"
    if trust is not None and trust.version > (decision.trust_v or trust.version):
        why = (
            f"the sidecar had version {decision.trust_v} of the trust document, and later ones may "
            "have other keys and names; give that version with --trust"
        )
        trust = None
    if trust is not None:
        try:
            return provenance_check.epoch_signers(decision, envelopes, trust), None
        except ProtocolError as error:
            why = (
                f"version {trust.version} of the given trust document does not confirm the "
                f"signatures ({error.reason.code}), and the sidecar had version {decision.trust_v}"
            )
    with suppress(ProtocolError):
        key_ids = dict(envelope.parse(envelopes.epoch.encode(), epoch.MAX_BYTES).signatures)
        bodies = () if trust is None else (trust.body,)
        why += f"; the epoch names the keys {signers.name_keys(sorted(key_ids), *bodies)}"
    return None, why
