"""Words what became weaker, once for the findings and the answers. `policy.diff` has decided it."""

from collections.abc import Iterator, Sequence
from typing import Literal, NamedTuple

from sidecar.audit_report.document import Report
from sidecar.audit_report.governed.section import EarlierLoosening, GovernedEpoch, Signer
from sidecar.audit_report.wording import holders, plural, time_text

CLAUSES_MAX = 5  # that one sentence names

_OBSERVES = "only observes the policy"  # observe mode has findings of its own, with its effect


class Weakening(NamedTuple):
    """One epoch, one version of the trust document, or one change of settings.

    Attributes:
        is_earlier: Whether it happened before the period, and still held when that began.
        text: What happened, as a sentence.
        signed: A sentence about who signed it; empty for settings.
        epoch: The number of the epoch; None for the others.
    """

    kind: Literal["policy-change", "trust-change", "settings-change"]
    at_ms: int
    is_earlier: bool
    text: str
    signed: str = ""
    epoch: int | None = None


def of_report(report: Report) -> list[Weakening]:
    """Return all weakenings but observe mode, the oldest first."""
    found = (*_of_epochs(report), *_of_trust(report), *_of_settings(report))
    return sorted(found, key=lambda one: one.at_ms)


def signed_by(signers: Sequence[Signer]) -> str:
    """Return a sentence about who signed an epoch or a trust document."""
    names = holders((signer.key_id, signer.text) for signer in signers)
    return f"It was signed by {names}." if names else "No signature of it was verified."


def _of_epochs(report: Report) -> Iterator[Weakening]:
    period, governed = report.summary.period, report.governed
    epochs: list[GovernedEpoch | EarlierLoosening] = [*governed.earlier]
    epochs += (epoch for epoch in governed.epochs if epoch.from_ms in period)
    for epoch in epochs:
        if clauses := [one for one in epoch.loosened if not one.startswith(_OBSERVES)]:
            is_earlier = isinstance(epoch, EarlierLoosening)
            when = _when(epoch.from_ms, is_earlier=is_earlier)
            text = f"The rules became less strict {when}: epoch {epoch.seq} {_joined(clauses)}."
            yield Weakening(
                "policy-change",
                epoch.from_ms,
                is_earlier,
                text,
                signed_by(epoch.signers),
                epoch.seq,
            )


def _of_trust(report: Report) -> Iterator[Weakening]:
    if report.changes is None:
        return
    for changes, is_earlier in ((report.changes.earlier, True), (report.changes.changes, False)):
        for change in changes:
            if change.kind == "trust" and change.loosened:
                when = _when(change.at_ms, is_earlier=is_earlier)
                text = f"The rules for keys and leases became less strict {when}: version "
                text += f"{change.values[0].new} of the trust document {_joined(change.loosened)}."
                keys = () if change.signed_by is None else change.signed_by.keys
                signed = signed_by([Signer(key.key_id, str(key)) for key in keys])
                yield Weakening("trust-change", change.at_ms, is_earlier, text, signed)


def _of_settings(report: Report) -> Iterator[Weakening]:
    if report.changes is None:
        return
    services = {log.name: log.service for log in report.logs.logs}
    for changes, is_earlier in ((report.changes.earlier, True), (report.changes.changes, False)):
        # A rollout makes the same change in each pod of a service.
        same: dict[tuple[str, tuple[str, ...]], list[int]] = {}
        for change in changes:
            if change.kind == "settings" and change.loosened:
                service = services.get(change.record.log) or change.record.log
                same.setdefault((service, change.loosened), []).append(change.at_ms)
        for (service, clauses), (first_ms, *others) in same.items():
            when = _when(first_ms, is_earlier=is_earlier)
            text = f"The settings of a gate became weaker {when}: the gate of {service} now "
            text += f"{_joined(clauses)}."
            text += f" This happened {len(others) + 1:,} times." if others else ""
            yield Weakening("settings-change", first_ms, is_earlier, text)


def _when(at_ms: int, *, is_earlier: bool) -> str:
    return f"{'before the period, ' if is_earlier else ''}on {time_text(at_ms)}"


def _joined(clauses: Sequence[str]) -> str:
    more = len(clauses) - CLAUSES_MAX
    rest = [f"has {plural(more, 'more such change')}"] if more > 0 else []
    return "; it ".join((*clauses[:CLAUSES_MAX], *rest))
