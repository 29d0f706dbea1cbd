"""Cosignatures of witnesses, which confirm that a log only grows and that no record disappears.

A witness signs this text:

    cosignature/v1
    time 1679315147
    <the text of the checkpoint>

Rules:

* A trusted witness is identified by its public key alone. The key ID of a signature line is
  calculated from that key and the name on the line, so the names of witnesses need no
  configuration.
* Each key counts once, even if it signs under several names: the name is not part of the signed
  text.
* If a line names a trusted key and its signature is invalid, the whole note is refused.
* Witnesses may add a line with an ML-DSA-44 cosignature. It is ignored like that of an unknown key.

Source: C2SP tlog-cosignature v1.0.1 (Ed25519, 0x04) and signed-note v1.0.0.
"""

import base64
import binascii
import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from sidecar.core.envelope import PublicKey, verify
from sidecar.core.instant import WallMs
from sidecar.core.log import note
from sidecar.core.reason import ProtocolError, Reason

ALGORITHM = b"\x04"
ML_DSA_44 = b"\x06"  # not supported
TIME_LIMIT_S = 2**63  # exclusive
NAME_DIGITS = 16  # digits of the key ID at the end of a witness's name
_BLOB_BYTES = 4 + 8 + 64  # key id, time, signature


@dataclass(frozen=True, slots=True)
class WitnessPolicy:
    """The witnesses that may cosign, and how many of them must.

    Attributes:
        keys: Public key -> its expiry in milliseconds since 1970, or None if it does not expire.
        threshold: Required number of cosignatures.
    """

    keys: Mapping[PublicKey, int | None] = field(default_factory=dict)
    threshold: int = 1

    def usable(self, now: WallMs) -> frozenset[PublicKey]:
        """Return the keys that have not expired."""
        return frozenset(key for key, end in self.keys.items() if end is None or now < end)


NO_WITNESSES = WitnessPolicy()


@dataclass(frozen=True, slots=True)
class WitnessKey:
    """The public key of a witness, and the name under which it signs."""

    name: str
    public: PublicKey

    @property
    def id(self) -> bytes:
        """The 4 bytes at the start of each of its signatures."""
        body = self.name.encode() + b"\n" + ALGORITHM + self.public
        return hashlib.sha256(body).digest()[:4]

    def __str__(self) -> str:
        """Return the verifier key as text for other tools: `name+hex ID+base64`."""
        body = base64.b64encode(ALGORITHM + self.public).decode()
        return f"{self.name}+{self.id.hex()}+{body}"


def parse_key(text: str) -> WitnessKey:
    """Parse the verifier key of a witness, as `str(key)` returns it.

    Raises:
        ProtocolError: NONCANONICAL.
    """
    name, _, rest = text.partition("+")
    try:
        raw = base64.b64decode(rest.partition("+")[2], validate=True)
    except (binascii.Error, ValueError) as error:
        raise ProtocolError(Reason.NONCANONICAL, f"verifier key: {error}") from None
    if raw.startswith(ML_DSA_44):
        detail = "is an ML-DSA-44 key, which is not supported; use the Ed25519 key of this witness"
        raise ProtocolError(Reason.NONCANONICAL, detail)
    key = WitnessKey(name, PublicKey(raw[1:]))
    if not note.is_valid_name(name) or len(raw) != 1 + note.PUBLIC_BYTES or str(key) != text:
        raise ProtocolError(Reason.NONCANONICAL, "is not the Ed25519 verifier key of a witness")
    return key


@dataclass(frozen=True, slots=True)
class Cosignature:
    """A verified cosignature.

    Attributes:
        key: Key of the witness.
        time_s: Time of the signature by the clock of the witness, in seconds since 1970.
        signature: The signature, 64 bytes.
    """

    key: WitnessKey
    time_s: int
    signature: bytes

    @property
    def line(self) -> str:
        """The signature line for the note."""
        return note.signature_line(
            self.key.name, self.key.id + self.time_s.to_bytes(8, "big") + self.signature
        )


def witness_name(domain: str, key_id: str) -> str:
    """Return the name under which the witness of an authority signs."""
    return f"epochgate/{domain}/witness/{key_id[:NAME_DIGITS]}"


def signed_message(text: str, time_s: int) -> bytes:
    """Return the text that a witness signs.

    Args:
        text: Text of the checkpoint.
        time_s: Time of the signature in seconds since 1970.
    """
    return f"cosignature/v1\ntime {time_s}\n{text}".encode()


def find_cosignatures(raw: bytes, trusted: Iterable[PublicKey]) -> tuple[str, list[Cosignature]]:
    """Return the text of a note, and its cosignatures by trusted witnesses.

    The signature of the log itself is not verified here. Of each trusted key, only the first
    signature is returned. Lines of other keys are ignored.

    Args:
        raw: An untrusted note.
        trusted: Public keys of witnesses.

    Raises:
        ProtocolError: NONCANONICAL, OVERSIZE, or SIG_INVALID if a signature by a trusted key is
            invalid.
    """
    text, lines = note.split_signatures(raw)
    keys = tuple(trusted)
    cosignatures: dict[PublicKey, Cosignature] = {}
    for name, blob in lines:
        for key in (WitnessKey(name, public) for public in keys):
            if blob[:4] == key.id:
                cosignatures.setdefault(key.public, _verify(text, key, blob))
    return text, list(cosignatures.values())


def _verify(text: str, key: WitnessKey, blob: bytes) -> Cosignature:
    time_s = int.from_bytes(blob[4:12], "big")
    well_formed = len(blob) == _BLOB_BYTES and time_s < TIME_LIMIT_S
    if not well_formed or not verify(key.public, signed_message(text, time_s), blob[12:]):
        raise ProtocolError(Reason.SIG_INVALID, f"the cosignature of {key.name} is invalid")
    return Cosignature(key, time_s, blob[12:])
