"""`epochgate-sign-vault` with a real Vault, and with a server that answers as Vault would not."""

import base64
import json
import ssl
import threading
import urllib.request
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from sidecar.core import envelope
from sidecar.deployment.local_fleet import processes
from sidecar.key_stores.vault_transit import main
from tests.cli.operator_session import Operator
from tests.key_stores.stored_keys import MESSAGE, call, refusal, sign_an_epoch, signs
from tests.support import programs
from tests.support.valkey import free_port

TOKEN = "st_version"  # also a part of `latest_version` in replies, which must stay whole


@pytest.fixture(autouse=True)
def _own_settings(monkeypatch, tmp_path):
    for name in ("VAULT_ADDR", "VAULT_CACERT", "VAULT_NAMESPACE"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("VAULT_TOKEN", TOKEN)
    monkeypatch.setenv("HOME", str(tmp_path))


class Vault:
    def __init__(self, folder):
        self.port, self.ca = free_port(), folder / "vault-ca.pem"
        self.address = f"https://127.0.0.1:{self.port}"

    def write(self, path, **body):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.ca)
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
        )
        request = urllib.request.Request(
            f"{self.address}/v1/{path}", json.dumps(body).encode(), {"X-Vault-Token": TOKEN}
        )
        with opener.open(request, timeout=30) as reply:
            return json.loads(reply.read() or "null")


@pytest.fixture(scope="module")
def running_vault(tmp_path_factory):
    folder = tmp_path_factory.mktemp("vault")
    vault, log = Vault(folder), folder / "log"
    command = [
        "env", "-i", f"HOME={folder}", "DBUS_SESSION_BUS_ADDRESS=disabled:",
        programs.require("vault"), "server", "-dev", "-dev-tls", f"-dev-tls-cert-dir={folder}",
        "-dev-no-store-token", f"-dev-root-token-id={TOKEN}",
        f"-dev-listen-address=127.0.0.1:{vault.port}",
    ]  # fmt: skip
    process = processes.Process("vault", command, log)
    with processes.ending(process):
        process.start()
        process.wait_for("its start", lambda: "Root Token:" in log.read_text())
        vault.write("sys/mounts/transit", type="transit")
        yield vault


@pytest.fixture
def vault(running_vault, monkeypatch):
    monkeypatch.setenv("VAULT_ADDR", running_vault.address)
    monkeypatch.setenv("VAULT_CACERT", str(running_vault.ca))
    return running_vault


@pytest.mark.campaign
class TestRealVault:
    def test_a_rotation_between_the_calls_does_not_change_the_key(self, vault):
        vault.write("transit/keys/rotated", type="ed25519")
        first = signs(main, "rotated")
        vault.write("transit/keys/rotated/rotate")
        assert envelope.verify(first, MESSAGE, bytes.fromhex(call(main, "rotated").stdout))
        assert "rotated to version 2, but" in call(main, "rotated", "--public").stderr
        assert signs(main, "rotated") == first != signs(main, "rotated", "--key-version", 2)
        assert "has no version 3" in refusal(main, "rotated", "--key-version", 3, "--public")
        vault.write("transit/keys/rotated/config", min_encryption_version=2)
        assert "check --key-version" in refusal(main, "rotated")

    def test_the_policy_of_the_manual_is_enough(self, vault, monkeypatch, tmp_path):
        vault.write("sys/mounts/team/keys", type="transit")
        for name in ("release", "other"):
            vault.write(f"team/keys/keys/{name}", type="ed25519")
        vault.write("sys/policies/acl/release", policy="""
            path "team/keys/keys/release" { capabilities = ["read"] }
            path "team/keys/sign/release" { capabilities = ["update"] }""")  # fmt: skip
        token = vault.write("auth/token/create", policies=["release"])["auth"]["client_token"]
        (tmp_path / ".vault-token").write_text(f"{token}\r\n", "utf-8-sig")
        monkeypatch.delenv("VAULT_TOKEN")
        signs(main, "release", "--mount", "/team/keys/", message=bytes(70_000))
        said = refusal(main, "other", "--mount", "team/keys")
        assert "permission denied" in said
        assert "update on team/keys/sign/other" in said

    def test_unusable_keys_are_refused(self, vault):
        vault.write("transit/keys/curve", type="ecdsa-p256")
        vault.write("transit/keys/derived", type="ed25519", derived=True)
        assert "has the type ecdsa-p256" in refusal(main, "curve", "--public")
        assert "holds no signature" in refusal(main, "curve")
        assert "is derived" in refusal(main, "derived", "--public")
        assert "check the name of the key" in refusal(main, "missing", "--public")

    def test_an_unknown_certificate_is_refused(self, vault, monkeypatch, tmp_path):
        monkeypatch.delenv("VAULT_CACERT")
        assert "name the CA in VAULT_CACERT" in refusal(main, "key")
        monkeypatch.setenv("VAULT_CACERT", str(tmp_path / "ca.pem"))
        assert "cannot be read" in refusal(main, "key")
        (tmp_path / "ca.pem").write_text("")
        assert "holds no certificate" in refusal(main, "key")

    @pytest.mark.redis
    def test_the_installed_program_signs_an_epoch(self, vault, valkeys, tmp_path):
        vault.write("transit/keys/ci", type="ed25519")
        sign_an_epoch(Operator(tmp_path, valkeys), "exec:epochgate-sign-vault ci")


@pytest.fixture
def server(monkeypatch):
    """Answers each request with `server.reply`, and keeps the headers in `server.seen`."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            made.seen.append(self.headers)
            with suppress(OSError):
                self.wfile.write(made.reply.encode())

    with HTTPServer(("127.0.0.1", 0), Handler) as made:
        made.seen = []
        monkeypatch.setenv("VAULT_ADDR", f"http://127.0.0.1:{made.server_port}/")
        threading.Thread(target=made.serve_forever, args=(0.01,)).start()
        yield made
        made.shutdown()


OTHER_VERSION = {"data": {"signature": f"vault:v2:{base64.b64encode(bytes(64)).decode()}"}}


@pytest.mark.parametrize(
    ("reply", "said"),
    [
        ("HTTP/1.0 307 X\r\nLocation: /elsewhere\r\n\r\n", "not sent after a redirect"),
        (f'HTTP/1.0 403 X\r\n\r\n{{"errors": ["bad\\n{TOKEN}"]}}', "(bad TOKEN)"),
        ("HTTP/1.0 200 X\r\n\r\n<html>", "names an unsealed Vault"),
        (f"HTTP/1.0 200 X\r\n\r\n{json.dumps(OTHER_VERSION)}", "no signature of version 1"),
        (f"{TOKEN}\r\n", "is not HTTP"),
    ],
)
def test_the_token_is_sent_once_and_never_printed(server, monkeypatch, reply, said):
    server.reply = reply
    monkeypatch.setenv("VAULT_NAMESPACE", "team/ai")
    line = refusal(main, "key")
    assert (said in line, TOKEN in line) == (True, False), line
    (headers,) = server.seen
    assert (headers["X-Vault-Token"], headers["X-Vault-Namespace"]) == (TOKEN, "team/ai")


@pytest.mark.parametrize(
    ("name", "value", "said"),
    [
        ("VAULT_ADDR", "", "VAULT_ADDR is not set"),
        ("VAULT_ADDR", "127.0.0.1:x", "no URL of HTTP"),
        ("VAULT_ADDR", "http://127.0.0.1:x", "no URL of HTTP"),
        ("VAULT_TOKEN", "", "~/.vault-token cannot be read"),
        ("VAULT_TOKEN", f"{TOKEN}\nmore", "VAULT_TOKEN holds no token"),
        ("VAULT_NAMESPACE", "a\nb", "is no namespace"),
    ],
)
def test_a_wrong_setting_is_named_before_anything_is_sent(server, monkeypatch, name, value, said):
    monkeypatch.setenv(name, value)
    line = refusal(main, "key")
    assert (said in line, TOKEN in line, server.seen) == (True, False, []), line


@pytest.mark.parametrize("words", [["a/b"], [".."], [""], ["key", "--mount", "a/../b"]])
def test_a_name_cannot_lead_to_another_path(words):
    assert "is no path of a key" in refusal(main, *words)
