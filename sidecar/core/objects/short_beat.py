"""The short beat: the fields that change from beat to beat, and the signature, in 205 bytes.

Rules:

* A short beat is an encoding, and no second signed form. The reader combines it with the frame of a
  whole beat, gets the envelope that the authority has signed, and verifies that.
* The frame is everything else in a beat. A short beat names its frame by the start of a digest.
  That only saves a signature check: with a wrong frame, the signature is invalid.
* Bytes that are no short beat for a frame count as absent. The reader then reads the whole beat.
"""

import hashlib
import struct

import msgspec

from sidecar.core import canonical, envelope
from sidecar.core.envelope import Envelope, KeyId
from sidecar.core.objects import beat
from sidecar.core.objects.beat import BeatBody, FleetSummary
from sidecar.core.objects.trust import LogHead

FORM = 1
FRAME_ID_BYTES = 8
# form, frame, seq, issued_at, prev_sha256, fleet (root, size, expected, diverged), gov_log (size,
# root), signature
_LAYOUT = struct.Struct(">B8sQQ32s32sIIIQ32s64s")
BYTES = _LAYOUT.size

_CHANGING = ("seq", "issued_at", "prev_sha256", "fleet", "gov_log")
_NO_PREVIOUS = bytes(32)
# It writes what `canonical.dump` writes, without the checks that the fields here have passed.
_ENCODER = msgspec.json.Encoder(order="sorted")


def encode(whole: bytes) -> bytes:
    """Return the short form of the envelope of a beat, which its issuer has just signed."""
    sealed = envelope.parse(whole, beat.MAX_BYTES)
    body = canonical.load(sealed.unverified_payload, BeatBody, beat.MAX_BYTES)
    fleet, log = body.fleet, body.gov_log
    previous = _NO_PREVIOUS if body.prev_sha256 is None else bytes.fromhex(body.prev_sha256)
    return _LAYOUT.pack(
        FORM,
        Frame(body).id,
        body.seq,
        body.issued_at,
        previous,
        bytes.fromhex(fleet.root),
        fleet.size,
        fleet.expected,
        fleet.diverged,
        log.size,
        bytes.fromhex(log.root),
        dict(sealed.signatures)[KeyId(body.issuer)],
    )


def frame_id(short: bytes) -> bytes:
    """Return the ID of the frame that untrusted bytes name."""
    return short[1 : 1 + FRAME_ID_BYTES]


class Frame:
    """The fields of a whole beat that a short beat leaves out.

    Attributes:
        id: The start of the digest of the canonical body without the fields of a short beat.
    """

    __slots__ = ("_body", "id")

    def __init__(self, body: BeatBody) -> None:
        self._body = body
        fields = msgspec.to_builtins(body)
        kept = {name: value for name, value in fields.items() if name not in _CHANGING}
        kept["gov_log"] = {"origin": body.gov_log.origin}
        self.id = hashlib.sha256(canonical.encode(kept)).digest()[:FRAME_ID_BYTES]

    def rebuild(self, short: bytes) -> tuple[BeatBody, Envelope] | None:
        """Return the unverified beat that untrusted bytes stand for, or None if they don't fit."""
        if len(short) != BYTES:
            return None
        (
            form,
            frame,
            seq,
            issued_at,
            previous,
            root,
            size,
            expected,
            diverged,
            log_size,
            log_root,
            signature,
        ) = _LAYOUT.unpack(short)
        is_in_range = seq >= 1 and max(seq, issued_at, log_size) < canonical.INTEGER_LIMIT
        if form != FORM or frame != self.id or not is_in_range:
            return None
        body = msgspec.structs.replace(
            self._body,
            seq=seq,
            issued_at=issued_at,
            prev_sha256=None if previous == _NO_PREVIOUS else previous.hex(),
            fleet=FleetSummary(root=root.hex(), size=size, expected=expected, diverged=diverged),
            gov_log=LogHead(origin=self._body.gov_log.origin, size=log_size, root=log_root.hex()),
        )
        signatures = ((KeyId(body.issuer), signature),)
        return body, Envelope(beat.PAYLOAD_TYPE, _ENCODER.encode(body), signatures)
