"""Read the public content of an authority's state folder, of a backup of it, or of an export.

    governance/, governance-*/   governance logs, as journals or as tiles
    instances/DAY.json           the lists of instances
    signed/DIGEST.json           envelopes of trust documents, epochs and orders
    blobs/DIGEST                 policies, routes, profiles and the service index

A state folder also has envelopes and blobs in `history/`, `kept/` and `authority.json`. An export
has only the four places above. Nothing is verified here except digests. All methods block.
"""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import cached_property
from pathlib import Path

from sidecar.authority import state_file
from sidecar.authority.instances import day_list
from sidecar.core import canonical, envelope
from sidecar.core.issuer import state
from sidecar.core.objects import epoch
from sidecar.core.reason import ProtocolError
from sidecar.runtime.host import bounded_read

LOG = "governance"
ASIDE = f"{LOG}-aside-"
SIGNED = "signed"
BLOBS = "blobs"
HISTORY = "history"
KEPT = "kept"
FILE_MAX_BYTES = 128 * 1024 * 1024  # twice the size of a segment
ENVELOPE_MAX_BYTES = 4 * epoch.MAX_BYTES

_CHECKPOINT = "checkpoint"
_BLOB_NAME = re.compile(r"(?:[0-9]+-blob-)?([0-9a-f]{64})")
_LOG_NAME = re.compile(rf"{LOG}(-[0-9a-z-]+)?")


def payload_digest(raw: bytes) -> str | None:
    """Return the digest of the signed bytes in an envelope, or None if it is no envelope."""
    try:
        return canonical.digest(envelope.parse(raw, epoch.MAX_BYTES).unverified_payload)
    except ProtocolError:
        return None


def envelope_path(folder: Path, sha256: str) -> Path:
    """Return where a governance folder keeps the envelope with this digest."""
    return folder / SIGNED / f"{sha256}.json"


class GovernanceFolder:
    """The public files of one authority. The authority may be running.

    Args:
        path: A state folder, a backup of one, or the output of `epochgate governance export`.
    """

    def __init__(self, path: Path) -> None:
        self.path = path

    @property
    def is_empty(self) -> bool:
        """Whether the folder contains nothing that an authority has written."""
        return not (self.logs() or self.instance_lists() or any(self.envelopes()))

    def logs(self) -> list[Path]:
        """Return the folders of the governance logs: the current one, then earlier ones."""
        return sorted(
            path
            for path in self.path.glob(f"{LOG}*")
            if _LOG_NAME.fullmatch(path.name) and (path / _CHECKPOINT).is_file()
        )

    def instance_lists(self) -> list[Path]:
        """Return the files with the lists of instances, the oldest first."""
        return day_list.find(self.path / day_list.FOLDER)

    def envelopes(self) -> Iterator[bytes]:
        """Yield the unverified envelopes of trust documents, epochs and orders, some repeatedly."""
        for pattern in (f"{SIGNED}/*.json", f"{HISTORY}/*-epoch-*", f"{KEPT}/*-epoch-*"):
            files = sorted(self.path.glob(pattern))
            yield from filter(None, (_read(file, ENVELOPE_MAX_BYTES) for file in files))
        raw = _read(self.path / state_file.FILE, state.MAX_BYTES) or b""
        with suppress(ProtocolError):
            stored = canonical.load(raw[state.DIGEST_LINE :], state.State, state.MAX_BYTES)
            current = "" if stored.epoch is None else stored.epoch.envelope
            yield from (text.encode() for text in (*stored.trusts, current, *stored.halts) if text)

    def blob(self, sha256: str) -> bytes | None:
        """Return the policy, routes or other blob with this digest, or None if it is not intact."""
        for file in self._blob_files.get(sha256, ()):
            raw = _read(file, epoch.BLOB_MAX_BYTES)
            if raw is not None and canonical.digest(raw) == sha256:
                return raw
        return None

    def copy(self, to: Path, blobs: Iterable[str] | None = None) -> None:
        """Copy the public files, and never a key, to a new folder.

        Args:
            to: The folder, which is created.
            blobs: Digests of the blobs to copy; None copies all. Missing ones are left out.

        Raises:
            OSError: a file cannot be read or written.
        """
        to.mkdir(parents=True, exist_ok=True)
        for name, content in self.public_files():
            _write(to / name, content)
        for sha256 in self._blob_files if blobs is None else blobs:
            if (blob := self.blob(sha256)) is not None:
                _write(to / BLOBS / sha256, blob)

    def public_files(self) -> Iterator[tuple[str, bytes]]:
        """Yield the name and content of each file of an export, except the blobs.

        The order suits a running authority: a file is read after the one that names it.
        """
        for log in self.logs():
            yield from self._read_files([log / _CHECKPOINT, log / "log.vkey"])
            yield from self._read_files(sorted((*log.glob("*.jsonl"), *log.glob("tile/**/*"))))
        yield from self._read_files(reversed(self.instance_lists()))
        sizes: dict[str, int] = {}
        for raw in self.envelopes():
            # Of two envelopes with the same signed bytes, the longer one has more signatures.
            if (sha256 := payload_digest(raw)) is not None and len(raw) > sizes.get(sha256, 0):
                sizes[sha256] = len(raw)
                yield str(envelope_path(Path(), sha256)), raw

    @cached_property
    def _blob_files(self) -> dict[str, list[Path]]:
        found: dict[str, list[Path]] = {}
        for file in (one for name in (BLOBS, HISTORY, KEPT) for one in self.path.glob(f"{name}/*")):
            if match := _BLOB_NAME.fullmatch(file.name):
                found.setdefault(match[1], []).append(file)
        return found

    def _read_files(self, files: Iterable[Path]) -> Iterator[tuple[str, bytes]]:
        inside = self.path.resolve()
        for file in files:
            name = file.relative_to(self.path)
            is_link = file.resolve() != inside / name  # a link could lead to a key
            if not is_link and (content := _read(file, FILE_MAX_BYTES)) is not None:
                yield str(name), content


def _read(file: Path, max_bytes: int) -> bytes | None:
    try:
        return bounded_read.Limit("this file", max_bytes).read(file) if file.is_file() else None
    except (FileNotFoundError, bounded_read.TooLargeError):  # a running authority moves files
        return None


def _write(file: Path, content: bytes) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(content)
