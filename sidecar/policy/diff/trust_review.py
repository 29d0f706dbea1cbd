"""Decide whether a trust document is looser than an earlier one, and list all differences.

Rules:

* What makes it easier to sign is looser. For halts it is the reverse, because they only stop.
* A further key for root, epoch or resume is looser if no key of the role leaves with it. The effect
  of any other new key cannot be told, because the document does not prove who holds it.
* A renewal with the same lifetime is not looser, although it ends later.
* No text is escaped here.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from sidecar.core.objects.signers import ID_DIGITS, named_key
from sidecar.core.objects.trust import Floors, Limits, Quorum, Role, RoleKeys, TrustBody
from sidecar.policy.diff import directions, effect
from sidecar.policy.diff.directions import FieldChange
from sidecar.policy.diff.effect import EITHER, LOOSENS, NONE, TIGHTENS, Effect
from sidecar.policy.diff.findings import MARKS, Looser, time_text
from sidecar.runtime.config.units import show_duration

_OFFLINE_ROLES = (Role.ROOT, Role.EPOCH, Role.RESUME)
_SIGNED = {
    Role.ROOT: "a trust document",
    Role.EPOCH: "an epoch",
    Role.BEAT: "a lease",
    Role.HALT: "a halt",
    Role.RESUME: "the end of a halt",
    Role.LOG: "the governance log",
    Role.WITNESS: "a witnessed audit log",
}
_CLAUSES = {
    "quorum.r": "lets a sidecar serve if {after} instead of {before} peers agree",
    "quorum.w": "counts a write that {after} instead of {before} peers have stored",
    "limits.ttl_max_ms": "permits leases of {after} instead of {before}",
    "limits.skew_max_ms": "allows for a clock skew of only {after} instead of {before}",
    "limits.drift_ppm": "allows for a clock drift of only {after} instead of {before} ppm",
    "floors.epoch.seq": "lets a new sidecar accept epochs below {before}",
    "floors.halt": "lets a new sidecar accept a list of halts below number {before}",
}


@dataclass(frozen=True, slots=True)
class TrustChange:
    """One difference.

    Attributes:
        name: What differs, such as `epoch threshold`.
        before: The old value; None if there was none. Likewise `after`.
        effect: `loosens` if anything is relaxed, also if something else is restricted with it.
        loosened: For each part that is looser, its name and the end of "The trust document ...".
    """

    name: str
    before: str | None
    after: str | None
    effect: Effect
    loosened: tuple[tuple[str, str], ...] = ()

    @property
    def mark(self) -> str:
        """The effect in one word: looser, stricter, unclear or neutral."""
        return MARKS[self.effect]


@dataclass(frozen=True, slots=True)
class TrustReview:
    """All differences between two trust documents, except for the version and its links."""

    changes: tuple[TrustChange, ...]

    @property
    def loosened(self) -> dict[str, str]:
        """What is looser, each as the end of "The trust document ...", by a name for the part."""
        return dict(part for one in self.changes for part in one.loosened)

    @property
    def doubts(self) -> tuple[str, ...]:
        """Why differences cannot be judged, each as the end of "because ..."."""
        names = dict.fromkeys(one.name for one in self.changes if one.effect is EITHER)
        return tuple(
            f"the trust document does not show who holds a new {name.removesuffix(' joins')}"
            if name.endswith(" joins")
            else f"the change “{name}” of the trust document can work in either direction"
            for name in names
        )

    @property
    def looser(self) -> Looser:
        """`YES` if one difference loosens, and `NO` only if none of them can."""
        return Looser.YES if self.loosened else Looser.UNKNOWN if self.doubts else Looser.NO

    @property
    def verdict(self) -> str:
        """Whether the document is looser: `yes, it ...`, `no` or `cannot tell, because ...`."""
        if self.loosened:
            return f"yes, it {'; it '.join(self.loosened.values())}"
        return f"cannot tell, because {'; and '.join(self.doubts)}" if self.doubts else "no"


def review_trust(old: TrustBody, new: TrustBody) -> TrustReview:
    """Return what a later trust document changes."""
    changes = [*_expiry(old, new), *_settings(old, new)]
    for role in Role:
        changes += _role_changes(role, old, new)
    return TrustReview((*changes, *_key_changes(old, new), *_revocations(old, new)))


def still_loosened(review: TrustReview, previous: TrustBody, later: TrustBody) -> tuple[str, ...]:
    """Return what a document has loosened against `previous`, if a later one still does."""
    remaining = review_trust(previous, later).loosened
    return tuple(clause for part, clause in review.loosened.items() if part in remaining)


def _change(
    name: str, before: str | None, after: str | None, changing: Effect, clause: str, part: str = ""
) -> TrustChange:
    loosened = ((part or name, clause),) if changing is LOOSENS else ()
    return TrustChange(name, before, after, changing, loosened)


def _expiry(old: TrustBody, new: TrustBody) -> Iterator[TrustChange]:
    before_ms, after_ms = (max(0, one.expires - one.issued_at) for one in (old, new))
    if old.expires != new.expires:
        changing = TIGHTENS if new.expires < old.expires else NONE
        changing = LOOSENS if changing is NONE and after_ms > before_ms else changing
        clause = f"is valid for {show_duration(after_ms)} instead of {show_duration(before_ms)}"
        yield _change("expires", time_text(old.expires), time_text(new.expires), changing, clause)


def _settings(old: TrustBody, new: TrustBody) -> Iterator[TrustChange]:
    """Yield one change for each field that `directions.py` can judge, with its nested fields."""
    by_field: dict[str, list[FieldChange]] = {}
    for one in (*directions.changed_fields(old, new), *_floor_changes(old, new)):
        by_field.setdefault(one.path.partition(".")[0], []).append(one)
    for name, parts in by_field.items():
        loosened = tuple((one.path, _clause(one)) for one in parts if one.effect is LOOSENS)
        changing = LOOSENS if loosened else effect.combine(one.effect for one in parts)
        before, after = (describe(getattr(one, name)) for one in (old, new))
        yield TrustChange(name, before, after, changing, loosened)


def _clause(change: FieldChange) -> str:
    show = show_duration if change.path.endswith("_ms") else str
    if change.path.startswith("floors.beat."):
        return f"lets a new sidecar accept beats below {change.before} of one key"
    clause = _CLAUSES.get(change.path, f"relaxes {change.path} from {{before}} to {{after}}")
    return clause.format(before=show(change.before), after=show(change.after))


def _floor_changes(old: TrustBody, new: TrustBody) -> Iterator[FieldChange]:
    had, has = old.floors.epoch, new.floors.epoch
    if had and has and had.seq == has.seq and had != has:
        yield FieldChange("floors.epoch.sha256", had.sha256, has.sha256, EITHER)
    for key in sorted({*old.floors.beat, *new.floors.beat}):
        before, after = old.floors.beat.get(key), new.floors.beat.get(key)
        if before != after:
            can_sign = key in _signing_keys(new, Role.BEAT)
            changing = directions.lower_limit(before, after) if can_sign else NONE
            yield FieldChange(f"floors.beat.{key}", before, after, changing)


def _role(body: TrustBody, role: Role) -> RoleKeys:
    keys: RoleKeys = getattr(body.roles, role.value)
    return keys


def _signing_keys(body: TrustBody, role: Role) -> set[str]:
    return {*_role(body, role).keyids} - {one.keyid for one in body.revoked}


def _role_changes(role: Role, old: TrustBody, new: TrustBody) -> Iterator[TrustChange]:
    had, has = _role(old, role), _role(new, role)
    is_halt = role is Role.HALT
    if had.threshold != has.threshold:
        direction = directions.upper_limit if is_halt else directions.lower_limit
        changing = direction(had.threshold, has.threshold)
        keys = f"{has.threshold} {role.value} key{'s' * (has.threshold > 1)}"
        clause = f"needs {keys} instead of {had.threshold} for {_SIGNED[role]}"
        name = f"{role.value} threshold"
        yield _change(name, str(had.threshold), str(has.threshold), changing, clause)
    is_further = role in _OFFLINE_ROLES and _signing_keys(old, role) <= _signing_keys(new, role)
    for key in sorted({*had.keyids} ^ {*has.keyids}):
        if key in had.keyids:
            leaving = EITHER if is_halt else TIGHTENS
            yield TrustChange(f"{role.value} key leaves", str(named_key(key, old)), None, leaving)
            continue
        name = str(named_key(key, new))
        value = f"{name} {_end(new.keys[key].not_after) if key in new.keys else ''}".rstrip()
        clause = f"lets the further key {name} sign {_SIGNED[role]}"
        joining = LOOSENS if is_further else EITHER
        yield _change(
            f"{role.value} key joins", None, value, joining, clause, f"{role.value} {key}"
        )


def _key_changes(old: TrustBody, new: TrustBody) -> Iterator[TrustChange]:
    for key in sorted(old.keys.keys() & new.keys.keys()):
        for path, before, after, changing in directions.changed_fields(
            old.keys[key], new.keys[key]
        ):
            name = f"key {key[:ID_DIGITS]} {path.replace('_', ' ')}"
            if path != "not_after":
                yield TrustChange(name, before or None, after or None, changing)
                continue
            # A renewal moves the end of keys together with that of the document.
            is_renewal = None not in (before, after) and 0 < after - before <= (
                new.expires - old.expires
            )
            ending = NONE if is_renewal else changing
            if ending is not NONE and key in new.roles.halt.keyids:
                ending = EITHER
            clause = f"lets the key {named_key(key, new)} sign {_end(after) or 'without an end'}"
            yield _change(name, _end(before), _end(after), ending, clause)


def _revocations(old: TrustBody, new: TrustBody) -> Iterator[TrustChange]:
    had, has = ({one.keyid: one for one in body.revoked} for body in (old, new))
    for key in sorted(has.keys() - had.keys()):
        value = f"{named_key(key, old)} {has[key].reason}".rstrip()
        revoking = EITHER if key in old.roles.halt.keyids else TIGHTENS
        yield TrustChange("key revoked", None, value, revoking)
    for key in sorted(had.keys() - has.keys()):
        clause = f"no longer refuses the revoked key {key[:ID_DIGITS]}"
        yield _change("revocation dropped", key[:ID_DIGITS], None, LOOSENS, clause, key)
    for key in sorted(had.keys() & has.keys()):
        for path, before, after, changing in directions.changed_fields(had[key], has[key]):
            name = f"revocation of {key[:ID_DIGITS]} {path}"
            yield TrustChange(name, str(before), str(after), changing)


def describe(value: object) -> str:
    """Return the quorum, the limits, the floors or another field of a trust document as text."""
    match value:
        case Quorum():
            return f"{value.r} of {value.n} peers to run, {value.w} to commit a write"
        case Limits():
            ttl, skew = show_duration(value.ttl_max_ms), show_duration(value.skew_max_ms)
            return f"ttl at most {ttl}, skew {skew}, drift {value.drift_ppm}ppm"
        case Floors(epoch=mark):
            epoch = "-" if mark is None else f"{mark.seq} ({mark.sha256[:ID_DIGITS]})"
            beats = " ".join(f"{key[:ID_DIGITS]}={seq}" for key, seq in sorted(value.beat.items()))
            return f"epoch {epoch}, beats {beats or '-'}, halts {value.halt}"
        case _:
            return str(value)


def _end(not_after: int | None) -> str:
    return "" if not_after is None else f"until {time_text(not_after)}"
