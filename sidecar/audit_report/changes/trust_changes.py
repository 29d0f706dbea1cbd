"""Describes new versions of the trust document. `policy/diff/trust_review.py` judges them."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

import msgspec

from sidecar.audit_report.changes.section import Change, ChangedValue
from sidecar.audit_report.period import Period
from sidecar.audit_report.record_ref import RecordRef
from sidecar.core import envelope
from sidecar.core.instant import WallMs
from sidecar.core.objects import signers, trust
from sidecar.core.objects.signers import SignedBy
from sidecar.core.objects.trust import Role, Trust
from sidecar.policy.diff.trust_review import review_trust, still_loosened


@dataclass(frozen=True, slots=True)
class AdoptedTrust:
    """A trust document of a governance log, with the time and the record of its adoption."""

    document: Trust
    at_ms: int
    record: RecordRef


def describe(adopted: AdoptedTrust, before: AdoptedTrust | None) -> Change:
    """Return the change from the version before, which is None if no governance log has it."""
    new = adopted.document
    change = Change(
        kind="trust",
        at_ms=adopted.at_ms,
        record=adopted.record,
        text=f"The authority adopted version {new.version} of the trust document.",
    )
    if before is None:
        doubt = f"no governance log has version {new.version - 1} of the trust document"
        return msgspec.structs.replace(change, looser="cannot tell", doubts=(doubt,))
    review = review_trust(before.document.body, new.body)
    return msgspec.structs.replace(
        change,
        values=(
            ChangedValue(name="version", old=str(new.version - 1), new=str(new.version)),
            *(ChangedValue(name=one.name, old=one.before, new=one.after) for one in review.changes),
        ),
        looser=review.looser.value,
        loosened=tuple(review.loosened.values()),
        doubts=review.doubts,
        signed_by=_root_signers(before.document, new),
    )


def still_weaker(documents: Mapping[int, AdoptedTrust], period: Period) -> Iterator[Change]:
    """Yield what versions loosened before a period, as far as it still held at its start."""
    earlier = {
        number: one for number, one in documents.items() if one.at_ms < (period.since_ms or 0)
    }
    for number, adopted in earlier.items():
        if (before := earlier.get(number - 1)) is None:
            continue
        old, newest = before.document.body, earlier[max(earlier)].document.body
        if kept := still_loosened(review_trust(old, adopted.document.body), old, newest):
            yield msgspec.structs.replace(describe(adopted, before), loosened=kept, doubts=())


def _root_signers(before: Trust, new: Trust) -> SignedBy:
    """Return the root keys that approved a version, as the version before it names them."""
    keys = before.usable_keys(Role.ROOT, WallMs(new.body.issued_at))
    signed = envelope.signed_by(trust.parse_envelope(new.raw)[0], keys)
    return signers.signed_by(before.body, Role.ROOT, signed)
