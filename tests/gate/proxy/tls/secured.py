"""A proxy with TLS, certificates for it and its clients, and clients from Python's `ssl`."""

import asyncio
import socket
import ssl
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from unittest import mock

import trustme
from cryptography import x509

from sidecar.runtime.config.credential_files import ServerTls
from sidecar.runtime.host import clock
from tests.gate.proxy.world import WAIT_S, Client, ManualClock, running

NAME = "localhost"
AGENT = "spiffe://example.org/agent"
V12, V13 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3


def _general_name(name):
    """trustme itself cannot put a URI into a certificate."""
    return x509.UniformResourceIdentifier(name) if "://" in name else x509.DNSName(name)


class Files:
    """A CA and a server certificate in a folder."""

    def __init__(self, folder):
        self.folder, self.ca = folder, trustme.CA()
        self.ca_file, self.client_ca_file = folder / "ca.crt", folder / "clients.crt"
        for file in (self.ca_file, self.client_ca_file):
            self.ca.cert_pem.write_to_path(file)
        self.server = self.issue(NAME)

    def issue(self, *names, ca=None, seconds_left=None):
        """Return a file with a new certificate, its chain and its key."""
        dates = {}
        if seconds_left is not None:
            dates["not_after"] = datetime.now(UTC) + timedelta(seconds=seconds_left)
        file = self.folder / f"{len(list(self.folder.iterdir()))}.pem"
        with mock.patch.object(trustme, "_identity_string_to_x509", _general_name):
            issued = (ca or self.ca).issue_cert(*names, **dates)
        issued.private_key_and_cert_chain_pem.write_to_path(file)
        return file

    def settings(self, *, mutual=False, **more):
        client_ca = self.client_ca_file if mutual else None
        return ServerTls(self.server, None, client_ca, alpn=("h2", "http/1.1"), **more)

    def client(self, certificate=None, version=V13, alpn=()):
        context = ssl.create_default_context(cafile=self.ca_file)
        context.options &= ~getattr(ssl, "OP_IGNORE_UNEXPECTED_EOF", 0)
        context.maximum_version = version
        if alpn:
            context.set_alpn_protocols(alpn)
        if certificate:
            context.load_cert_chain(certificate)
        return context


@asynccontextmanager
async def secured(settings, **changes):
    """Yield a running world whose clock begins at the real time, as OpenSSL sees it."""
    time = ManualClock()
    time.wall = clock.now().wall
    async with running(tls=settings, time=time, **changes) as world:
        yield world


async def connect(world, context, source=None):
    host, port = world.where
    options = {"ssl": context, "server_hostname": NAME}
    if host.startswith("/"):
        client = Client(*await asyncio.open_unix_connection(host, **options))
    else:
        local = (source, 0) if source else None
        client = Client(*await asyncio.open_connection(host, port, local_addr=local, **options))
    world.clients.append(client)
    return client


def blocking_socket(world, context, session=None):
    """Return a socket that raises an error if the data ends without close_notify. This blocks."""
    plain = socket.create_connection(world.where, WAIT_S)
    return context.wrap_socket(
        plain, server_hostname=NAME, suppress_ragged_eofs=False, session=session
    )


def read_to_end(sock):
    """Return all bytes, and whether close_notify has followed them. This blocks."""
    received = b""
    try:
        while piece := sock.recv(65536):
            received += piece
    except (ssl.SSLEOFError, ConnectionResetError):
        return received, False
    except ssl.SSLError as error:  # as Python 3.11.2 reports it
        if error.reason != "UNEXPECTED_EOF_WHILE_READING":
            raise
        return received, False
    return received, True


async def exchange(world, context, data):
    """Send bytes on a new connection, and return the result of `read_to_end`."""

    def run():
        with blocking_socket(world, context) as sock:
            sock.sendall(data)
            return read_to_end(sock)

    return await asyncio.to_thread(run)


def problems(world):
    return [problem for _, problem in world.observer.tls_failures]
