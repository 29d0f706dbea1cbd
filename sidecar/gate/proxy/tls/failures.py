"""Says in a sentence why TLS with a client or with the upstream has failed."""

import ssl

CLOSED_BY_CLIENT = (
    "the client closed the connection during the handshake; it may not trust tls.certFile"
)
CLOSED_BY_UPSTREAM = (
    "the upstream closed the connection during the TLS handshake; check that this port uses TLS, "
    "and whether it requires upstreamTls.certFile"
)

_NO_TLS = "the upstream does not speak TLS on this port; check upstreamTls.ports"
_NEEDS_CERTIFICATE = "the upstream requires a client certificate; set upstreamTls.certFile"
_REFUSED_CERTIFICATES = (
    "ALERT_UNKNOWN_CA",
    "ALERT_BAD_CERTIFICATE",
    "ALERT_CERTIFICATE_UNKNOWN",
    "ALERT_CERTIFICATE_EXPIRED",
    "ALERT_UNSUPPORTED_CERTIFICATE",
    "ALERT_DECRYPT_ERROR",
)
# By the end of OpenSSL's name for the error.
_OF_CLIENT = {
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": "the client sent no certificate",
    "UNSUPPORTED_PROTOCOL": "the client does not offer TLS 1.2 or later",
    "NO_SHARED_CIPHER": "the client offers no cipher that the gate accepts",
    **dict.fromkeys(_REFUSED_CERTIFICATES, "the client does not accept tls.certFile"),
}
_OF_UPSTREAM = {
    "WRONG_VERSION_NUMBER": _NO_TLS,
    "RECORD_LAYER_FAILURE": _NO_TLS,
    "PACKET_LENGTH_TOO_LONG": _NO_TLS,
    "UNSUPPORTED_PROTOCOL": "the upstream does not offer TLS 1.2 or later",
    "ALERT_PROTOCOL_VERSION": "the upstream does not offer TLS 1.2 or later",
    "ALERT_CERTIFICATE_REQUIRED": _NEEDS_CERTIFICATE,
    "ALERT_HANDSHAKE_FAILURE": "the upstream ended the TLS handshake; it may require a client "
    "certificate (upstreamTls.certFile)",
    "NO_APPLICATION_PROTOCOL": "the upstream does not offer this version of HTTP over TLS",
    **dict.fromkeys(_REFUSED_CERTIFICATES, "the upstream does not accept upstreamTls.certFile"),
}
_WRONG_NAME = (62, 64)  # X509_V_ERR_HOSTNAME_MISMATCH and X509_V_ERR_IP_ADDRESS_MISMATCH
_WRONG_DATE = (9, 10)  # X509_V_ERR_CERT_NOT_YET_VALID and X509_V_ERR_CERT_HAS_EXPIRED


def of_client(error: ssl.SSLError) -> str:
    """Return why TLS with a client has failed."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"the client's certificate is not accepted: {error.verify_message}"
    return _describe(error, _OF_CLIENT, "client")


def of_upstream(error: ssl.SSLError) -> str:
    """Return why TLS with the upstream has failed."""
    if not isinstance(error, ssl.SSLCertVerificationError):
        return _describe(error, _OF_UPSTREAM, "upstream")
    advice = "check upstreamTls.caFile"
    if error.verify_code in _WRONG_NAME:
        advice = "check upstreamTls.serverName"
    elif error.verify_code in _WRONG_DATE:
        advice = "renew it, or correct the clock"
    cause = error.verify_message.rstrip(".")
    return f"the upstream's certificate is not accepted: {cause}; {advice}"


def _describe(error: ssl.SSLError, texts: dict[str, str], peer: str) -> str:
    name = getattr(error, "reason", None) or "UNKNOWN_ERROR"
    text = next((text for end, text in texts.items() if name.endswith(end)), None)
    return f"{text or f'TLS with the {peer} failed'} ({name.replace('_', ' ').lower()})"
