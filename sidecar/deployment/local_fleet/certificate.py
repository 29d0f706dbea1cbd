"""Make a self-signed certificate for the loopback address, for a test fleet with TLS.

Python's `ssl` cannot make certificates. The key is Ed25519, for which Epochgate has a library.

Source: RFC 5280 section 4.1; RFC 8410.
"""

import base64
import ipaddress
import ssl
from datetime import UTC, datetime, timedelta
from pathlib import Path

from nacl.signing import SigningKey

from sidecar.deployment.local_fleet.processes import HOST
from sidecar.runtime.host import clock, randomness, signer

LIFE = timedelta(days=90)  # so long that no sidecar warns of its end

_INTEGER, _BITS, _BYTES, _OID, _UTF8, _TIME = 0x02, 0x03, 0x04, 0x06, 0x0C, 0x17
_SEQUENCE, _SET, _IP_ADDRESS, _VERSION, _EXTENSIONS = 0x30, 0x31, 0x87, 0xA0, 0xA3
_ED25519, _COMMON_NAME, _ALT_NAME = b"\x2b\x65\x70", b"\x55\x04\x03", b"\x55\x1d\x11"
_LONG = 0x80  # from this size on, a length begins with the number of its bytes


def write(cert_file: Path, key_file: Path) -> None:
    """Write a new certificate and its key in PEM format. Only the owner can read the key."""
    seed = randomness.fresh_bytes(signer.SEED_BYTES)
    key = SigningKey(seed)
    algorithm = _der(_SEQUENCE, _der(_OID, _ED25519))
    common_name = _der(_SEQUENCE, _der(_OID, _COMMON_NAME), _der(_UTF8, b"Epochgate test fleet"))
    name = _der(_SEQUENCE, _der(_SET, common_name))
    addresses = _der(_SEQUENCE, _der(_IP_ADDRESS, ipaddress.ip_address(HOST).packed))
    alt_name = _der(_SEQUENCE, _der(_OID, _ALT_NAME), _der(_BYTES, addresses))
    start = datetime.fromtimestamp(clock.now().wall / 1000, UTC) - timedelta(minutes=1)
    dates = [_der(_TIME, f"{date:%y%m%d%H%M%S}Z".encode()) for date in (start, start + LIFE)]
    signed = _der(
        _SEQUENCE,
        _der(_VERSION, _der(_INTEGER, b"\2")),
        _der(_INTEGER, b"\1"),
        algorithm,
        name,
        _der(_SEQUENCE, *dates),
        name,
        _der(_SEQUENCE, algorithm, _der(_BITS, b"\0", bytes(key.verify_key))),
        _der(_EXTENSIONS, _der(_SEQUENCE, alt_name)),
    )
    cert = _der(_SEQUENCE, signed, algorithm, _der(_BITS, b"\0", key.sign(signed).signature))
    cert_file.write_text(ssl.DER_cert_to_PEM_cert(cert))
    private = _der(_SEQUENCE, _der(_INTEGER, b"\0"), algorithm, _der(_BYTES, _der(_BYTES, seed)))
    label, line = "PRIVATE KEY", base64.b64encode(private).decode()
    key_file.touch(mode=0o600)
    key_file.write_text(f"-----BEGIN {label}-----\n{line}\n-----END {label}-----\n")


def _der(tag: int, *parts: bytes) -> bytes:
    content = b"".join(parts)
    length = len(content).to_bytes((len(content).bit_length() + 7) // 8 or 1)
    if len(content) >= _LONG:
        length = bytes([_LONG + len(length)]) + length
    return bytes([tag]) + length + content
