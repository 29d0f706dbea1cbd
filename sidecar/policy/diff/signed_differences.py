"""List the differences between two epochs from their signed fields and the files that these name.

Rules:

* A file counts only if it has the digest by which the epoch names it.
* A file that differs and cannot be read gives a finding with the effect `either`. Everything else
  is still compared.
* `directions.py` has the effect of each field.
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
from sidecar.policy.diff import directions
from sidecar.policy.diff.differences import BYTES, Change
from sidecar.policy.diff.effect import EITHER, LOOSENS, NONE
from sidecar.policy.diff.findings import UNREAD, Finding
from sidecar.policy.diff.net_effect import CheckTexts, policy_changes, route_changes
from sidecar.runtime.config.units import show_duration

FILES = ("policy", "routes", "profile")
LEAD_MAX_MS = 3_600_000  # an epoch is valid a little before it is issued, for slow clocks

# The names under which `epoch_diff` writes the values of these fields for people.
_NAMES = {
    "activation.mode": "activation",
    "scope.services": "services",
    "scope.regions": "regions",
    "scope.tenants": "tenants",
    "scope.instances": "instances",
    "runtime.image_digests": "image",
    "runtime.code_sha256": "code",
    "runtime.config_sha256": "configuration",
    "enforcement": "enforcement",
    "telemetry.max_unacked_ms": "max unacked",
    "telemetry.max_diverged": "max diverged",
    "audit.max_checkpoint_age_ms": "log unsigned",
    "audit.max_unacked_ms": "log unacked",
}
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
    shared = [*_settings(old, new), *_dates(old, new)]
    return [
        *(Finding((), part, one) for part in FILES for one in _file(part, old, new, find, check)),
        *(Finding((), "epoch", one) for one in shared),
        *_entries(old, new, find, check),
    ]


def _settings(old: Predicate, new: Predicate) -> Iterator[Change]:
    """Yield the differences in the fields that name no file."""
    plans = [epoch_diff.plan_from_epoch(one, b"", b"") for one in (old, new)]
    effects = {"life": directions.upper_limit(*(plan.life_ms for plan in plans))}
    had, has = old.runtime.model_digests, new.runtime.model_digests
    for name in {*had, *has}:
        digests = had.get(name, UNSET), has.get(name, UNSET)
        effects[f"file {name}"] = directions.requirement(*digests)
    others = []
    for path, before, after, effect in directions.changed_fields(old, new):
        if path in _NAMES:
            effects[_NAMES[path]] = effect
        else:
            others.append(
                Change(f"the field {path}", "changed", _text(before), _text(after), effect)
            )
    for field in epoch_diff.compare_plans(*plans):
        what = "removed" if field.after is None else "changed" if field.before else "added"
        effect = effects.get(field.name, EITHER)
        yield Change(field.name, what, field.before or "", field.after or "", effect)
    yield from others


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
    before, after = (
        canonical.load(raw, profile.ProfileBody, profile.MAX_BYTES) if raw else None
        for raw in (old, new)
    )
    changes = []
    for path, had, has, effect in directions.changed_fields(before, after):
        if path == "name":
            names = (one or epoch.BASELINE.name for one in (had, has))
            changes.append(Change(path, "changed", _text(next(names)), _text(next(names)), effect))
        elif path != "type":
            changes.append(Change(f"the setting {path}", "changed", _text(had), _text(has), effect))
    return changes or [BYTES]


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
    for change in _settings(before, after):
        yield "epoch", change
