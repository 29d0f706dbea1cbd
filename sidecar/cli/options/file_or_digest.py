"""Options of the form `FILE|sha256:DIGEST`: a policy, route table or profile.

A file is read and built here. An object from a peer must have the given digest and the right kind.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

import click

from sidecar.authority.signing import peer_objects
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError
from sidecar.core.rules import policy, profile, routes
from sidecar.core.rules.profile import BASELINE
from sidecar.policy.manifests import loader
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.runtime.sync.peer_reads import PeerLike

PREFIX = "sha256:"
METAVAR = "FILE|sha256:DIGEST"

_DIGEST = re.compile(r"[0-9a-f]{64}")


@dataclass(frozen=True, slots=True)
class ArtefactKind:
    """A kind of object that can be given as a file or a digest.

    Attributes:
        name: The name in messages, which is the name of the option as well.
        build: Reads a file and returns canonical bytes.
        check: Raises ProtocolError for bytes of another kind.
    """

    name: str
    build: Callable[[Path], bytes]
    check: Callable[[bytes], object]


POLICY = ArtefactKind("policy", loader.load_policy, policy.parse)
ROUTES = ArtefactKind("routes", loader.load_routes, routes.parse)
PROFILE = ArtefactKind("profile", loader.load_profile, profile.parse)

FileOrDigest = Path | str  # a file, a digest in hex, or the name of the built-in profile
BytesOrDigest = bytes | str | None  # canonical bytes, a digest in hex, or None without the option


class _FileOrDigestType(click.ParamType[FileOrDigest]):
    name = "artefact"

    def __init__(self, word: str = "") -> None:
        self._word = word  # a value that is neither a file nor a digest

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> FileOrDigest:
        if isinstance(value, Path):
            return value
        text = str(value)
        if text == self._word:
            return text
        if not text.startswith(PREFIX):
            return Path(text)
        digest = text.removeprefix(PREFIX).strip().lower()
        if not _DIGEST.fullmatch(digest):
            self.fail(f"{text[:80]!r} must be sha256: and 64 digits 0-9 a-f", param, ctx)
        return digest


ARTEFACT = _FileOrDigestType()
PROFILE_ARTEFACT = _FileOrDigestType(BASELINE.name)


def build_file(kind: ArtefactKind, named: FileOrDigest | None) -> BytesOrDigest:
    """Return the canonical bytes of a file; a digest and None are returned as they are.

    Raises:
        ResourceError: the file is wrong; it lists every problem.
        OSError: The file cannot be read.
    """
    return kind.build(named) if isinstance(named, Path) else named


async def fetch_artefact(
    peers: Sequence[PeerLike], trust: Trust, kind: ArtefactKind, sha256: str
) -> bytes:
    """Return the object with this digest from the peers.

    Raises:
        CeremonyError: no peer has it, or it is of another kind.
    """
    raw = (await peer_objects.read_blobs(peers, trust, (sha256,))).get(sha256)
    if raw is None:
        raise CeremonyError(
            f"no peer has {PREFIX}{sha256}; store it there (epochgate policy publish FILE), or use "
            f"--{kind.name} FILE"
        )
    try:
        kind.check(raw)
    except ProtocolError as error:
        raise CeremonyError(
            f"{PREFIX}{sha256} cannot be the {kind.name} of an epoch: {error.detail}"
        ) from None
    return raw
