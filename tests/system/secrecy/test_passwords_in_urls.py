"""A password that a user puts into a URL is never repeated, and never written to a file."""

import io
import json
import logging
import socket

import pytest

from sidecar.cli.main import main
from sidecar.runtime.telemetry import logs
from tests.runtime.telemetry.conftest import handlers  # noqa: F401, restores the logger
from tests.support import builders

MARK = "s3cretMARK"
TRUST = "--trust trust.json"
COMMANDS = [
    "up URL",
    "init new --yes --peer URL",
    "status --url URL",
    f"status --fleet --peer URL {TRUST}",
    f"halts --peer URL {TRUST}",
    f"check --peer URL {TRUST} --only peers",
    "bench --direct URL --gated URL",
    f"governance log --url URL {TRUST}",
    f"governance verify --url URL {TRUST}",
    f"governance verify --url PLAIN --witness-url URL {TRUST}",
    f"governance export --from URL -O out {TRUST}",
    "audit verify URL",
    "URL",
]
SIDECAR = {
    "service": "model", "region": "here", "trust": {"file": "trust.json"}, "state": {"dir": "s"},
    "sync": {"peers": [{"id": "p1", "url": "URL"}], "quorum": 1},
    "listen": {"upstream": "URL"},
    "audit": {
        "witnesses": [{"url": "URL"}],
        "sinks": [{"name": kind, "kind": kind, "url": "URL"} for kind in ("redis", "http")],
    },
}  # fmt: skip


@pytest.fixture(params=[f"http://u:{MARK}@", f"redis://:{MARK}@", f"u:{MARK}@"])
def run(request, tmp_path, monkeypatch, capsys):
    """Runs a command in which URL has a password and leads to a port that refuses connections."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "trust.json").write_bytes(builders.trust_bytes())
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{closed.getsockname()[1]}"

        def run_command(words, given=""):
            url = request.param + address
            (tmp_path / "given.yaml").write_text(given.replace("URL", url))
            with pytest.raises(SystemExit):
                main(words.replace("URL", url).replace("PLAIN", f"http://{address}").split())
            (tmp_path / "given.yaml").unlink()
            files = [path.read_text() for path in tmp_path.rglob("*") if path.is_file()]
            return "".join([*capsys.readouterr(), *files])

        yield run_command


def test_no_command_repeats_it(run):
    assert {words: said for words in COMMANDS if MARK in (said := run(words))} == {}


@pytest.mark.parametrize("command", ["config check", "config show"])
def test_no_error_about_a_configuration_repeats_it(run, command):
    frame = {"apiVersion": "epochgate.io/v1alpha1", "kind": "SidecarConfig"}
    given = json.dumps(frame | {"metadata": {"name": "a"}, "spec": SIDECAR})
    said = run(f"{command} given.yaml", given)
    assert "spec.sync.peers[0].url" in said
    assert MARK not in said


def test_no_log_line_repeats_it():
    """Libraries quote the URL of a proxy or a server in their errors."""
    stream = io.StringIO()
    log = logs.setup("info", stream, lambda _level: None)
    error = OSError(f"cannot connect to http://u:{MARK}@proxy:3128/")
    log.complain("sink", "otlp", error)
    logging.getLogger("library").error("%s", error, exc_info=error)
    assert stream.getvalue().count("proxy:3128") == 3
    assert MARK not in stream.getvalue()
    assert all(map(json.loads, stream.getvalue().splitlines()))
