"""The fields that were added to signed objects, and the first version that can read each of them.

Sidecars and authorities refuse signed objects with unknown fields, because ignoring a requirement
could open the gate. A new field would therefore close the gates of older sidecars. So:

* A new field is optional, and is written only when it is used.
* It gets a row in `FEATURES`, and `sidecar.__version__` is raised. A test compares the types of all
  signed objects with those of the first release, and fails if a row is missing.
* Commands that sign look for these fields, and compare their versions with the running fleet.

Sidecars name their version in their reports. Beats have no such field, so an authority writes its
version next to each beat. This note is not signed, and only advises the person who signs.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from sidecar import __version__
from sidecar.core import canonical
from sidecar.core.canonical import Json
from sidecar.core.objects import epoch, halt, trust
from sidecar.core.objects.beat import BeatBody
from sidecar.core.rules import policy_body, routes

FIRST_VERSION = "0.1.0"

_VERSION = re.compile(r"([0-9]{1,6})\.([0-9]{1,6})\.([0-9]{1,6})(\+[0-9A-Za-z.-]{1,64})?")
_NAME = re.compile(r"[a-z0-9][a-z0-9._-]{0,62}")
_NOTE = re.compile(rb"([0-9]{1,16}) ([\x21-\x7e]{1,100})")


@dataclass(frozen=True, slots=True)
class Feature:
    """A field that the first release cannot read.

    Attributes:
        name: What the field is for, as a noun for messages.
        since: The first version that reads it.
        object_type: `_type` of the signed object, policy, route table or profile.
        path: The keys that lead to the field; `*` stands for each item of a list or a map. A
            last item `=text` stands for a new value of an old field, and `=!` for a value that is
            no `Name`. A first item `**` stands for any keys.
    """

    name: str
    since: str
    object_type: str
    path: tuple[str, ...]


SERVICE_ENTRIES = Feature(
    "entries for single services", "0.2.0", epoch.STATEMENT_TYPE, ("predicate", "services")
)
KEY_HOLDERS = Feature("names of key holders", "0.3.0", trust.TYPE, ("keys", "*", "holder"))
TRANSIENT_DRILLS = Feature("transient drills", "0.4.0", halt.TYPE, ("transient",))
COMPACTIONS = Feature("compactions of ended halts", "0.4.0", halt.TYPE, ("compaction",))
TOOL_HALTS = Feature("halts of tools", "0.5.0", halt.TYPE, ("scope", "kind", "=tool"))
_CALLER_PATHS = (
    (policy_body.TYPE, ("rules", "*", "callers")),
    (policy_body.TYPE, ("audit", "caller")),
    (policy_body.TYPE, ("**", "code", "*", "*", "=request.caller")),
    (routes.TYPE, ("attributes", "agent", "from")),
    (routes.TYPE, ("attributes", "tenant", "from")),
    (epoch.STATEMENT_TYPE, ("predicate", "scope", "tenants", "*", "=!")),
)
_MODEL_KEYS = ("=none", "any_content_type", "only_listed", "separator", "sources", "spelling")
_POLICY_PATHS = (
    *(("model", key) for key in _MODEL_KEYS),
    ("tools",),
    ("budgets", "tools"),
    ("rules", "*", "runs"),
    ("rules", "*", "stream_timeout_ms"),
)
_EACH_SOURCE = ("model", "sources", "*")
_SOURCES = "policies with sources of models, tools, runs or streamTimeout"
FEATURES = (
    SERVICE_ENTRIES,
    KEY_HOLDERS,
    TRANSIENT_DRILLS,
    COMPACTIONS,
    TOOL_HALTS,
    *(Feature("verified names of callers", "0.6.0", *where) for where in _CALLER_PATHS),
    *(Feature(_SOURCES, "0.5.0", policy_body.TYPE, path) for path in _POLICY_PATHS),
    *(
        Feature("routes that name their models", "0.5.0", routes.TYPE, ("routes", "*", key))
        for key in ("models", "only_model")
    ),
    *(
        Feature("sources of models in gRPC", "0.6.0", policy_body.TYPE, (*_EACH_SOURCE, key))
        for key in ("field", "grpc", "json")
    ),
    Feature("upstreams with HTTP/2", "0.6.0", routes.TYPE, ("upstreams", "*", "protocol")),
    Feature("exempt gRPC methods", "0.6.0", routes.TYPE, ("exempt", "*", "protocol")),
)
_OTHER_VARIANT = ("rollout", "otherwise")  # a policy within a policy


def features_in(objects: Iterable[bytes], known: Sequence[Feature] = FEATURES) -> list[Feature]:
    """Return the features that these objects use.

    Args:
        objects: Canonical bytes of payloads and of the blobs that they name.
        known: The features to look for.
    """
    used: dict[str, Feature] = {}
    for raw in objects:
        # An epoch can name thousands of blobs, and most of them need not be parsed.
        possible = [one for one in known if f'"_type":"{one.object_type}"'.encode() in raw]
        value = canonical.parse(raw, len(raw)) if possible else None
        for feature in possible:
            is_of_type = isinstance(value, Mapping) and value["_type"] == feature.object_type
            paths = (feature.path, _OTHER_VARIANT + feature.path)
            if is_of_type and any(_has_path(value, path) for path in paths):
                used.setdefault(feature.name, feature)
    return list(used.values())


def can_read(build: str, feature: Feature) -> bool:
    """Return whether a version reads a feature. An unknown version counts as the oldest."""
    return is_at_least(build, feature.since)


def is_at_least(build: str, version: str) -> bool:
    """Return whether a build has this version or a later one. An unknown build has not."""
    return _numbers(build) >= _numbers(version)


def build_note(beat: BeatBody) -> bytes:
    """Return the note that an authority of this version writes before a beat."""
    return f"{beat.issued_at} {__version__}".encode()


def authority_build(beat: BeatBody, notes: Iterable[bytes]) -> str:
    """Return the version of the authority that signed a beat.

    Args:
        beat: A verified beat.
        notes: The untrusted notes of its key, read after the beat. A note that is older than the
            beat was left behind before a downgrade.
    """
    matches = filter(None, (_NOTE.fullmatch(raw) for raw in notes))
    builds = [match[2].decode() for match in matches if int(match[1]) >= beat.issued_at]
    return min(builds, key=_numbers, default=FIRST_VERSION)


def _numbers(build: str) -> tuple[int, ...]:
    match = _VERSION.fullmatch(build)
    return () if match is None else tuple(int(number) for number in match.groups()[:3])


def _has_path(value: Json, path: tuple[str, ...]) -> bool:
    if not path:
        return True
    key, rest = path[0], path[1:]
    if key == "**":
        inner = value.values() if isinstance(value, Mapping) else value
        below = [] if isinstance(inner, bool | int | str | None) else list(inner)
        return _has_path(value, rest) or any(_has_path(item, path) for item in below)
    if key == "=!":
        return isinstance(value, str) and not _NAME.fullmatch(value)
    if key.startswith("="):
        return value == key[1:]
    if isinstance(value, Mapping):
        items = value.values() if key == "*" else [value[key]] if key in value else []
        return any(_has_path(item, rest) for item in items)
    return isinstance(value, list) and key == "*" and any(_has_path(item, rest) for item in value)
