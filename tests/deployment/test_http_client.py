"""Requests use the proxy of the environment, except for this machine."""

import http.server
import threading
from collections.abc import Iterator

import pytest

from sidecar.deployment import http_client

HOST = "127.0.0.1"


class _Proxy(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = f"proxy: {self.path}".encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def proxy(monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """Start a proxy, and set it in the environment without exceptions."""
    for name in ("http_proxy", "HTTP_PROXY", "no_proxy", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
    with http.server.HTTPServer((HOST, 0), _Proxy) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        monkeypatch.setenv("http_proxy", f"http://{HOST}:{server.server_port}")
        yield f"http://{HOST}:{server.server_port}"
        server.shutdown()
        thread.join()


def test_another_machine_is_asked_through_the_proxy(proxy: str) -> None:
    with http_client.open_url("http://authority.example/log/checkpoint", 5) as reply:
        assert reply.read() == b"proxy: http://authority.example/log/checkpoint"


def test_this_machine_is_asked_directly(proxy: str) -> None:
    with http_client.open_url(f"{proxy}/v1/state", 5) as reply:
        assert reply.read() == b"proxy: /v1/state"  # as a server is asked, not as a proxy is


@pytest.mark.parametrize(
    ("host", "here"),
    [
        ("127.0.0.1", True), ("127.9.9.9", True), ("::1", True), ("::ffff:127.0.0.1", True),
        ("localhost", True), ("LOCALHOST.", True), ("gate.localhost", True), ("0.0.0.0", True),
        ("::", True), ("10.0.0.1", False), ("localhost.example", False), ("", False),
    ],
)  # fmt: skip
def test_loopback_names_and_addresses_mean_this_machine(host: str, *, here: bool) -> None:
    assert http_client.is_this_machine(host) is here


def test_printed_curl_commands_bypass_a_configured_proxy(
    proxy: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert http_client.curl_command() == "curl --noproxy '*'"
    monkeypatch.setattr("urllib.request.getproxies", dict)
    assert http_client.curl_command() == "curl"
