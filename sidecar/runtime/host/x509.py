"""Reads the few fields of a certificate that Python's `ssl` does not offer. It verifies nothing.

Source: RFC 5280 section 4.1; X.690 section 8.1.
"""

import base64
import re
import ssl
from datetime import UTC, datetime
from typing import Any, NamedTuple

from sidecar.runtime.host import saved_text

_PEM = re.compile(r"-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----([^-]+)-----END")
_SEQUENCE, _UTC_TIME, _LONG_LENGTH = 0x30, 0x17, 0x80


class Validity(NamedTuple):
    """The dates of a certificate in milliseconds since 1970; it is ordered by its end."""

    not_after: int
    not_before: int


def chain_validity(chain: list[bytes]) -> Validity:
    """Return the time in which all certificates of a chain in DER are valid.

    Raises:
        ValueError: The chain is empty, or a certificate is damaged.
    """
    dates = [parse_validity(der) for der in chain]
    return Validity(min(one.not_after for one in dates), max(one.not_before for one in dates))


def from_pem(raw: bytes) -> list[bytes]:
    """Return the certificates in the content of a PEM file, in DER.

    Raises:
        ValueError: A certificate is damaged.
    """
    # The text between certificates can have any encoding.
    text = b"\n".join(saved_text.filled_lines(raw)).decode("latin-1")
    return [base64.b64decode(body) for body in _PEM.findall(text)]


def verified_chain(secured: Any) -> list[bytes]:  # noqa: ANN401 (its methods depend on Python)
    """Return the peer's chain in DER, up to the trusted certificate; none in a resumed session."""
    chain = secured._sslobj.get_verified_chain()  # noqa: SLF001 (public since Python 3.13)
    return [ssl.PEM_cert_to_DER_cert(certificate.public_bytes()) for certificate in chain or ()]


def parse_validity(der: bytes) -> Validity:
    """Return the dates of a certificate in DER.

    Raises:
        ValueError: The bytes are no certificate.
    """
    try:
        start, end = (_parse_time(*element) for element in _elements(_sequences(der)[2]))
    except IndexError:
        raise ValueError("the certificate is incomplete") from None
    return Validity(not_after=end, not_before=start)


def subject_and_key(der: bytes) -> tuple[bytes, ...]:
    """Return what identifies a certificate authority, even after its certificate was renewed.

    Raises:
        ValueError: The bytes are no certificate.
    """
    try:
        sequences = _sequences(der)
        return sequences[3], sequences[4]
    except IndexError:
        raise ValueError("the certificate is incomplete") from None


def _sequences(der: bytes) -> list[bytes]:
    """Return signature algorithm, issuer, validity, subject and public key."""
    signed = _elements(_elements(der)[0][1])[0][1]
    return [content for tag, content in _elements(signed) if tag == _SEQUENCE]


def _elements(der: bytes) -> list[tuple[int, bytes]]:
    """Return the tag and the content of each element in a row."""
    elements, at = [], 0
    while at < len(der):
        tag, length, at = der[at], der[at + 1], at + 2
        if length >= _LONG_LENGTH:
            end = at + length - _LONG_LENGTH
            length, at = int.from_bytes(der[at:end]), end
        elements.append((tag, der[at : at + length]))
        at += length
    return elements


def _parse_time(tag: int, content: bytes) -> int:
    text = content.decode("ascii")
    if tag == _UTC_TIME:
        text = ("19" if text >= "50" else "20") + text
    return int(datetime.strptime(text, "%Y%m%d%H%M%SZ").replace(tzinfo=UTC).timestamp()) * 1000
