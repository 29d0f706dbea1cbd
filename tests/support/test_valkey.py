"""The Valkey servers that other tests use, with and without TLS."""

import pytest
import redis

from tests.support.tls import Authority, TlsServer
from tests.support.valkey import ValkeyServer

pytestmark = pytest.mark.redis

Three = tuple[ValkeyServer, ValkeyServer, ValkeyServer]


def test_three_servers_are_empty_and_independent(valkeys: Three) -> None:
    valkeys[0].do("SET", "key", "value")
    assert len({server.port for server in valkeys}) == 3
    assert [server.do("GET", "key") for server in valkeys] == [b"value", None, None]


def test_stopped_server_refuses_and_comes_back_empty_on_the_same_port(valkey: ValkeyServer) -> None:
    valkey.do("SET", "key", "value")
    port = valkey.port
    valkey.stop()
    with pytest.raises(redis.ConnectionError):
        valkey.do("PING")
    valkey.start()
    assert valkey.port == port
    assert valkey.do("GET", "key") is None


def test_paused_server_is_silent_until_resumed(valkey: ValkeyServer) -> None:
    valkey.pause()
    with valkey.client(timeout_ms=50) as client, pytest.raises(redis.TimeoutError):
        client.ping()
    valkey.resume()
    assert valkey.do("PING") in (True, b"PONG")


def test_a_server_answers_who_trusts_its_authority(tmp_path):
    server = TlsServer(tmp_path / "peer", Authority(tmp_path)).start()
    try:
        server.do("SET", "key", "value")
        assert server.do("GET", "key") == b"value"
        server.ca = Authority(tmp_path, "other")
        with pytest.raises(redis.ConnectionError, match="CERTIFICATE_VERIFY_FAILED"):
            server.do("GET", "key")
    finally:
        server.stop()


def test_a_server_can_ask_for_client_certificates(tmp_path):
    server = TlsServer(tmp_path / "peer", Authority(tmp_path), {"tls-auth-clients": "yes"}).start()
    try:
        assert server.do("PING") in (True, b"PONG")
        server.client_arguments = lambda: {"ssl": True, "ssl_ca_certs": str(server.ca.file)}
        with pytest.raises(redis.ConnectionError):
            server.do("PING")
    finally:
        server.stop()
