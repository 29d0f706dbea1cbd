"""Finds out when the TLS certificates of peers, sinks and witnesses expire.

* The certificates of a server are read with a handshake of its own, after which no data is sent.
  A connection that is in use may be weeks old, and would not show that a certificate was renewed.
* Only a chain that verifies is listed, apart from its dates. The chain also tells which certificate
  of a bundle matters; bundles often contain expired ones that nothing depends on.
* The functions block. Do not call them in the event loop.

Source: RFC 5280 section 4.1; X.690 section 8.1.
"""

import base64
import re
import socket
import ssl
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from sidecar.core.expiry import Expiry, Kind, earliest_first
from sidecar.runtime.config.credential_files import TlsFiles
from sidecar.runtime.config.sections import AuthorityConfig, SidecarConfig
from sidecar.runtime.host import bounded_read, saved_text

TIMEOUT_S = 3.0

_PORTS = {"https": 443, "rediss": 6379}
_PEM = re.compile(r"-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----([^-]+)-----END")
_HAS_EXPIRED = 10  # X509_V_ERR_CERT_HAS_EXPIRED
_NO_CHECK_TIME = 0x200000  # X509_V_FLAG_NO_CHECK_TIME, for which Python has no name
_SEQUENCE, _UTC_TIME, _LONG_LENGTH = 0x30, 0x17, 0x80
_TEXTS = {  # the name, and what to do
    Kind.SERVER_CERTIFICATE: ("server certificate of", "Renew the certificate on the server."),
    Kind.CLIENT_CERTIFICATE: (
        "client certificate for",
        "Replace `certFile` and `keyFile`; no restart is needed.",
    ),
    Kind.CA_CERTIFICATE: (
        "CA certificate of",
        "Add the new CA to `caFile` or to the system's store, then renew the server's chain.",
    ),
}


class TlsServer(NamedTuple):
    """A server that a process reaches with TLS. `name`, such as `peer a`, contains no address."""

    name: str
    host: str
    port: int
    files: TlsFiles


class Validity(NamedTuple):
    """The dates of a certificate in milliseconds since 1970; it is ordered by its end."""

    not_after: int
    not_before: int


def tls_servers(config: SidecarConfig | AuthorityConfig) -> list[TlsServer]:
    """Return the peers, sinks and witnesses of a configuration that use TLS."""
    peers = config.sync.peers if isinstance(config, SidecarConfig) else config.peers
    servers = [
        TlsServer(f"peer {peer.id}", peer.host, peer.port, peer.tls_files)
        for peer in peers
        if peer.tls_files is not None
    ]
    if isinstance(config, SidecarConfig):
        for sink in config.audit.sinks:
            servers += _at_url(f"sink {sink.name}", sink.url or "", sink.tls_files)
        for number, witness in enumerate(config.audit.witnesses, start=1):
            servers += _at_url(f"witness {number}", witness.url, TlsFiles())
    return servers


def _at_url(name: str, url: str, files: TlsFiles | None) -> Iterator[TlsServer]:
    parts = urlsplit(url)
    if files is not None and parts.hostname and parts.scheme in _PORTS:
        yield TlsServer(name, parts.hostname, parts.port or _PORTS[parts.scheme], files)


def of_config(config: SidecarConfig | AuthorityConfig) -> list[Expiry]:
    """Return the certificates of all TLS servers of a configuration, the earliest first.

    For a server that cannot be reached or verified, only the local files are listed.
    """
    return earliest_first(
        entry
        for server in tls_servers(config)
        for entry in (of_files(server) | of_handshake(server)).values()
    )


def of_files(server: TlsServer) -> dict[Kind, Expiry]:
    """Return the entries of `certFile` and `caFile`, as far as these files can be read."""
    # A chain ends with its first certificate to expire, a bundle at the latest with its last.
    return _entries(server, {
        Kind.CLIENT_CERTIFICATE: min(_read_file(server.files.cert), default=None),
        Kind.CA_CERTIFICATE: max(_read_file(server.files.ca), default=None),
    })  # fmt: skip


def of_handshake(server: TlsServer) -> dict[Kind, Expiry]:
    """Return the entries of the chain that the server presents; none if the handshake fails."""
    try:
        context = server.files.load()  # not the shared context, whose checks must stay as they are
        try:
            chain = _handshake(server, context)
        except ssl.SSLCertVerificationError as error:
            if error.verify_code != _HAS_EXPIRED:
                raise
            context.verify_flags |= _NO_CHECK_TIME
            chain = _handshake(server, context)
        own, *issuers = map(parse_validity, chain)
    except (OSError, ValueError):
        return {}  # the connections that are in use report the cause
    first = min(issuers, default=own)
    return _entries(server, {Kind.SERVER_CERTIFICATE: own, Kind.CA_CERTIFICATE: first})


def _handshake(server: TlsServer, context: ssl.SSLContext) -> list[bytes]:
    with (
        socket.create_connection((server.host, server.port), TIMEOUT_S) as plain,
        context.wrap_socket(plain, server_hostname=server.host) as secured,
    ):
        chain = _verified_chain(secured)
        with suppress(OSError):
            secured.unwrap()  # servers log an error for a connection that ends without notice
        return chain


def _verified_chain(secured: Any) -> list[bytes]:  # noqa: ANN401 (its methods depend on Python)
    if hasattr(secured, "get_verified_chain"):
        return list(secured.get_verified_chain())
    chain = secured._sslobj.get_verified_chain()  # noqa: SLF001 (public since Python 3.13)
    return [ssl.PEM_cert_to_DER_cert(certificate.public_bytes()) for certificate in chain]


def _entries(server: TlsServer, found: dict[Kind, Validity | None]) -> dict[Kind, Expiry]:
    return {
        kind: Expiry(
            kind, f"{_TEXTS[kind][0]} {server.name}", dates.not_before, dates.not_after,
            f"New connections to {server.name} fail.", _TEXTS[kind][1],
        )
        for kind, dates in found.items()
        if dates is not None
    }  # fmt: skip


def _read_file(path: Path | None) -> Iterable[Validity]:
    if path is None:
        return ()
    try:
        with path.open("rb") as file:
            raw = file.read(bounded_read.CREDENTIALS.max_bytes)
        # The text between certificates can have any encoding.
        text = b"\n".join(saved_text.filled_lines(raw)).decode("latin-1")
        return [parse_validity(base64.b64decode(body)) for body in _PEM.findall(text)]
    except (OSError, ValueError):
        return ()  # `runtime/host/credentials.py` reports the cause


def parse_validity(der: bytes) -> Validity:
    """Return the dates of a certificate in DER.

    Raises:
        ValueError: the bytes are no certificate.
    """
    try:
        signed = _elements(_elements(der)[0][1])[0][1]
        # The sequences are: signature algorithm, issuer, validity, subject, public key.
        validity = [content for tag, content in _elements(signed) if tag == _SEQUENCE][2]
        start, end = (_parse_time(*element) for element in _elements(validity))
    except IndexError:
        raise ValueError("the certificate is incomplete") from None
    return Validity(not_after=end, not_before=start)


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
