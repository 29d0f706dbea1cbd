"""Finds out when the TLS certificates of peers, sinks, witnesses and the own port expire.

* The certificates of a server are read with a handshake of its own, after which no data is sent.
  A connection that is in use may be weeks old, and would not show that a certificate was renewed.
* Only a chain that verifies is listed, apart from its dates. The chain also tells which certificate
  of a bundle matters; bundles often contain expired ones that nothing depends on.
* The functions block. Do not call them in the event loop.
"""

import socket
import ssl
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

from sidecar.core.expiry import Expiry, Kind, earliest_first
from sidecar.runtime.config.credential_files import ServerContext, ServerTls, TlsFiles
from sidecar.runtime.config.sections import AuthorityConfig, SidecarConfig
from sidecar.runtime.host import bounded_read
from sidecar.runtime.host.x509 import Validity, from_pem, parse_validity, verified_chain

TIMEOUT_S = 3.0

_PORTS = {"https": 443, "rediss": 6379}
_HAS_EXPIRED = 10  # X509_V_ERR_CERT_HAS_EXPIRED
_NO_CHECK_TIME = 0x200000  # X509_V_FLAG_NO_CHECK_TIME, for which Python has no name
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
    """A server that a process reaches with TLS. `name`, such as `peer a`, contains no address.

    Without a `host`, nobody connects to it to read its certificates.
    """

    name: str
    host: str
    port: int
    files: TlsFiles


def tls_servers(config: SidecarConfig | AuthorityConfig) -> list[TlsServer]:
    """Return the peers, sinks, witnesses and upstreams of a configuration that use TLS."""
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
            servers += _at_url(f"witness {number}", witness.url, witness.tls_files)
        if (upstream := config.proxy.upstream_tls) is not None:
            # The sidecar connects to the service only for requests, so only the files are read.
            servers.append(TlsServer("the upstream", "", 0, upstream.client))
    return servers


def _at_url(name: str, url: str, files: TlsFiles | None) -> Iterator[TlsServer]:
    parts = urlsplit(url)
    if files is not None and parts.hostname and parts.scheme in _PORTS:
        yield TlsServer(name, parts.hostname, parts.port or _PORTS[parts.scheme], files)


def of_config(config: SidecarConfig | AuthorityConfig) -> list[Expiry]:
    """Return the certificates of all TLS servers of a configuration, the earliest first.

    For a server that cannot be reached or verified, only the local files are listed.
    """
    entries = [
        entry
        for server in tls_servers(config)
        for entry in (of_files(server) | of_handshake(server)).values()
    ]
    if (own := config.proxy.tls if isinstance(config, SidecarConfig) else config.tls) is not None:
        entries += of_own_files(own)
    return earliest_first(entries)


def of_own_port(context: ServerContext) -> list[Expiry]:
    """Return the entries of the certificates with which a port of this process serves TLS now."""
    return _own_entries(context.validity, max(context.client_cas.values(), default=None))


def of_own_files(settings: ServerTls) -> list[Expiry]:
    """Return the entries of the files of a section `tls`, as far as they can be read."""
    own = min(_read_file(settings.cert), default=None)
    return _own_entries(own, max(_read_file(settings.client_ca), default=None))


def _own_entries(own: Validity | None, client_ca: Validity | None) -> list[Expiry]:
    found = (
        (Kind.SERVER_CERTIFICATE, "tls.certFile", own),
        (Kind.CA_CERTIFICATE, "tls.clientCaFile", client_ca),
    )
    return [
        Expiry(
            kind,
            f"certificate in {key}",
            dates.not_before,
            dates.not_after,
            "Clients cannot connect.",
            f"Replace `{key}`; no restart is needed.",
        )
        for kind, key, dates in found
        if dates is not None
    ]


def of_files(server: TlsServer) -> dict[Kind, Expiry]:
    """Return the entries of `certFile` and `caFile`, as far as these files can be read."""
    # A chain ends with its first certificate to expire, a bundle at the latest with its last.
    return _entries(
        server,
        {
            Kind.CLIENT_CERTIFICATE: min(_read_file(server.files.cert), default=None),
            Kind.CA_CERTIFICATE: max(_read_file(server.files.ca), default=None),
        },
    )


def of_handshake(server: TlsServer) -> dict[Kind, Expiry]:
    """Return the entries of the chain that the server presents; none if the handshake fails."""
    if not server.host:
        return {}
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
        chain = verified_chain(secured)
        with suppress(OSError):
            secured.unwrap()  # servers log an error for a connection that ends without notice
        return chain


def _entries(server: TlsServer, found: dict[Kind, Validity | None]) -> dict[Kind, Expiry]:
    return {
        kind: Expiry(
            kind,
            f"{_TEXTS[kind][0]} {server.name}",
            dates.not_before,
            dates.not_after,
            f"New connections to {server.name} fail.",
            _TEXTS[kind][1],
        )
        for kind, dates in found.items()
        if dates is not None
    }


def _read_file(path: Path | None) -> Iterable[Validity]:
    if path is None:
        return ()
    try:
        with path.open("rb") as file:
            raw = file.read(bounded_read.CREDENTIALS.max_bytes)
        return [parse_validity(der) for der in from_pem(raw)]
    except (OSError, ValueError):
        return ()  # `runtime/host/credentials.py` reports the cause
