"""Explains why a peer can't be used, and what to do about it.

These texts go to logs, `/v1/state` and terminals. They contain no address and no secret. Text from
a peer is quoted, escaped and shortened. Code decides by `PeerFault`, never by these texts.

Source: OpenSSL, x509_vfy.h and sslerr.h; Redis, prefixes of error replies.
"""

import socket
import ssl

QUOTED_LETTERS = 80  # maximum length of quoted text

_UNKNOWN_AUTHORITY = (
    "the peer's certificate is signed by an unknown authority; put that authority's certificate "
    "into caFile"
)
_OTHER_NAME = (
    "the peer's certificate is for another name; use a name from the certificate in the url of the "
    "peer, or issue a certificate for this one"
)
_CERTIFICATE = {  # by OpenSSL's X509_V_ERR number
    2: _UNKNOWN_AUTHORITY,
    9: "the peer's certificate is not valid yet; check the clocks of both machines",
    10: "the peer's certificate, or that of its authority, has expired; renew it on the peer",
    18: _UNKNOWN_AUTHORITY,
    19: _UNKNOWN_AUTHORITY,
    20: _UNKNOWN_AUTHORITY,
    21: _UNKNOWN_AUTHORITY,
    62: _OTHER_NAME,
    64: _OTHER_NAME,
}

# Keys are parts of OpenSSL's error names, because the whole names differ between versions.
_HANDSHAKE = {
    "CERTIFICATE_REQUIRED": "the peer requires a client certificate; set certFile and keyFile",
    "ALERT_UNKNOWN_CA": "the peer does not know the authority of our certificate; check certFile",
    "ALERT_CERTIFICATE_EXPIRED": "our certificate has expired; renew certFile",
    "ALERT_BAD_CERTIFICATE": "the peer refused our certificate; check certFile",
    "ALERT_CERTIFICATE_UNKNOWN": "the peer refused our certificate; check certFile",
    "ALERT_HANDSHAKE_FAILURE": (
        "the peer ended the TLS handshake; it may require a client certificate (certFile, keyFile)"
    ),
    "ALERT_PROTOCOL_VERSION": "the peer does not offer TLS 1.2 or later",
    "UNSUPPORTED_PROTOCOL": "the peer does not offer TLS 1.2 or later",
    "WRONG_VERSION_NUMBER": "the peer does not speak TLS on this port; use its TLS port or redis://",
    "RECORD_LAYER_FAILURE": "the peer does not speak TLS on this port; use its TLS port or redis://",
}

CLOSED_AFTER_HANDSHAKE = (
    "the peer closed the connection right after the TLS handshake; it may require another client "
    "certificate (certFile, keyFile)"
)

SELECT_DENIED = (
    "the peer refused to select database {db} (NOPERM); remove /{db} from the url of this peer in "
    "all configurations, or add +select to each account on the peer"
)

_CLUSTER = "the peer is a part of a Redis Cluster; use independent servers"
_REPLY = {  # by the first words of the error reply
    b"WRONGPASS": "the peer refused user name or password; compare them with the peer's ACL",
    b"NOAUTH": "the peer requires a password; set passwordFile",
    b"NOPERM": "the peer's user lacks a permission; add it with ACL SETUSER on the peer",
    b"LOADING": "the peer is still loading its data",
    b"OOM": "the peer's memory is full; raise maxmemory or remove what else is stored there",
    b"READONLY": "the peer is a read-only replica; use independent servers",
    b"MASTERDOWN": "the peer is a replica without its master; use independent servers",
    b"MISCONF": "the peer refuses writes because it cannot save its data",
    b"WRONGTYPE": "a key on the peer holds a value of another type; remove that key",
    b"BUSY": "another client runs a long script or module command on the peer; end it there",
    b"NOREPLICAS": "the peer refuses writes without replicas; set min-replicas-to-write to 0",
    b"DENIED": "the peer is in protected mode; give it accounts with passwords",
    b"MOVED": _CLUSTER,
    b"ASK": _CLUSTER,
    b"TRYAGAIN": _CLUSTER,
    b"CROSSSLOT": _CLUSTER,
    b"CLUSTERDOWN": _CLUSTER,
    b"ERR SELECT is not allowed in cluster mode": _CLUSTER,
    b"ERR max number of clients": "the peer has too many connections; raise maxclients",
    b"ERR DB index": "the peer has no database with the number in its url; remove the number",
    b"ERR AUTH <password> called without": (
        "the peer's default account has no password; set username, or remove passwordFile"
    ),
    b"ERR wrong number of arguments for 'auth'": "the peer is too old; use Redis 7.0 or newer",
    b"ERR unknown command": (
        "the peer lacks a command; use Redis 7.0 or newer, or Valkey, and not the port of a "
        "Sentinel or a proxy"
    ),
}
_REDIRECTIONS = (b"MOVED ", b"ASK ")  # the rest of these replies is the address of a server


def describe_error(error: BaseException) -> str:
    """Return why a connection failed."""
    if isinstance(error, ssl.SSLCertVerificationError):
        meaning = _CERTIFICATE.get(error.verify_code)
        return meaning or f"the peer's certificate is not valid: {quote(error.verify_message)}"
    if isinstance(error, ssl.SSLError):
        return _describe_handshake(error)
    if isinstance(error, socket.gaierror):
        return f"the name of the peer can't be looked up: {error.strerror}"
    if isinstance(error, ConnectionRefusedError):
        return "nothing listens at the peer's address"
    if isinstance(error, ConnectionError):
        return "the peer closed the connection"
    if isinstance(error, OSError) and error.strerror:
        return f"the peer can't be reached: {error.strerror}"
    return f"the peer can't be reached: {quote(str(error) or type(error).__name__)}"


def describe_reply(reply: bytes) -> str:
    """Return the meaning of an error reply, given without its leading minus."""
    words = reply + b" "
    meaning = next((text for start, text in _REPLY.items() if words.startswith(start + b" ")), None)
    if reply.startswith(_REDIRECTIONS):
        reply = reply.partition(b" ")[0]
    quoted = quote(reply.decode("ascii", "replace"))
    return f"the peer answered {quoted}" if meaning is None else f"{meaning} (it answered {quoted})"


def quote(text: str) -> str:
    """Return text from a peer shortened, quoted, and with all but visible ASCII escaped."""
    return ascii(text[:QUOTED_LETTERS])


def _describe_handshake(error: ssl.SSLError) -> str:
    reason = error.reason or ""
    for part, meaning in _HANDSHAKE.items():
        if part in reason.replace("/", "_").replace(" ", "_").upper():
            return meaning
    return f"the TLS handshake failed: {quote(reason or str(error))}"
