"""The console as a process, with TLS, a token, the account of a sidecar, and a real browser."""

import hashlib
import http.client
import signal
import ssl
from contextlib import closing

import pytest
import trustme
from playwright.sync_api import expect

from sidecar.core.objects.trust import Quorum
from sidecar.deployment.local_fleet import configuration, processes
from sidecar.deployment.local_fleet.web_console import WebConsole
from tests.console.browser import chromium, watched_page
from tests.support import builders
from tests.support.paths import ROOT

TOKEN, NEXT_TOKEN = "the-first-token-of-this-test", "the-second-token-of-this-test"


@pytest.fixture
def console(tmp_path, valkey):
    (tmp_path / "trust").mkdir()
    (tmp_path / "trust/trust.json").write_bytes(builders.trust_bytes(quorum=Quorum(n=1, r=1, w=1)))
    (tmp_path / "token").write_text(TOKEN + "\n")
    (tmp_path / "password").write_text("password")
    authority = trustme.CA()
    authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(tmp_path / "pem")
    peer = {
        "id": "p1",
        "url": f"redis://reader@127.0.0.1:{valkey.port}",
        "passwordFile": "password",
    }
    spec = configuration.console_spec("state", [peer], [], [])
    spec |= {"tls": {"certFile": "pem", "keyFile": "pem"}, "auth": {"tokenFile": "token"}}
    console = WebConsole("console", tmp_path, spec)
    console.tls = ssl.create_default_context(cadata=authority.cert_pem.bytes().decode())
    with processes.ending(console):
        yield console


def connect(console):
    address = console.url.removeprefix("https://")
    return closing(http.client.HTTPSConnection(address, timeout=30, context=console.tls))


def ask(connection, path, token):
    connection.request("GET", path, headers={"Authorization": f"Bearer {token}"})
    return connection.getresponse()


def get(console, path, token=TOKEN):
    with connect(console) as connection:
        return ask(connection, path, token).read().decode()


def add_reader(valkey):
    """Create the account that is shipped for sidecars, without its permission to write."""
    lines = (ROOT / "deploy/redis/users.acl").read_text().splitlines()
    rules = next(line for line in lines if line.startswith("user reader")).partition(" (")[0]
    rules = rules.replace("@READER@", hashlib.sha256(b"password").hexdigest())
    valkey.do("ACL", "SETUSER", *rules.replace("@DOMAIN@", builders.DOMAIN).split()[1:])


@pytest.mark.campaign
def test_from_a_start_without_peers_to_sigterm_with_an_open_stream(console, valkey, tmp_path):
    console.start()
    console.wait_until_listening()
    console.wait_for("a warning", lambda: any(one["event"] == "peer" for one in console.facts()))
    assert '"heard_ms":null' in get(console, "/api/sources")
    add_reader(valkey)
    console.wait_for("the peer", lambda: '"up":true' in get(console, "/api/sources"))

    with chromium() as browser, watched_page(browser, ignore_https_errors=True) as page:
        page.goto(f"{console.url}/governance?epoch=1")
        for token in ("wrong", TOKEN):
            page.get_by_label("Token").fill(token)
            with page.expect_navigation():
                page.get_by_role("button", name="Sign in").click()
        expect(page.locator("#domain")).to_have_text(builders.DOMAIN)  # from the stream of events
        assert page.url == f"{console.url}/governance?epoch=1"
        assert page.context.cookies()[0]["secure"]
    # This account may not look for the keys of pods. The console tries nothing else that it lacks.
    assert [
        one for one in valkey.do("ACL", "LOG") if b"auth" not in one and b"scan" not in one
    ] == []

    (tmp_path / "token").write_text(NEXT_TOKEN)
    console.send(signal.SIGHUP)
    console.wait_for("the token", lambda: "not signed in" in get(console, "/api/trust"))
    with connect(console) as connection:
        stream = ask(connection, "/api/events?topics=sources", NEXT_TOKEN)
        assert stream.readline() == b"event: sources\n"
        assert console.end(signal.SIGTERM) == 0
        assert stream.read().endswith(b"\n\n")  # a stream that was cut would raise an error
    assert [one for one in console.facts() if one["level"] == "error"] == []
    assert "token-of-this-test" not in console.log.read_text()


def test_a_token_that_could_be_guessed_is_refused(console, tmp_path):
    (tmp_path / "token").write_text("secret")
    console.start()
    console.wait()
    assert (console.end(), "at least 16 characters" in console.lines()[0]) == (78, True)
