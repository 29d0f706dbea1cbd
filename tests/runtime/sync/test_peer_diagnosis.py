"""Messages about failed peers contain advice, and escape text from the peer."""

import errno
import re
import socket
import ssl

import pytest

from sidecar.runtime.sync.peer_diagnosis import describe_error, describe_reply, quote


def failed(reason):
    error = ssl.SSLError(1, f"[SSL: {reason}] (_ssl.c:1006)")
    error.reason = reason
    return error


def unverified(code, message="?"):
    error = ssl.SSLCertVerificationError(1, message)
    error.verify_code, error.verify_message = code, message
    return error


@pytest.mark.parametrize(
    ("error", "says"),
    [
        (unverified(10), "has expired; renew"),
        (unverified(20), "caFile"),
        (unverified(62), "another name"),
        (unverified(99, "odd \x1b[31m"), r"'odd \\x1b\[31m'"),
        (failed("TLSV13_ALERT_CERTIFICATE_REQUIRED"), "set certFile and keyFile"),
        (failed("SSL/TLS_ALERT_HANDSHAKE_FAILURE"), "client certificate"),
        (failed("WRONG_VERSION_NUMBER"), "does not speak TLS"),
        (failed("SOMETHING_NEW"), "'SOMETHING_NEW'"),
        (ConnectionRefusedError(errno.ECONNREFUSED, "x"), "nothing listens"),
        (ConnectionResetError(errno.ECONNRESET, "x"), "closed the connection"),
        (socket.gaierror(socket.EAI_NONAME, "Name or service not known"), "looked up: Name or"),
        (OSError(errno.EHOSTUNREACH, "No route to host"), "reached: No route to host"),
        (OSError("odd\n"), r"'odd\\n'"),
    ],
)
def test_each_error_has_an_explanation(error, says):
    assert re.search(says, describe_error(error))


@pytest.mark.parametrize(
    ("reply", "says"),
    [
        (b"WRONGPASS invalid username-password pair", "refused user name or password"),
        (b"NOAUTH Authentication required.", "set passwordFile"),
        (b"NOPERM User eg has no permissions to run the 'get' command", "run the 'get' command"),
        (b"LOADING Redis is loading the dataset in memory", "still loading"),
        (b"OOM command not allowed", "maxmemory"),
        (b"ERR max number of clients reached", "answered 'ERR max number of clients reached'"),
        (b"ERR max number of clients reached", "raise maxclients"),
        (b"BUSY Redis is busy running a script.", "long script"),
        (b"BUSYKEY Target key name already exists.", "the peer answered 'BUSYKEY"),
        (b"NOREPLICAS Not enough good replicas to write.", "min-replicas-to-write"),
        (b"DENIED Redis is running in protected mode", "accounts with passwords"),
        (b"CLUSTERDOWN Hash slot not served", "Redis Cluster"),
        (b"MOVED 3999 10.0.0.7:6381", "use independent servers (it answered 'MOVED')"),
        (b"ERR wrong number of arguments for 'auth' command", "Redis 7.0 or newer"),
        (b"ERR unknown command 'GET', with args beginning with:", "Sentinel"),
    ],
)
def test_each_error_reply_has_advice(reply, says):
    assert says in describe_reply(reply)


def test_text_from_a_peer_is_escaped_and_shortened():
    said = describe_reply(b"NOPERM \x1b]0;title\x07\r\n\xff" + b"x" * 500)
    assert said.isprintable()
    assert said.isascii()
    assert len(said) < 250
    assert quote("\u202e") == r"'\u202e'"
