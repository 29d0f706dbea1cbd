"""Find the policies, route tables, profiles and service lists that some epochs name."""

from collections.abc import Iterable, Sequence
from contextlib import suppress

from msgspec import UNSET

from sidecar.authority.signing import service_entries
from sidecar.core.objects import services
from sidecar.core.objects.epoch import Predicate
from sidecar.core.objects.services import Entry
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError
from sidecar.core.rules import profile
from sidecar.core.rules.enforcement import FindBlob
from sidecar.runtime.sync.peer_reads import PeerLike


def list_named(predicates: Iterable[Predicate], find: FindBlob) -> dict[str, int]:
    """Return digest -> largest possible size of each blob that the epochs name.

    The blobs of entries are listed only as far as `find` has the service index and its parts.
    """
    sizes: dict[str, int] = {}
    for predicate in predicates:
        default = Entry(predicate.policy, predicate.routes, predicate.profile)
        sizes |= services.entry_sizes(default, profile.MAX_BYTES)
        if predicate.services is UNSET:
            continue
        sizes[predicate.services.sha256] = services.INDEX_MAX_BYTES
        with suppress(ProtocolError):
            for letter, part in services.parse_index(
                find(predicate.services.sha256) or b""
            ).items():
                if part not in sizes:  # successive epochs share most parts
                    sizes[part] = services.PART_MAX_BYTES
                    for entry in _entries(find(part), letter):
                        sizes |= services.entry_sizes(entry, profile.MAX_BYTES)
    return sizes


async def fetch_named(
    peers: Sequence[PeerLike], trust: Trust, predicates: Sequence[Predicate]
) -> dict[str, bytes]:
    """Return digest -> content of each blob that the epochs name, as far as the peers have it."""
    blobs: dict[str, bytes] = {}
    asked: set[str] = set()
    # An index names parts, and the parts name the files, so this takes up to three rounds.
    while new := {
        sha256: size
        for sha256, size in list_named(predicates, blobs.get).items()
        if sha256 not in asked
    }:
        asked |= new.keys()
        blobs |= await service_entries.read_sized(peers, trust, new)
    return blobs


def _entries(raw: bytes | None, letter: str) -> Iterable[Entry]:
    try:
        return services.parse_part(raw or b"", letter).values()
    except ProtocolError:
        return ()
