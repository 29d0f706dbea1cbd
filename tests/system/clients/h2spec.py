"""The conformance tests of h2spec against a real sidecar, without and with TLS."""

import re
import subprocess
import sys
from urllib.parse import urlsplit

from sidecar.deployment.local_fleet.processes import HOST
from tests.support.tls import Authority
from tests.system.clients.callers import PROGRAMS
from tests.system.clients.entry import Entry, Row
from tests.system.clients.environments import Built
from tests.system.clients.fleet import gate_fleet
from tests.system.clients.servers import server

MODULE = "github.com/summerwind/h2spec"
RUN_S = 300
H2SPEC = Built(
    "h2spec", (PROGRAMS / "h2spec/go.mod", PROGRAMS / "h2spec/go.sum"),
    (("go", "build", "-buildvcs=false", "-o", "h2spec", f"{MODULE}/cmd/h2spec"),),
)  # fmt: skip


def plain_service(folder):
    return server.Server(folder, sys.executable, server.PROGRAMS / "plain_service.py", "{port}")


def _run_cases(environment, url, *options):
    """Return the number of cases, and the titles of those that have failed."""
    command = [environment / "h2spec", "--strict", "-h", HOST, "-p", str(urlsplit(url).port)]
    done = subprocess.run(
        [*command, *options], capture_output=True, text=True, check=False, timeout=RUN_S
    )
    counts = re.search(r"(\d+) tests, \d+ passed, 0 skipped, (\d+) failed", done.stdout)
    assert counts, done.stdout + done.stderr
    failed = re.findall(r"\u00d7 \d+: (.*)", done.stdout.partition("Failures:")[2])
    assert len(failed) == int(counts[2]), done.stdout
    return int(counts[1]), failed


def run(fleet, folder, environment):
    cert, key = Authority(folder).issue("gate")
    tls = {"tls": {"certFile": str(cert), "keyFile": str(key)}}
    (folder / "fleet").mkdir()
    with plain_service(folder).running() as service, gate_fleet(folder / "fleet", tls) as secure:
        count, failed = _run_cases(environment, fleet.serve("http", service.port))
        assert failed == [], failed
        url = secure.serve("http", service.port)
        over_tls = _run_cases(environment, url, "--tls", "--insecure")
        assert over_tls == (count, []), over_tls
    version = re.search(rf"{MODULE} v([0-9.]+)", (environment / "go.mod").read_text())[1]
    return Row(
        title="h2spec", version=version, policy="http", denied="", recovered=False,
        permitted=f"all {count} cases of `--strict`, without and with TLS",
        note="The service speaks HTTP/1.1.",
    )  # fmt: skip


ENTRY = Entry(name="h2spec", kind="http2", run=run, environments=(H2SPEC,))
