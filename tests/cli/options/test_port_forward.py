"""Commands reach peers that are Services of a cluster. A script stands in for kubectl."""

import os
import socket
import time

import pytest

from sidecar.cli.context import folder
from sidecar.cli.options import port_forward
from sidecar.core.objects.trust import Role
from tests.cli.fleet import make_fleet
from tests.support.valkey import ValkeyServer

# The file that is named after the Service says what kubectl does for it.
KUBECTL = """#!/bin/sh
cd "$(dirname "$0")"
echo "$$ $*" >> calls
for word; do case $word in service/*) . "./${word#service/}";; esac; done
exec sleep 60
"""
URLS = [f"redis://peer-{number}.gates.svc:6379" for number in (1, 2, 3)]


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    base = tmp_path_factory.mktemp("peers")
    started = [ValkeyServer(base / str(number)).start() for number in range(3)]
    yield started
    for server in started:
        server.stop()


@pytest.fixture
def fleet(servers, tmp_path, monkeypatch):
    (tmp_path / "kubectl").write_text(KUBECTL)
    (tmp_path / "kubectl").chmod(0o755)
    for number, server in enumerate(servers, start=1):
        server.do("FLUSHALL")
        ready = f"echo 'Forwarding from 127.0.0.1:{server.port} -> 6379'"
        (tmp_path / f"peer-{number}").write_text(ready)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    monkeypatch.setattr("socket.getaddrinfo", no_names)
    yield make_fleet(tmp_path, servers)
    port_forward.close()


def no_names(host, *more, resolve=socket.getaddrinfo, **options):
    """Resolve no name, so that the test asks no DNS server."""
    if host != "127.0.0.1":
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    return resolve(host, *more, **options)


def halt(fleet, *options):
    peers = options or ["--trust", fleet.folder / "trust.json", *(f"--peer={url}" for url in URLS)]
    return fleet.run("halt", "--reason", "test", *peers, *fleet.keys(Role.HALT, 1))


def calls(fleet):
    file = fleet.folder / "calls"
    return [line.split() for line in file.read_text().splitlines()] if file.exists() else []


def stored(fleet):
    return [server.do("HLEN", "eg:{test}:halts") for server in fleet.servers]


def test_a_halt_reaches_each_peer_through_one_kubectl_that_ends_with_the_command(fleet):
    done = halt(fleet)
    assert done.exit_code == 0, done.output
    assert stored(fleet) == [1, 1, 1]
    assert sorted(call[1:] for call in calls(fleet)) == [
        ["port-forward", "--namespace=gates", "--address=127.0.0.1", f"service/peer-{n}", ":6379"]
        for n in (1, 2, 3)
    ]
    port_forward.close()
    for process_id, *_ in calls(fleet):
        with pytest.raises(ProcessLookupError):
            os.kill(int(process_id), 0)


@pytest.mark.parametrize(
    ("script", "problem"),
    [
        ("", "did not answer in time"),
        ("echo 'error: pod is not running' >&2; exit 1", ": pod is not"),
    ],
)
def test_one_peer_that_cannot_be_forwarded_is_named_and_does_not_delay_a_halt(
    fleet, monkeypatch, script, problem
):
    monkeypatch.setattr(port_forward, "START_S", 50)
    (fleet.folder / "peer-2").write_text(script)
    started = time.monotonic()
    done = halt(fleet)
    assert time.monotonic() - started < 40
    assert stored(fleet) == [1, 0, 1]
    (warning,) = (line for line in done.stderr.splitlines() if "port-forward" in line)
    assert "peer-2.gates.svc" in warning
    assert problem in warning


def test_the_cluster_of_the_context_is_used_and_not_the_current_one(fleet):
    peers = "".join(f"\n    - {{id: p{n}, url: '{url}'}}" for n, url in enumerate(URLS))
    (fleet.folder / "authority.yaml").write_text(
        "apiVersion: epochgate.io/v1alpha1\nkind: AuthorityConfig\nmetadata: {name: test}\nspec:\n"
        "  trust: {file: trust.json}\n  state: {dir: state}\n"
        f"  keys: {{beat: beat-1.key, log: log-1.key}}\n  peers:{peers}\n"
    )
    folder.create(fleet.folder / folder.NAME, folder.Settings("../authority.yaml"))
    folder.save_kube_context(fleet.folder / folder.NAME, "production")
    assert halt(fleet, "--context", fleet.folder).exit_code == 0
    assert {call[1] for call in calls(fleet)} == {"--context=production"}


def test_nothing_is_forwarded_inside_a_pod_or_for_other_hosts(fleet, monkeypatch):
    assert halt(fleet, *fleet.peers()).exit_code == 0
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.0.0.1")
    assert halt(fleet).exit_code != 0
    assert not calls(fleet)
