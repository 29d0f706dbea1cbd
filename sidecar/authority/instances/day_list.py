"""The list of the instances that reported to an authority on one day (UTC), as it is stored.

A list is a DSSE envelope with canonical JSON, signed by the log key of the authority. It names the
digest of the list before it, so a day that was removed or replaced is noticed. All times are in
milliseconds since 1970, on the clock of the authority.
"""

import os
import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import date, timedelta
from pathlib import Path
from typing import Annotated

import msgspec

from sidecar.core import canonical, envelope
from sidecar.core.canonical import Count, Name, Sha256, Strict, Text
from sidecar.core.envelope import KeyId, PublicKey
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.note import NoteKey
from sidecar.core.objects.report import Instance
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.host import bounded_read, signer

PAYLOAD_TYPE = "application/vnd.epochgate.instances.v1+json"
TYPE = "urn:epochgate:instances:v1"
FOLDER = "instances"
MAX_BYTES = 128 * 1024 * 1024  # more than the limits in `tracker.py` let a list grow to
FILE_MAX_BYTES = MAX_BYTES * envelope.OVERHEAD
DAY_MS = 86_400_000
WRITE_PERIOD_MS = 3_000
WRITE_PERIOD_MAX_MS = 60_000  # a long list is written less often

Day = Annotated[str, msgspec.Meta(pattern=r"\A[0-9]{4}-[0-9]{2}-[0-9]{2}\Z")]

_FIRST_DAY = date(1970, 1, 1)
_ENCODER = msgspec.json.Encoder(order="sorted")


class ListedLog(Strict, frozen=True):
    """An audit log, with the longest checkpoint that its instance has signed.

    The key of the instance signs all of its logs. `size` is 0 if no checkpoint was seen.
    `seen_ms` is when the authority first read this checkpoint.
    """

    origin: Text
    size: Count
    root: Sha256
    seen_ms: Count

    @property
    def checkpoint(self) -> Checkpoint:
        """The size and root as a checkpoint."""
        return Checkpoint(self.origin, self.size, bytes.fromhex(self.root))


class ListedInstance(Strict, frozen=True):
    """A sidecar. `public` is its Ed25519 key in hex, and `version` its release."""

    instance: Instance
    service: Name
    public: Sha256
    version: Text
    first_report_ms: Count
    last_report_ms: Count
    logs: tuple[ListedLog, ...]

    def log_key(self, log: ListedLog) -> NoteKey:
        """Return the key that verifies one of its logs."""
        return NoteKey(log.origin, PublicKey(bytes.fromhex(self.public)))


class Span(Strict, frozen=True):
    """The time from `since_ms` to `until_ms`."""

    since_ms: Count
    until_ms: Count


class Surplus(Strict, frozen=True):
    """Instances that a full list could not take, or not with all logs; `names` has the first."""

    count: Count
    names: tuple[Instance, ...]
    since_ms: Count
    until_ms: Count


class Previous(Strict, frozen=True):
    """The list before this one, and the digest of its signed bytes."""

    day: Day
    sha256: Sha256


class DayList(Strict, frozen=True):
    """The signed fields. `covered` has the times in which the authority read the reports."""

    type: str = msgspec.field(name="_type")
    domain: Name
    day: Day
    previous: Previous | None
    covered: tuple[Span, ...]
    instances: tuple[ListedInstance, ...]
    surplus: Surplus | None


_DECODER = msgspec.json.Decoder(DayList)


def day_of(wall_ms: int) -> str:
    """Return the day of a time, such as 2026-12-01."""
    return (_FIRST_DAY + timedelta(days=wall_ms // DAY_MS)).isoformat()


def start_of(day: str) -> int:
    """Return the time at which a day begins.

    Raises:
        ValueError: there is no such day.
    """
    return (date.fromisoformat(day) - _FIRST_DAY).days * DAY_MS


def is_day(text: str) -> bool:
    """Return whether a text names a day as `day_of` does."""
    with suppress(ValueError):
        return bool(re.fullmatch(r"[0-9]{4}-[0-9]{2}-[0-9]{2}", text)) and start_of(text) >= 0
    return False


def path_of(folder: Path, day: str) -> Path:
    """Return the file of a day in the folder of the lists."""
    return folder / f"{day}.json"


def find(folder: Path) -> list[Path]:
    """Return the files in the folder of the lists, the oldest first."""
    return sorted(path for path in folder.glob("*.json") if is_day(path.stem))


def sign(body: DayList, key: signer.Signer) -> bytes:
    """Return the envelope of a list."""
    # Equal to `canonical.dump`, which takes many times as long for thousands of instances.
    return signer.sign(PAYLOAD_TYPE, _ENCODER.encode(body), key)


def read(path: Path, domain: str, keys: Mapping[KeyId, PublicKey]) -> tuple[DayList, str]:
    """Verify the list in a file; return it with the digest of its signed bytes.

    Raises:
        ProtocolError: none of the keys has signed it, or it is not the list that its name says.
        OSError: the file cannot be read.
    """
    with bounded_read.open_regular(path) as file:
        size_bytes = os.fstat(file.fileno()).st_size
        if size_bytes > FILE_MAX_BYTES:
            raise ProtocolError(Reason.OVERSIZE, "it is larger than a list can be")
        # `read` reserves as much memory as it is asked for.
        sealed = envelope.parse(file.read(size_bytes), MAX_BYTES)
    if sealed.payload_type != PAYLOAD_TYPE:
        raise ProtocolError(Reason.TYPE_CONFUSION, "it is not a list of instances")
    if not envelope.signed_by(sealed, keys):
        if any(key in keys for key, _ in sealed.signatures):
            raise ProtocolError(Reason.SIG_INVALID, "it was changed after it was signed")
        raise ProtocolError(Reason.KEY_UNKNOWN, "its key is revoked, or is no log key")
    try:
        body = _DECODER.decode(sealed.unverified_payload)
    except (ValueError, RecursionError) as error:
        raise ProtocolError(Reason.TYPE_CONFUSION, str(error)) from None
    if (body.type, body.domain, body.day) != (TYPE, domain, path.stem):
        detail = f"it is the list of {body.day} for the domain {body.domain}"
        raise ProtocolError(Reason.TYPE_CONFUSION, detail)
    return body, canonical.digest(sealed.unverified_payload)
