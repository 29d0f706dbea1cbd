"""The commands of docs/operate/keys.md replace all keys under load, and deny no request."""

import contextlib
import http.client
import re
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import msgspec
import pytest

from sidecar.authority.signing import trust_draft, trust_edits
from sidecar.cli.options.peer_options import load_trust
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.runtime.host import clock, signer
from tests.campaigns.walkthroughs.terminal import free_port_range
from tests.support.paths import ROOT
from tests.support.shell import split_commands

pytestmark = pytest.mark.short_lease

PAGE = (ROOT / "docs/operate/keys.md").read_text()
CLIENTS = 2
PAUSE_S = 0.01
LOAD_MAX_S = 300
PERMITTED = (200, "permit")


def commands(heading):
    section = PAGE.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return "".join(re.findall(r"```sh\n(.*?)```", section, re.DOTALL))


@contextlib.contextmanager
def load(url):
    """Send requests during a block, and count the answers."""
    answers, done, address = Counter(), threading.Event(), urlsplit(url)
    deadline = time.monotonic() + LOAD_MAX_S

    def client():
        seen = Counter()
        with contextlib.closing(http.client.HTTPConnection(address.netloc, timeout=20)) as link:
            while not done.wait(PAUSE_S):
                assert time.monotonic() < deadline
                link.request("GET", address.path)
                response = link.getresponse()
                response.read()
                seen[response.status, response.headers["x-epochgate-decision"]] += 1
        return seen

    with ThreadPoolExecutor(CLIENTS) as pool:
        clients = [pool.submit(client) for _ in range(CLIENTS)]
        try:
            yield answers
        finally:
            done.set()
    for one in clients:
        answers.update(one.result())


def wait_for(terminal, url, status):
    terminal.until(f"curl -si {url}", f"HTTP/1.1 {status}")


def halt_and_clear(fleet):
    fleet.terminal.run("epochgate halt --reason test")
    wait_for(fleet.terminal, fleet.url, 503)
    fleet.terminal.run("epochgate clear")
    wait_for(fleet.terminal, fleet.url, 200)


def follow(terminal, text):
    """Run commands. One with a placeholder is run as an earlier command has printed it."""
    outputs = []
    for command in split_commands(text):
        pattern, placeholders = re.subn("KEYID|HALT_ID", "[0-9a-f ]+", re.escape(command))
        typed = re.findall(pattern, "".join(outputs))[-1] if placeholders else command
        outputs.append(f"$ {typed}\n{terminal.run(typed)}")
    return outputs


def start_new_sidecar(terminal, trust_file):
    port = free_port_range()
    pid, _ = terminal.start(
        f"env EPOCHGATE_TRUST__FILE=$PWD/{trust_file} EPOCHGATE_STATE__DIR=$PWD/state/{port} "
        f"EPOCHGATE_LISTEN__INBOUND=127.0.0.1:{port} EPOCHGATE_LISTEN__STATUS=127.0.0.1:0 "
        "epochgate run sidecar --config sidecar.yaml",
        '"listening"',
    )
    wait_for(terminal, f"http://127.0.0.1:{port}/v1/models", 200)
    terminal.end(pid, "KILL")


def test_the_walkthrough_covers_each_command_of_the_page():
    sections = (
        "Rotate keys", "Renew the trust document", "If a key is lost or stolen",
        "Name the holders of keys",
    )  # fmt: skip
    assert "epochgate trust show\n" + "".join(map(commands, sections)) == "".join(
        re.findall(r"```sh\n(.*?)```", PAGE, re.DOTALL)
    )


def test_holders_are_named_under_load_and_appear_as_signers(initialised):
    terminal = initialised.terminal
    with load(initialised.url) as answers:
        terminal.run(commands("Name the holders of keys"))
        terminal.until("cat logs/sidecar-model.log", r'"trust_adopted".*"version": ?2')
    assert answers.keys() == {PERMITTED}
    assert "Ada Okafor" in terminal.run("epochgate trust show")
    halt_and_clear(initialised)
    listed = terminal.run("epochgate halts")
    assert re.search(r"signed by: .*On call, Lisbon \([0-9a-f]{16}\)", listed)
    assert re.search(r"signed by: .*Ada Okafor \([0-9a-f]{16}\).* of 3 resume keys", listed)


def test_all_keys_are_rotated_and_revoked_under_load_without_a_denial(initialised):
    terminal, folder = initialised.terminal, initialised.folder
    first = load_trust(folder / "trust.json")
    halt_and_clear(initialised)  # orders of the old keys must not stop the fleet later
    sidecar_log = folder / "logs" / "sidecar-model.log"

    with load(initialised.url) as answers:
        outputs = follow(terminal, commands("Rotate keys") + commands("Renew the trust document"))
        terminal.until(f"cat {sidecar_log}", r'"trust_adopted".*"version": ?4')
        for trust_file in ("trust.json", "trust-1.json"):
            start_new_sidecar(terminal, trust_file)
    print(*outputs, answers)  # noqa: T201, shown if the test fails

    assert answers.keys() == {PERMITTED}
    assert answers[PERMITTED] > 500
    # Version 2 has further keys. Version 3 lowers the floor for the halts of revoked keys.
    warned = [output.split()[3] for output in outputs if "warning:" in output]
    assert warned == ["sign", "revoke", "sign"]
    newest = load_trust(folder / "trust.json")
    assert (newest.version, newest.revoked) == (4, first.body.keys.keys())
    assert terminal.attempt("epochgate halt --reason old --key keys/on-call/halt-1.key")[0]
    halt_and_clear(initialised)
    terminal.run("epochgate governance verify")
    terminal.run(
        "epochgate governance verify --dir state/*-1/governance-*/tiles --trust trust-1.json"
    )

    # A replacement without overlap is announced and closes the gate; it opens again by itself.
    said = terminal.run(commands("If a key is lost or stolen"))
    terminal.until(f"cat {sidecar_log}", r'"reason": "EG604"[\s\S]*"to": "running"')
    assert "would lose their beat keys" in said
    assert len(re.findall(r"would deny requests because of this change: \S+", said)) == 3


def test_a_renewal_opens_the_gate_after_document_and_beat_keys_have_expired(initialised):
    terminal, renewal = initialised.terminal, commands("Renew the trust document")
    first = load_trust(initialised.folder / "trust.json")
    now = clock.now().wall
    body = trust_edits.set_not_after(trust_draft.next_draft(first, now).body, Role.BEAT, now + 1000)
    draft = trust_draft.Draft(msgspec.structs.replace(body, expires=now + 1000), {})
    roots = [signer.load(path) for path in initialised.folder.rglob("root-*.key")]
    raw = trust_draft.sign(first, draft, roots, now).raw
    for peer in initialised.peers:
        peer.do("SET", redis_keys.trust_key(first.domain, 2), raw)
    wait_for(terminal, initialised.url, 503)
    terminal.run(renewal.replace("renew", "renew --expires 365d").replace("trust-4", "trust-3"))
    wait_for(terminal, initialised.url, 200)
