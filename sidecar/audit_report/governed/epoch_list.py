"""Describe the epochs of a period: their times, files, signers, and what each one loosened."""

from collections.abc import Iterator, Sequence
from functools import cache

import msgspec
from msgspec import UNSET

from sidecar.audit_report.governed.known_epochs import KnownEpoch, KnownEpochs
from sidecar.audit_report.governed.section import (
    Document,
    EarlierLoosening,
    GovernedEpoch,
    ServiceEntry,
    Signer,
)
from sidecar.audit_report.period import Period
from sidecar.core import canonical
from sidecar.core.objects import epoch
from sidecar.core.objects.epoch import BASELINE, Predicate
from sidecar.core.objects.services import Entry
from sidecar.core.reason import ProtocolError
from sidecar.core.rules import enforcement
from sidecar.policy.diff.epoch_review import review_epoch, still_loosened

ENTRIES_MAX = 100  # listed for one epoch
CHANGES_MAX = 50  # listed for one epoch, of each of the two kinds
_UNKNOWN_CONTENT = "the content of the epoch is missing"


class EpochList:
    """Describes known epochs."""

    def __init__(self, known: KnownEpochs) -> None:
        self._known = known
        self._document = cache(self._read_document)

    def during(self, period: Period) -> Iterator[GovernedEpoch]:
        """Yield the epochs that were in force in a period or have decisions in it, oldest first."""
        ordered = sorted(self._known.by_digest.values(), key=lambda one: (one.seq, one.sha256))
        # An epoch without valid signatures replaces nothing, unless no epoch has any.
        has_signed = any(one.signed_by for one in ordered)
        following: dict[str, KnownEpoch] = {}
        waiting: list[KnownEpoch] = []
        for one in ordered:
            if one.signed_by or one.recorded_ms is not None or not has_signed:
                following |= {other.sha256: one for other in waiting if other.seq < one.seq}
                waiting = [other for other in waiting if other.seq == one.seq]
            waiting.append(one)
        for one in ordered:
            after = following.get(one.sha256)
            end_ms = None if one.predicate is None else one.predicate.not_after
            until_ms = _until_ms(after, end_ms, period)
            if one.first_decision_ms is not None or period.overlaps(
                one.from_ms, until_ms or end_ms
            ):
                yield self._describe(one, after, until_ms)

    def before(self, period: Period) -> Iterator[EarlierLoosening]:
        """Yield what epochs loosened before a period, as far as it still held at its start."""
        find, since_ms = self._known.blob, period.since_ms or 0
        earlier = [
            (one, one.predicate)
            for one in sorted(self._known.by_digest.values(), key=lambda one: one.seq)
            if one.predicate is not None and one.from_ms < since_ms
        ]
        earlier = [pair for pair in earlier if pair[0].signed_by] or earlier
        for one, predicate in earlier:
            if (previous := self._previous(predicate)) is None:
                continue
            review = review_epoch(predicate, previous, find)
            if review.loosened and (kept := still_loosened(review, previous, earlier[-1][1], find)):
                yield EarlierLoosening(one.seq, one.from_ms, _cut(kept), _signers(one))

    def _previous(self, predicate: Predicate) -> Predicate | None:
        known = self._known.by_digest.get(predicate.prev_sha256 or "")
        return None if known is None else known.predicate

    def _describe(
        self, one: KnownEpoch, after: KnownEpoch | None, until_ms: int | None
    ) -> GovernedEpoch:
        signed_by = one.signed_by
        is_of_sidecars = one.recorded_ms is None and (one.seen_ms or one.first_decision_ms)
        described = GovernedEpoch(
            seq=one.seq,
            sha256=one.sha256,
            source="sidecars" if is_of_sidecars else "governance log",
            from_ms=one.from_ms,
            until_ms=until_ms,
            first_decision_ms=one.first_decision_ms,
            last_decision_ms=one.last_decision_ms,
            signers=_signers(one),
            may_loosen=(_UNKNOWN_CONTENT,),
            threshold=None if signed_by is None else signed_by.threshold,
            keys=None if signed_by is None else signed_by.role_size,
            notes=tuple(self._list_notes(one, after)),
        )
        return described if one.predicate is None else self._add_content(described, one.predicate)

    def _list_notes(self, one: KnownEpoch, after: KnownEpoch | None) -> Iterator[str]:
        if one.recorded_ms is None:
            is_seen = one.seen_ms or one.first_decision_ms
            start = "a sidecar first recorded it" if is_seen else "it was issued"
            yield f"No verified governance log has this epoch, so it counts from when {start}."
        if one.predicate is None:
            yield "The inputs have the digest of this epoch, but not its content."
        elif one.signed_by is None:
            yield "Its signatures could not be verified with the trust documents of this report."
        if after is not None and after.seq > one.seq + 1:
            yield f"The next known epoch is {after.seq}, so this one may have ended earlier."
        if after is None and self._known.is_cut:
            yield "The logs name more unknown epochs than this list can hold."

    def _add_content(self, described: GovernedEpoch, predicate: Predicate) -> GovernedEpoch:
        find, notes = self._known.blob, [*described.notes]
        entries = enforcement.find_entries(predicate, find)
        if entries is None:
            notes.append("The list of the services with an entry is missing.")
        listed = sorted((entries or {}).items())[:ENTRIES_MAX]
        count = 0 if predicate.services is UNSET else predicate.services.count
        review = review_epoch(predicate, self._previous(predicate), find)
        return msgspec.structs.replace(
            described,
            not_after_ms=predicate.not_after,
            enforcement=enforcement.of_epoch(predicate, find),
            policy=self._document(predicate.policy.sha256),
            routes=self._document(predicate.routes.sha256),
            profile=self._document(predicate.profile.sha256),
            models=dict(predicate.runtime.model_digests),
            scope=predicate.scope.services,
            entries=tuple(self._describe_entry(predicate, *item) for item in listed),
            entries_left_out=count - len(listed),
            reason=predicate.reason or None,
            looser=review.looser.value,
            loosened=_cut(review.loosened),
            may_loosen=_cut(review.doubts),
            notes=tuple(notes),
        )

    def _describe_entry(self, predicate: Predicate, service: str, entry: Entry) -> ServiceEntry:
        policy, routes, profile = (
            None if named is UNSET else self._document(named.sha256)
            for named in (entry.policy, entry.routes, entry.profile)
        )
        word = enforcement.of_entry(predicate, entry, self._known.blob)
        models = None if entry.runtime is UNSET else dict(entry.runtime.model_digests)
        return ServiceEntry(service, word, policy, routes, profile, models)

    def _read_document(self, sha256: str) -> Document:
        if sha256 == BASELINE.sha256:
            return Document(sha256, BASELINE.name, is_kept=True)
        raw = self._known.blob(sha256)
        try:
            value = canonical.parse(raw or b"", epoch.BLOB_MAX_BYTES)
        except ProtocolError:
            value = None
        name = value.get("name") if isinstance(value, dict) else None
        return Document(sha256, name if isinstance(name, str) else None, is_kept=raw is not None)


def _signers(one: KnownEpoch) -> tuple[Signer, ...]:
    keys = () if one.signed_by is None else one.signed_by.keys
    return tuple(Signer(key.key_id, str(key)) for key in keys)


def _until_ms(after: KnownEpoch | None, end_ms: int | None, period: Period) -> int | None:
    if after is not None:
        return after.from_ms if end_ms is None else min(after.from_ms, end_ms)
    has_expired = end_ms is not None and period.until_ms is not None and end_ms < period.until_ms
    return end_ms if has_expired else None


def _cut(lines: Sequence[str]) -> tuple[str, ...]:
    rest = len(lines) - CHANGES_MAX
    return (*lines[:CHANGES_MAX], f"and {rest} more") if rest > 0 else tuple(lines)
