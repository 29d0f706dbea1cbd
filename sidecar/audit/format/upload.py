"""The body of a request with which a sidecar sends records to a log store.

    signature, 128 hex digits
    header, one line of JSON
    the records, one per line, as they are in the segments

The key of the log signs everything after the first line, so only the sidecar that writes a log can
add to its copy. The name of a log contains the start of the ID of this key. Unknown fields of the
header are ignored, so that a store can be older than its sidecars.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated, Literal

import msgspec

from sidecar.audit.format import checkpoints, log_start
from sidecar.audit.format.log_start import LogStart
from sidecar.core import envelope
from sidecar.core.canonical import Count, Name, Text
from sidecar.core.log import note, record
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.note import NoteKey
from sidecar.core.objects import report
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.host.signer import Signer

CONTENT_TYPE = "application/vnd.epochgate.log-upload.v1"
MAX_BYTES = 1024 * 1024  # twice the size of the largest batch of a sidecar
RECORDS_MAX = 1024

_Segment = Annotated[int, msgspec.Meta(ge=0, lt=10**8)]  # their file names have eight digits
_ORIGIN = re.compile(r"epochgate/[^/]{1,253}/([a-z0-9][a-z0-9._-]{0,127})")


class Header(msgspec.Struct, frozen=True):
    """What a store needs besides the records.

    Attributes:
        key: Verifier key of the log.
        service: Name of the service of the sidecar.
        pod: Where the sidecar runs, for people.
        segments: For each record, the number of its segment.
        checkpoint: Content of this file of the log. It covers at least the records of the request.
        cosigned: Content of this file, if the log has it.
        base: Content of this file, if the log was pruned.
    """

    v: Literal[1]
    key: Text
    service: Name
    pod: Text
    segments: Annotated[tuple[_Segment, ...], msgspec.Meta(max_length=RECORDS_MAX)]
    checkpoint: str
    cosigned: str | None = None
    base: str | None = None


class Links(msgspec.Struct, frozen=True):
    """The fields that give a record its place. A store needs to understand no other field."""

    prev: str
    seq: Count


@dataclass(frozen=True, slots=True)
class Upload:
    """A request whose signatures have been verified.

    Attributes:
        header: The header.
        key: Key of the log.
        name: The last part of the name of the log. It is safe as the name of a folder.
        lines: The records without newlines; at least one.
        first: Place of the first record.
        checkpoint: The checkpoint in the header.
        cosigned: The cosigned checkpoint in the header, or None.
        start: Where the log of the sidecar starts now.
    """

    header: Header
    key: NoteKey
    name: str
    lines: Sequence[bytes]
    first: Links
    checkpoint: Checkpoint
    cosigned: Checkpoint | None
    start: LogStart


def encode(header: Header, lines: Sequence[bytes], signer: Signer) -> bytes:
    """Return the signed body of a request."""
    signed = b"\n".join([msgspec.json.encode(header), *lines, b""])
    return signer.sign(envelope.pae(CONTENT_TYPE, signed)).hex().encode() + b"\n" + signed


def open_upload(unverified_body: bytes) -> Upload:
    """Verify the body of a request.

    Raises:
        ProtocolError: the body is malformed, or the key of the log has not signed it.
    """
    first_line, _, signed = unverified_body.partition(b"\n")
    header_line, *lines = signed.removesuffix(b"\n").split(b"\n")
    try:
        signature = bytes.fromhex(first_line.decode("ascii"))
        header = msgspec.json.decode(header_line, type=Header)
    except (ValueError, RecursionError, msgspec.MsgspecError) as error:
        raise _malformed(f"no signature and header: {error}") from None
    key = note.parse_key(header.key)
    if not envelope.verify(key.public, envelope.pae(CONTENT_TYPE, signed), signature):
        raise _malformed("the key of the log has not signed this request")
    if not lines or len(lines) != len(header.segments):
        raise _malformed("the header does not name one segment for each record")
    first = parse_links(lines[0])
    checkpoint = checkpoints.verify(header.checkpoint.encode(), key)
    if checkpoint.size < first.seq + len(lines):
        raise _malformed("the checkpoint does not cover the records")
    cosigned = checkpoints.verify(header.cosigned.encode(), key) if header.cosigned else None
    start = log_start.parse(header.base.encode() if header.base else None)
    return Upload(
        header, key, _folder_name(key, header.service), lines, first, checkpoint, cosigned, start
    )


def parse_links(line: bytes) -> Links:
    """Return the place that a record claims.

    Raises:
        ProtocolError: the line is no record.
    """
    if len(line) > record.MAX_BYTES:
        raise _malformed("a line is longer than a record may be")
    try:
        return msgspec.json.decode(line, type=Links)
    except (ValueError, RecursionError, msgspec.MsgspecError) as error:
        raise _malformed(f"a line is no record: {error}") from None


def _folder_name(key: NoteKey, service: str) -> str:
    instance = report.instance_name(service, envelope.key_id(key.public))
    found = _ORIGIN.fullmatch(key.name)
    # With several workers, the name of the process follows that of the instance.
    if found is None or not f"{found[1]}-".startswith(f"{instance}-"):
        raise _malformed(f"the name of the log must begin with epochgate/DOMAIN/{instance}")
    return found[1]


def _malformed(detail: str) -> ProtocolError:
    return ProtocolError(Reason.NONCANONICAL, detail)
