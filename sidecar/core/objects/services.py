"""The service index: the services that have their own policy, routes, profile or runtime.

The policy, routes, profile and runtime in an epoch are the default. The *entry* of a service
replaces some of them for this service.

Rules:

* The epoch names the index by digest, and the index names up to 16 parts by digest. The signatures
  of the epoch therefore cover every entry, and the epoch has the same size for any number of them.
* The name of a service determines its part. A sidecar reads only this part, and knows from it that
  its service has this entry, or has none.
* Equal entries give equal bytes, so a part keeps its digest while other parts change.
"""

from collections.abc import Mapping
from typing import Annotated

import msgspec
from msgspec import UNSET, UnsetType

from sidecar.core import canonical
from sidecar.core.canonical import Name, Sha256, Strict
from sidecar.core.objects.epoch import (
    BASELINE,
    BLOB_MAX_BYTES,
    SERVICES_MAX,
    PolicyRef,
    Predicate,
    ProfileRef,
    RoutesRef,
    Runtime,
    ServicesRef,
)
from sidecar.core.reason import ProtocolError, Reason

INDEX_TYPE = "urn:epochgate:service-index:v1"
PART_TYPE = "urn:epochgate:services:v1"
INDEX_MAX_BYTES = 2 * 1024
PART_MAX_BYTES = BLOB_MAX_BYTES

_Letter = Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]\Z")]


class Entry(Strict, frozen=True):
    """What one service uses instead of the default. At least one field is present."""

    policy: PolicyRef | UnsetType = UNSET
    routes: RoutesRef | UnsetType = UNSET
    profile: ProfileRef | UnsetType = UNSET
    runtime: Runtime | UnsetType = UNSET


NO_ENTRY = Entry()


class IndexBody(Strict, frozen=True):
    """The digests of the parts. A letter is absent if none of its services has an entry."""

    type: str = msgspec.field(name="_type")
    parts: dict[_Letter, Sha256]


class PartBody(Strict, frozen=True):
    """The entries of all services with one letter."""

    type: str = msgspec.field(name="_type")
    services: dict[Name, Entry]


def part_letter(service: str) -> str:
    """Return the key of a service's part in the index: the first hex digit of its name's digest."""
    return canonical.digest(service.encode())[0]


def parse_index(raw: bytes) -> Mapping[str, str]:
    """Return letter -> digest of the part.

    Raises:
        ProtocolError: the bytes are no service index.
    """
    body = canonical.load(raw, IndexBody, INDEX_MAX_BYTES)
    if body.type != INDEX_TYPE:
        raise ProtocolError(
            Reason.TYPE_CONFUSION, f"_type is {body.type[:64]!r}, not a service index"
        )
    return body.parts


def parse_part(raw: bytes, letter: str) -> Mapping[str, Entry]:
    """Return service -> entry, for the part that the index lists under a letter.

    Raises:
        ProtocolError: the bytes are no such part.
    """
    body = canonical.load(raw, PartBody, PART_MAX_BYTES)
    if body.type != PART_TYPE:
        raise ProtocolError(
            Reason.TYPE_CONFUSION, f"_type is {body.type[:64]!r}, not {PART_TYPE!r}"
        )
    for service, entry in body.services.items():
        # Its sidecars would look in another part, find no entry, and enforce the default.
        if part_letter(service) != letter:
            raise ProtocolError(Reason.TYPE_CONFUSION, f"service {service} is in the wrong part")
        if entry == NO_ENTRY:
            raise ProtocolError(Reason.TYPE_CONFUSION, f"the entry of service {service} is empty")
    return body.services


def encode(entries: Mapping[str, Entry]) -> tuple[ServicesRef | UnsetType, tuple[bytes, ...]]:
    """Return the field `services` of an epoch with these entries, and the parts and the index.

    Raises:
        ProtocolError: sidecars would not accept the entries.
    """
    if not entries:
        return UNSET, ()
    if len(entries) > SERVICES_MAX:
        detail = f"{len(entries)} services have an entry, but the limit is {SERVICES_MAX}"
        raise ProtocolError(Reason.OVERSIZE, detail)
    groups: dict[str, dict[str, Entry]] = {}
    for service, entry in entries.items():
        groups.setdefault(part_letter(service), {})[service] = entry
    parts = {
        letter: canonical.dump(PartBody(type=PART_TYPE, services=group))
        for letter, group in sorted(groups.items())
    }
    for letter, raw in parts.items():
        parse_part(raw, letter)
    digests = {letter: canonical.digest(raw) for letter, raw in parts.items()}
    index = canonical.dump(IndexBody(type=INDEX_TYPE, parts=digests))
    return ServicesRef(sha256=canonical.digest(index), count=len(entries)), (*parts.values(), index)


def apply_entry(predicate: Predicate, entry: Entry) -> Predicate:
    """Return the fields of an epoch as they apply to the service with this entry."""
    own = {key: value for key, value in msgspec.structs.asdict(entry).items() if value is not UNSET}
    return msgspec.structs.replace(predicate, **own)


def entry_digests(entry: Entry) -> tuple[str, ...]:
    """Return the digests of the policy, routes and profile that peers must store for an entry."""
    named = (entry.policy, entry.routes, entry.profile)
    return tuple(one.sha256 for one in named if one is not UNSET and one != BASELINE)


def entry_sizes(entry: Entry, profile_max_bytes: int) -> dict[str, int]:
    """Return each of these digests with the size of its blob; a profile has only a limit."""
    sizes = {one.sha256: one.size for one in (entry.policy, entry.routes) if one is not UNSET}
    return {sha256: sizes.get(sha256, profile_max_bytes) for sha256 in entry_digests(entry)}


def changes_nothing(before: Predicate, after: Predicate) -> bool:
    """Return whether an epoch with entries requires the same of a service as an earlier epoch.

    Args:
        before: The earlier epoch, with the entry of the service applied.
        after: The later epoch, likewise.
    """
    if before.services is UNSET and after.services is UNSET:
        return False
    # Only the fields that may differ are listed, so that a field added later counts as a change.
    free = (
        "seq",
        "prev_sha256",
        "trust",
        "issued_at",
        "not_before",
        "not_after",
        "activation",
        "removes",
        "reason",
        "services",
    )
    aligned = msgspec.structs.replace(after, **{name: getattr(before, name) for name in free})
    return aligned == before and after.not_after >= before.not_after
