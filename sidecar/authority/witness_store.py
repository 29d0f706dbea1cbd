"""The last cosigned checkpoint of each audit log, in one file per log.

Rules:

* A file contains the key of the log and the cosigned checkpoint. It is used only if the key has
  signed the checkpoint, so damaged files and files under another name are detected.
* If the file of a log is damaged, the witness stops cosigning this log until a person repairs the
  file. Starting again without it could cosign a second history.
* If the files are deleted, the witness forgets the logs, and this cannot be detected. A witness
  that has lost its files needs a new key.
* Pods come and go, so the checkpoint of a log that has been idle for a week moves into a pack, a
  file in `idle/` that many logs share. It stays binding there, but no longer counts against the
  limit. A damaged pack stops the logs whose digests begin with its name.
* One service can take at most seven eighths of the room that the others leave, in number of logs
  and in space on the volume. A stolen pod can invent instances of its service, and must neither
  keep the new logs of other services out nor fill the volume of the authority.

Source: C2SP tlog-witness ("must persist the new checkpoint before responding").
"""

import contextlib
import hashlib
import re
import shutil
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

import msgspec

from sidecar.core import canonical
from sidecar.core.canonical import Sha256, Strict, Text
from sidecar.core.envelope import PublicKey
from sidecar.core.instant import NS_PER_MS
from sidecar.core.log import checkpoint, note
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.note import NoteKey
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.host import atomic_file

TYPE = "urn:epochgate:witnessed:v1"
MAX_BYTES = 2 * note.MAX_BYTES
LOGS_MAX = 65_536  # limits the disk usage if someone invents instances
LOG_DISK_BYTES = 4 * atomic_file.MARGIN_BYTES  # a file and its spare, with their reserved space
IDLE_MS = 7 * 24 * 3600 * 1000
PACKS = "idle"
PACK_LETTERS = 3  # of the digest of a log's name; a million logs make packs of about 150 KiB
SHARE_FACTOR = 7  # a service may have this many logs for each one that there is still room for

# `core/log/checkpoint.origin` makes these names. The suffixes for several processes are defined in
# `gate/workers/sidecar_with_workers.py`.
AUDIT_LOG = re.compile(
    r"epochgate/(?P<domain>[^/]+)/(?P<instance>(?P<service>.+)-[0-9a-f]{16})"
    r"(?:-follower|-worker-[0-9]{1,2})?"
)


class _File(Strict, frozen=True):
    type: str = msgspec.field(name="_type")
    origin: Text
    public: Sha256
    note: str


@dataclass(frozen=True, slots=True)
class WitnessedLog:
    """The state of one log.

    Attributes:
        key: Key of the log.
        note: The last cosigned checkpoint with both signatures, or None.
        latest: The parsed checkpoint, or None.
    """

    key: NoteKey
    note: bytes | None = None
    latest: Checkpoint | None = None


def log_digest(origin: str) -> str:
    """Return the SHA-256 of a log's name, hex, which identifies the log in URLs and file names."""
    return hashlib.sha256(origin.encode()).hexdigest()


def _service(origin: str) -> str:
    match = AUDIT_LOG.fullmatch(origin)
    return "" if match is None else match["service"]


def _open(name: str, raw: bytes) -> WitnessedLog:
    try:
        body = canonical.load(raw.removesuffix(b"\n"), _File, MAX_BYTES)
        key = NoteKey(body.origin, PublicKey(bytes.fromhex(body.public)))
        signed = body.note.encode()
        latest = checkpoint.parse(note.open_note(signed, {key.name: key}))
    except ProtocolError as error:
        raise ProtocolError(Reason.STATE_CORRUPT, error.detail) from None
    if body.type != TYPE or latest.origin != body.origin or log_digest(body.origin) != name:
        raise ProtocolError(Reason.STATE_CORRUPT, "is the file of another log")
    return WitnessedLog(key, signed, latest)


class WitnessStore:
    """The files of a witness.

    Args:
        folder: A folder for these files only, which is created if it is missing.

    Attributes:
        known_logs: Digests of the names of all logs that have a file of their own.

    Raises:
        OSError: the folder cannot be used.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.known_logs = {path.stem for path in folder.glob("*.json")}
        self._services: dict[str, str] = {}  # by the digest of the log's name; read when needed
        self._counts = Counter[str]()

    def has_room(self, origin: str) -> bool:
        """Return whether a new log is accepted. This blocks, so call it outside the event loop."""
        on_disk = shutil.disk_usage(self._folder).free // LOG_DISK_BYTES
        most = SHARE_FACTOR * min(LOGS_MAX - len(self.known_logs), on_disk)
        if len(self.known_logs) < most:
            return True
        for name in self.known_logs - self._services.keys():
            self._services[name] = service = self._read_service(name)
            self._counts[service] += 1
        return self._counts[_service(origin)] < most

    def _read_service(self, name: str) -> str:
        with contextlib.suppress(OSError, msgspec.DecodeError, UnicodeError):
            return _service(msgspec.json.decode(self._read(name), type=_File).origin)
        return ""

    def _read(self, name: str) -> bytes:
        return self.path(name).read_bytes()

    def path(self, name: str) -> Path:
        """Return the path of a log's file, by the digest of the log's name."""
        return self._folder / f"{name}.json"

    def pack_path(self, name: str) -> Path:
        """Return the path of the pack for a log, by the digest of the log's name."""
        return self._folder / PACKS / name[:PACK_LETTERS]

    def _read_pack(self, name: str) -> dict[str, bytes]:
        """Return the logs in a pack. Its first line is the digest of the others."""
        try:
            digest, _, lines = self.pack_path(name).read_bytes().partition(b"\n")
        except FileNotFoundError:
            return {}
        if digest != canonical.digest(lines).encode():
            raise ProtocolError(Reason.STATE_CORRUPT, "the digest does not match")
        pairs = (line.partition(b" ") for line in lines.splitlines(keepends=True))
        return {digest.decode(): raw for digest, _, raw in pairs}

    def list_idle(self, now_ms: int) -> list[str]:
        """Return the known logs whose files are old enough for a pack. This blocks."""
        idle = []
        for name in list(self.known_logs):
            with contextlib.suppress(OSError):  # the next request for this log reports it
                if self.path(name).stat().st_mtime_ns // NS_PER_MS <= now_ms - IDLE_MS:
                    idle.append(name)
        return idle

    def pack(self, name: str) -> None:
        """Move a known log into its pack. This blocks, and must not run beside `has_room`.

        Raises:
            ProtocolError, OSError: the log keeps its file.
        """
        raw = self._read(name)
        _open(name, raw)
        logs = self._read_pack(name) | {name: raw.removesuffix(b"\n") + b"\n"}
        lines = b"".join(b"%b %b" % (digest.encode(), line) for digest, line in logs.items())
        (self._folder / PACKS).mkdir(mode=0o700, exist_ok=True)
        atomic_file.sync_folder(self._folder)
        atomic_file.replace(self.pack_path(name), canonical.digest(lines).encode() + b"\n" + lines)
        self.path(name).with_suffix(".spare").unlink(missing_ok=True)
        self.path(name).unlink()
        self.known_logs.remove(name)
        if name in self._services:
            self._counts[self._services.pop(name)] -= 1

    def load(self, name: str) -> WitnessedLog | None:
        """Return the stored state of a log, or None. This blocks; call it outside the event loop.

        Args:
            name: Digest of the log's name.

        Raises:
            ProtocolError: STATE_CORRUPT.
            OSError: the file cannot be read.
        """
        raw = self._read(name) if name in self.known_logs else self._read_pack(name).get(name)
        return None if raw is None else _open(name, raw)

    def save(self, log: WitnessedLog) -> None:
        """Store a checkpoint before it is cosigned.

        This blocks, so call it outside the event loop.

        Raises:
            OSError: the new file may or may not be on the disk; the old one is never damaged.
        """
        assert log.note is not None, "nothing was cosigned"
        body = _File(
            type=TYPE, origin=log.key.name, public=log.key.public.hex(), note=log.note.decode()
        )
        name = log_digest(log.key.name)
        atomic_file.replace(self.path(name), canonical.dump(body) + b"\n", spare=True)
        self.known_logs.add(name)
