"""Get the governance folder of a running authority: a tar archive from its status port.

The status port serves the archive because it already shows the names of the instances, while
everybody may read the public port. The archive has no policies or routes, which can contain
confidential paths and headers. Commands read them from the peers.
"""

import re
import shutil
import tarfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import IO

from sidecar.authority.evidence.folder import FILE_MAX_BYTES, GovernanceFolder
from sidecar.core.reason import ProtocolError, Reason

PATH = "/v1/governance.tar"
PIECE_BYTES = 256 * 1024

_LAST = "complete"  # an empty file at the end, so that a cut archive is noticed
_NAME = re.compile(
    r"governance(-[0-9a-z-]{1,64})?/"
    r"(checkpoint|log\.vkey|[0-9]{8}\.jsonl|tile(/[0-9a-z]{1,8}(\.p)?){2,9})"
    r"|instances/[0-9-]{10}\.json|signed/[0-9a-f]{64}\.json"
)


def unpack(archive: IO[bytes], to: Path) -> None:
    """Write the files of an untrusted archive to a folder. This blocks.

    Raises:
        ProtocolError: it is not the complete archive of an authority.
        OSError: the archive cannot be read, or a file cannot be written.
    """
    with suppress(tarfile.TarError), tarfile.open(fileobj=archive, mode="r|") as opened:
        for member in opened:
            if member.name == _LAST:
                return
            is_known = member.isreg() and _NAME.fullmatch(member.name)
            content = opened.extractfile(member) if is_known else None
            if content is None or member.size > FILE_MAX_BYTES:
                raise ProtocolError(Reason.TYPE_CONFUSION, "the archive contains a foreign file")
            (to / member.name).parent.mkdir(parents=True, exist_ok=True)
            with (to / member.name).open("wb") as file:
                shutil.copyfileobj(content, file)
    raise ProtocolError(Reason.NONCANONICAL, "the answer is no complete archive")


def pack(folder: GovernanceFolder) -> Iterator[bytes]:
    """Yield the archive of a folder in pieces. This blocks."""
    for name, content in folder.public_files():
        if _NAME.fullmatch(name):
            yield _header(name, len(content))
            yield from (
                content[at : at + PIECE_BYTES] for at in range(0, len(content), PIECE_BYTES)
            )
            if padding := -len(content) % tarfile.BLOCKSIZE:
                yield bytes(padding)
    yield _header(_LAST, 0) + bytes(2 * tarfile.BLOCKSIZE)


def _header(name: str, size: int) -> bytes:
    member = tarfile.TarInfo(name)
    member.size = size
    return member.tobuf()
