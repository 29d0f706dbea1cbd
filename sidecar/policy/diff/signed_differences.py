"""List the differences between two epochs from their signed fields and the files that these name.

Rules:

* A file counts only if it has the digest by which the epoch names it.
* A file that differs and cannot be read gives a finding with the effect `either`. Everything else
  is still compared.
* No field is ignored: one that this module does not know is compared as it is, with `either`.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import cache
from typing import Any

import msgspec
from msgspec import UNSET

from sidecar.authority.signing import epoch_diff
from sidecar.core import canonical
from sidecar.core.objects import epoch, services
from sidecar.core.objects.epoch import Predicate
from sidecar.core.objects.services import NO_ENTRY, Entry
from sidecar.core.reason import ProtocolError
from sidecar.core.rules import profile
from sidecar.core.rules.enforcement import FindBlob, find_entries
from sidecar.policy.diff.differences import Change
from sidecar.policy.diff.effect import EITHER, LOOSENS, NONE, TIGHTENS, Effect
from sidecar.policy.diff.findings import UNREAD, Finding
from sidecar.policy.diff.net_effect import CheckTexts, policy_changes, route_changes
from sidecar.runtime.config.units import show_duration

FILES = ("policy", "routes", "profile")
LEAD_MAX_MS = 3_600_000  # an epoch is valid a little before it is issued, for slow clocks

# These differ in every epoch, so a review prints their values instead of a difference.
_STATED = {"seq", "prev_sha256", "issued_at", "not_before", "not_after", "removes", "reason"}
_OF_FILES = {"policy.sha256", "policy.size", "routes.sha256", "routes.size", "profile", "services"}
_OF_PLANS = {
    "activation.mode",
    "scope.services",
    "scope.regions",
    "scope.tenants",
    "scope.instances",
    "runtime.image_digests",
    "runtime.code_sha256",
    "runtime.config_sha256",
    "runtime.model_digests",
    "enforcement",
    "telemetry.max_unacked_ms",
    "telemetry.max_diverged",
    "audit.max_checkpoint_age_ms",
    "audit.max_unacked_ms",
}
_COVERED = {*_STATED, *_OF_FILES, *_OF_PLANS, "trust"}
_TITLES = {"policy": "policy", "routes": "route table", "profile": "profile"}


class _UnreadError(Exception):
    """A file cannot be compared; the text says why."""


def checked_lookup(find: FindBlob) -> FindBlob:
    """Return a lookup for which bytes with another digest than the wanted one are missing."""

    @cache
    def checked(sha256: str) -> bytes | None:
        raw = find(sha256)
        return raw if raw is not None and canonical.digest(raw) == sha256 else None

    return checked


def compare_signed(
    old: Predicate, new: Predicate, find: FindBlob, check: CheckTexts | None = None
) -> list[Finding]:
    """Return all differences: first those of the default, then those of the entries."""
    shared = [*_plan_fields(old, new), *_dates(old, new), *_other_fields("", old, new)]
    return [
        *(Finding((), part, one) for part in FILES for one in _file(part, old, new, find, check)),
        *(Finding((), "epoch", one) for one in shared),
        *_entries(old, new, find, check),
    ]


def _plan_fields(old: Predicate, new: Predicate) -> Iterator[Change]:
    before, after = (epoch_diff.plan_from_epoch(one, b"", b"") for one in (old, new))
    tighter = {one.name for one in epoch_diff.compare_plans(after, before) if one.looser}
    for field in epoch_diff.compare_plans(before, after):
        effect = LOOSENS if field.looser else TIGHTENS if field.name in tighter else EITHER
        what = "removed" if field.after is None else "changed" if field.before else "added"
        yield Change(field.name, what, field.before or "", field.after or "", effect)


def _dates(old: Predicate, new: Predicate) -> Iterator[Change]:
    """Yield what the lifetime, which counts from `issued_at`, does not show."""
    before_ms, after_ms = (one.issued_at - one.not_before for one in (old, new))
    if after_ms > max(before_ms, LEAD_MAX_MS):
        where = "the time that the epoch is valid before it is issued"
        yield Change(where, "changed", show_duration(before_ms), show_duration(after_ms), LOOSENS)
    if old.trust != new.trust:
        texts = (f"version {one.trust.version} ({one.trust.sha256[:16]})" for one in (old, new))
        effect = NONE if new.trust.version > old.trust.version else EITHER
        yield Change("the trust document", "changed", next(texts), next(texts), effect)


def _other_fields(prefix: str, old: msgspec.Struct, new: msgspec.Struct) -> Iterator[Change]:
    for name in new.__struct_fields__:
        path, before, after = prefix + name, getattr(old, name), getattr(new, name)
        if before == after or path in _COVERED:
            continue
        if isinstance(before, msgspec.Struct) and isinstance(after, msgspec.Struct):
            yield from _other_fields(f"{path}.", before, after)
            continue
        effect = EITHER
        if path == "activation.supersedes":
            effect = TIGHTENS if after else LOOSENS
        yield Change(f"the field {path}", "changed", _text(before), _text(after), effect)


def _text(value: object) -> str:
    return "none" if value is UNSET or value is None else msgspec.json.encode(value).decode()


def _file(
    part: str, old: Predicate, new: Predicate, find: FindBlob, check: CheckTexts | None
) -> list[Change]:
    if getattr(old, part) == getattr(new, part):
        return []
    try:
        raws = _read(part, old, find), _read(part, new, find)
        return policy_changes(*raws, check) if part == "policy" else _COMPARE[part](*raws)
    except _UnreadError as error:
        why = str(error)
    except ProtocolError as error:
        why = f"this version cannot read the {_TITLES[part]} ({error.detail})"
    return [Change(part, UNREAD, "", why, EITHER)]


def _read(part: str, predicate: Predicate, find: FindBlob) -> bytes:
    """Return a file of an epoch; the built-in profile is empty."""
    named = getattr(predicate, part)
    if named == epoch.BASELINE:
        return b""
    raw, title = find(named.sha256), f"the {_TITLES[part]} sha256:{named.sha256}"
    if raw is None:
        raise _UnreadError(f"{title} is missing")
    if part == "profile" and profile.parse(raw).name != named.name:
        raise _UnreadError(f"{title} does not have the name {named.name}, which the epoch states")
    if part != "profile" and len(raw) != named.size:
        raise _UnreadError(f"{title} does not have {named.size} bytes, as the epoch states")
    return raw


def _compare_profiles(old: bytes, new: bytes) -> list[Change]:
    before, after = (profile.parse(raw) if raw else profile.BASELINE for raw in (old, new))
    changes = []
    for name in before.__dataclass_fields__:
        had, has = getattr(before, name), getattr(after, name)
        if name in ("sha256", "raw") or had == has:
            continue
        step = replace(before, **{name: has})
        effect: Effect = EITHER
        if name in ("name", "interval_ms", "publish_ms"):  # they describe, and require nothing
            effect = NONE
        elif profile.is_looser(before, step):
            effect = LOOSENS
        elif profile.is_looser(step, before):
            effect = TIGHTENS
        where = name if name == "name" else f"the setting {name}"
        changes.append(Change(where, "changed", _text(had), _text(has), effect))
    return changes or [Change("bytes", "changed", "", "", EITHER)]


_COMPARE: Mapping[str, Callable[[bytes, bytes], list[Change]]] = {
    "routes": route_changes,
    "profile": _compare_profiles,
}


def _entries(
    old: Predicate, new: Predicate, find: FindBlob, check: CheckTexts | None
) -> Iterator[Finding]:
    if old.services == new.services:
        return
    before, after = find_entries(old, find), find_entries(new, find)
    if before is None or after is None:
        seq = old.seq if before is None else new.seq
        why = f"the list of the services with an entry in epoch {seq} is missing or invalid"
        yield Finding((), "epoch", Change("entries", UNREAD, "", why, EITHER))
        return
    if new.services is not UNSET and new.services.count != len(after):
        why = f"the epoch states {new.services.count} entries, but its list has {len(after)}"
        yield Finding((), "epoch", Change("entries", UNREAD, "", why, EITHER))
    # Hundreds of services often get the same files, which are compared and listed only once.
    groups: dict[tuple[str, bool], list[str]] = {}
    for name in sorted({*before, *after}):
        if before.get(name) != after.get(name):
            is_served = not new.scope.services or name in new.scope.services
            entries = repr((before.get(name), after.get(name)))
            groups.setdefault((entries, is_served), []).append(name)
    for (_, is_served), names in groups.items():
        had, has = before.get(names[0], NO_ENTRY), after.get(names[0], NO_ENTRY)
        for part, change in _entry(old, new, (had, has), find, check):
            # Sidecars of a service outside the scope deny all requests, whatever its entry says.
            yield Finding(tuple(names), part, change if is_served else replace(change, effect=NONE))


def _entry(
    old: Predicate,
    new: Predicate,
    entries: tuple[Entry, Entry],
    find: FindBlob,
    check: CheckTexts | None,
) -> Iterator[tuple[str, Change]]:
    had, has = (", ".join(msgspec.to_builtins(one)) for one in entries)
    if had != has:
        what = "changed" if had and has else "added" if has else "removed"
        yield "epoch", Change("entry", what, had, has, NONE)
    before, after = services.apply_entry(old, entries[0]), services.apply_entry(new, entries[1])
    # What the service takes from the default in both epochs is listed there.
    own: dict[str, Any] = {
        name: getattr(after, name) for one in entries for name in msgspec.to_builtins(one)
    }
    after = msgspec.structs.replace(before, **own)
    for part in FILES:
        yield from ((part, change) for change in _file(part, before, after, find, check))
    for change in (*_plan_fields(before, after), *_other_fields("", before, after)):
        yield "epoch", change
