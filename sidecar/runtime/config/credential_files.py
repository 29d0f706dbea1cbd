"""Load the passwords, tokens, certificates and private keys that a configuration names.

Each class has the files of one credential and loads them; `sidecar/runtime/host/credentials.py`
decides when. A file that cannot be used raises ValueError with the configuration key, the path, the
cause and, if it is not obvious, the solution. No message contains a secret.

Certificates of servers are verified in the same way under every version of Python:

* `caFile` replaces the certificates of the system.
* Each certificate in `caFile` is trusted, including intermediate ones (partial chains), as in Go
  and curl. Python does this by default since 3.13.
* VERIFY_X509_STRICT is off, so certificates without key identifiers are accepted. Python 3.13 turns
  it on by default, but many private certificate authorities issue such certificates, and an upgrade
  of Python must not cut off working peers. Signatures, names and dates are always checked.
"""

import re
import ssl
from dataclasses import dataclass
from pathlib import Path

from sidecar.core import expiry
from sidecar.runtime.config.as_written import pem
from sidecar.runtime.host import bounded_read, clock, file_kind, saved_text, x509
from sidecar.runtime.host.credentials import PartlyUsableError

SECRET_MAX = 4096  # characters

_CERTIFICATE = re.compile(rb"-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----")
_KEY = re.compile(rb"-----BEGIN (?:[A-Z0-9]+ )*PRIVATE KEY-----")
_DER = (b"\x30\x81", b"\x30\x82")  # an ASN.1 sequence of 128 bytes or more
_VERIFY = ssl.VERIFY_X509_TRUSTED_FIRST | ssl.VERIFY_X509_PARTIAL_CHAIN


@dataclass(frozen=True, slots=True)
class SecretFile:
    """A file that contains only a password or a token.

    Attributes:
        key: The configuration key: passwordFile, tokenFile or valueFile.
        path: The file.
    """

    key: str
    path: Path

    @property
    def files(self) -> tuple[Path, ...]:
        """The files to watch for changes."""
        return (self.path,)

    def load(self) -> str:
        """Return the secret without line ends, blank lines and a byte order mark.

        Spaces around a password are kept, because they may belong to it; see `Access.trimmed`.

        Raises:
            ValueError: The file cannot be read or contains something else.
        """
        raw = _read(self.key, self.path)
        try:
            lines = saved_text.decode(raw).split("\n")
        except UnicodeDecodeError:
            raise ValueError(f"{self.key} {self.path}: is not UTF-8 text") from None
        text = "\n".join(line for line in lines if line.strip()) or lines[0]
        if self.key != "passwordFile" or not text.isprintable():
            text = text.strip()
        wrong = _wrong_secret(text)
        if wrong:
            what = {"passwordFile": "the password", "valueFile": "the value"}.get(
                self.key, "the token"
            )
            raise ValueError(
                f"{self.key} {self.path}: must contain only {what}, in one line, but {wrong}"
            )
        return text


def _wrong_secret(text: str) -> str | None:
    if not text:
        return "is empty"
    if "\n" in text:
        return "has several lines"
    if len(text) > SECRET_MAX:
        return f"has more than {SECRET_MAX} characters"
    if not text.isprintable():
        return "contains a character that cannot be printed"
    return None


@dataclass(frozen=True, slots=True)
class TlsFiles:
    """The certificates and the key that a client uses for TLS.

    Attributes:
        ca: Certificates to trust; None: those of the system.
        cert: Client certificate with its chain, or None.
        key: Private key of the client certificate; None: `cert` contains it.
    """

    ca: Path | None = None
    cert: Path | None = None
    key: Path | None = None

    @property
    def files(self) -> tuple[Path, ...]:
        """The files to watch for changes."""
        system = ssl.get_default_verify_paths().cafile if self.ca is None else None
        paths = (self.ca, self.cert, self.key, None if system is None else Path(system))
        return tuple(path for path in paths if path is not None)

    def load(self) -> ssl.SSLContext:
        """Return a TLS context. Loading the certificates of the system takes 30 ms of CPU time.

        Raises:
            ValueError: A file cannot be used.
        """
        context = self.check()
        if self.ca is None:
            context.set_default_verify_paths()
            if not (context.cert_store_stats()["x509"] or ssl.get_default_verify_paths().capath):
                raise ValueError(
                    "caFile: must be set, because this system has no trusted certificates"
                )
        return context

    def check(self) -> ssl.SSLContext:
        """Return a context that trusts only `ca`, to check that the files can be used.

        Raises:
            ValueError: A file cannot be used.
        """
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # verifies certificate and host name
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        context.verify_flags = _VERIFY
        if self.ca is not None:
            _trust(context, self.ca)
        if self.cert is not None:
            _show(context, self.cert, self.key)
        return context


@dataclass(frozen=True, slots=True)
class ServerTlsFiles:
    """The certificate and the key that a server uses for TLS.

    Attributes:
        cert: The certificate with its chain.
        key: Its private key.
    """

    cert: Path
    key: Path

    @property
    def files(self) -> tuple[Path, ...]:
        """The files to watch for changes."""
        return (self.cert, self.key)

    def load(self) -> ssl.SSLContext:
        """Return a TLS context.

        Raises:
            ValueError: A file cannot be used.
        """
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        _show(context, self.cert, self.key)
        return context


class ServerContext(ssl.SSLContext):
    """A TLS context of a server, with facts about the files from which it was made.

    Attributes:
        pair: The chain and the private key of the server, as its files had them.
        validity: The time in which all certificates of this chain are valid.
        client_cas: The dates of each trusted CA of clients, by `x509.subject_and_key`.
    """

    pair: tuple[bytes, bytes]
    validity: x509.Validity
    client_cas: dict[tuple[bytes, ...], x509.Validity]


@dataclass(frozen=True, slots=True)
class ServerTls:
    """The section `tls` of a server that can also verify its clients.

    Attributes:
        cert: The certificate with its chain.
        key: Its private key; None: `cert` contains it.
        client_ca: The certificates that vouch for clients; None: no client is asked for one.
        requires_client_cert: Whether a client without a certificate is refused, given `client_ca`.
        trust_domain: The only SPIFFE trust domain whose IDs name a caller; None: any.
        alpn: The protocols that the server offers, the preferred one first.
    """

    cert: Path
    key: Path | None = None
    client_ca: Path | None = None
    requires_client_cert: bool = True
    trust_domain: str | None = None
    alpn: tuple[str, ...] = ("http/1.1",)

    @property
    def files(self) -> tuple[Path, ...]:
        """The files to watch for changes."""
        return tuple(path for path in (self.cert, self.key, self.client_ca) if path is not None)

    def load(self) -> ServerContext:
        """Return a new TLS context. Loading into one that is in use would keep its old CAs.

        Raises:
            ValueError: A file cannot be used.
        """
        context = self._new_context()
        context.pair = _show(context, self.cert, self.key)
        _check_first_certificate(self.cert)
        context.validity = x509.chain_validity(x509.from_pem(context.pair[0]))
        if self.client_ca is not None:
            _trust_clients(context, self.client_ca)
            newest = max(context.client_cas.values())
            _check_not_expired("clientCaFile", self.client_ca, "its newest CA", newest)
        return context

    def renew(self, previous: ServerContext) -> ServerContext:
        """Return the context for changed files.

        Raises:
            ValueError: A file cannot be used, or the new chain is not valid now and the old one is.
            PartlyUsableError: The same, but the CAs of clients have changed. Its context has these
                CAs and the previous pair, because a removed CA must lose its trust in any case.
        """
        try:
            context = self.load()
            if _is_valid_now(previous.validity):
                _check_valid_now(self.cert, context.validity)
        except ValueError as error:
            kept = self._with_previous_pair(previous)
            if kept is None or kept.client_cas == previous.client_cas:
                raise
            raise PartlyUsableError(str(error), kept) from None
        return context

    def _with_previous_pair(self, previous: ServerContext) -> ServerContext | None:
        """Return a context with the present CAs; None if their file is missing or damaged."""
        if self.client_ca is None:
            return None
        context = self._new_context()
        try:
            if _has_content(_read("clientCaFile", self.client_ca)):
                _trust_clients(context, self.client_ca)
        except ValueError:
            return None
        with pem.in_memory(previous.pair[0]) as chain, pem.in_memory(previous.pair[1]) as key:
            context.load_cert_chain(chain, key, password="")
        context.pair, context.validity = previous.pair, previous.validity
        return context

    def _new_context(self) -> ServerContext:
        """Return a context that has no certificate, and trusts no client."""
        context = ServerContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        context.options |= ssl.OP_NO_RENEGOTIATION
        context.set_alpn_protocols(self.alpn)
        context.client_cas = {}
        if self.client_ca is not None:
            is_required = self.requires_client_cert
            context.verify_mode = ssl.CERT_REQUIRED if is_required else ssl.CERT_OPTIONAL
            context.verify_flags = _VERIFY
            # A resumed session would skip the check of the client's certificate.
            context.options |= ssl.OP_NO_TICKET
            context.num_tickets = 0
        return context


def _trust_clients(context: ServerContext, ca: Path) -> None:
    _trust(context, ca, "clientCaFile")
    found = sorted(x509.from_pem(_read("clientCaFile", ca)), key=x509.parse_validity)
    context.client_cas = {x509.subject_and_key(der): x509.parse_validity(der) for der in found}


def _has_content(raw: bytes) -> bool:
    return any(line.strip()[:1] not in (b"", b"#") for line in pem.tidy(raw).splitlines())


def _is_valid_now(validity: x509.Validity) -> bool:
    return validity.not_before <= clock.now().wall < validity.not_after


def _check_valid_now(cert: Path, validity: x509.Validity) -> None:
    _check_not_expired("certFile", cert, "a certificate of the chain", validity)
    if not _is_valid_now(validity):
        date = expiry.format_date(validity.not_before)
        raise ValueError(f"certFile {cert}: the chain is valid only from {date} on")


@dataclass(frozen=True, slots=True)
class UpstreamTls:
    """The section `upstreamTls` of a sidecar.

    Attributes:
        server_name: The name that the certificate of the upstream must have.
        client: The CAs to trust, and the sidecar's own certificate.
        ports: First and last port of each range of upstreams that use TLS; none: all use it.
    """

    server_name: str
    client: TlsFiles = TlsFiles()
    ports: tuple[tuple[int, int], ...] = ()

    @property
    def files(self) -> tuple[Path, ...]:
        """The files to watch for changes."""
        return self.client.files

    def covers(self, port: int) -> bool:
        """Return whether the upstream with this port is reached with TLS."""
        return not self.ports or any(first <= port <= last for first, last in self.ports)

    def load(self) -> dict[str, ssl.SSLContext]:
        """Return a context for each of the protocols `http/1.1` and `h2`, which offers only that.

        Raises:
            ValueError: A file cannot be used.
        """
        contexts = {protocol: self.client.load() for protocol in ("http/1.1", "h2")}
        for protocol, context in contexts.items():
            context.options |= ssl.OP_NO_RENEGOTIATION
            context.set_alpn_protocols([protocol])
        if self.client.cert is not None:
            _check_first_certificate(self.client.cert)
        return contexts


def _check_first_certificate(cert: Path) -> None:
    """Refuse an expired certificate. Clients may know a way around an expired issuer."""
    found = x509.from_pem(_read("certFile", cert))
    if not found:
        raise ValueError(f"certFile {cert}: the file changes while it is read")
    _check_not_expired("certFile", cert, "the certificate", x509.parse_validity(found[0]))


def _check_not_expired(key: str, path: Path, what: str, validity: x509.Validity) -> None:
    if validity.not_after <= clock.now().wall:
        date = expiry.format_date(validity.not_after)
        raise ValueError(f"{key} {path}: {what} expired at {date}; renew it, or correct the clock")


def _trust(context: ssl.SSLContext, ca: Path, key: str = "caFile") -> None:
    raw = _read(key, ca)
    _check_pem(key, ca, raw, _CERTIFICATE, "certificate")
    try:
        # OpenSSL releases the GIL only if it reads the file itself.
        with pem.for_openssl(ca, raw) as file:
            context.load_verify_locations(cafile=file)
    except OSError as error:  # ssl.SSLError is one
        raise ValueError(f"{key} {ca}: contains a damaged certificate{_reason(error)}") from None


def _show(context: ssl.SSLContext, cert: Path, key: Path | None) -> tuple[bytes, bytes]:
    """Let a context present a certificate, and return its chain and its key."""
    chain = _read("certFile", cert)
    _check_pem("certFile", cert, chain, _CERTIFICATE, "certificate")
    name, path = ("certFile", cert) if key is None else ("keyFile", key)
    private = chain if key is None else _read(name, path)
    _check_pem(name, path, private, _KEY, "private key")
    if b"ENCRYPTED" in pem.tidy(private):
        how = "openssl pkey -in KEY -out PLAIN"
        raise ValueError(f"{name} {path}: is encrypted; remove the pass phrase: {how}")
    try:
        # Without a password argument, OpenSSL could ask for one on the terminal.
        with pem.for_openssl(cert, chain) as chain_file, pem.for_openssl(path, private) as key_file:
            context.load_cert_chain(chain_file, key_file, password="")
    except OSError as error:
        if getattr(error, "reason", None) == "KEY_VALUES_MISMATCH":
            wrong = f"does not belong to the certificate in {cert}"
        else:
            wrong = f"cannot be used with the certificate in {cert}{_reason(error)}"
        raise ValueError(f"{name} {path}: {wrong}") from None
    return chain, private


def _read(key: str, path: Path) -> bytes:
    try:
        return bounded_read.CREDENTIALS.read(path)
    except bounded_read.TooLargeError as error:
        raise ValueError(f"{key} {path}: {error.strerror}") from None
    except OSError as error:
        raise ValueError(f"{key} {path}: cannot be read: {error.strerror}") from None


def _check_pem(key: str, path: Path, raw: bytes, wanted: re.Pattern[bytes], what: str) -> None:
    raw = pem.tidy(raw)
    if not raw.strip():
        raise ValueError(f"{key} {path}: is empty")
    if not wanted.search(raw):
        missing = f"contains no {what} in PEM format (-----BEGIN ...)"
        if found := file_kind.recognize(path):
            missing += f"; it is {found.title}"
        elif raw.startswith(_DER):
            missing += "; it seems to be DER or PKCS #12, which openssl can convert to PEM"
        raise ValueError(f"{key} {path}: {missing}")
    if raw.count(b"-----BEGIN ") != raw.count(b"-----END ") or raw.count(b"-----") % 4:
        raise ValueError(f"{key} {path}: is incomplete: a line with -----END is missing")


def _reason(error: OSError) -> str:
    reason = getattr(error, "reason", None) or error.strerror
    return f" ({reason})" if reason and "_ssl.c" not in reason else ""
