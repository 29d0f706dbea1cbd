"""The fixed list of the agent, as the injector writes it."""

import json

import pytest

from sidecar.agent import probe_list
from sidecar.agent.probe_list import ISTIO_PROBES, PROBES, Probe


def test_each_line_is_a_probe_or_one_of_its_headers():
    lines = [
        "2 /probe/model/startup/https/8443/health?full=1",
        " Authorization: Bearer a: b",
        " X-Empty: ",
        "1 /probe/model/liveness/tcp/8000/",
        "1 /probe/model/readiness/grpc/9000/inference",
        "0 /drained/model/http/8000/quit",
        "0 /drained/cache/sleep/30",
        "0 /drained/logs",
    ]
    headers = (("Authorization", "Bearer a: b"), ("X-Empty", ""))
    assert probe_list.read({PROBES: "\n".join(lines)}) == {
        "/probe/model/startup": Probe("https", 8443, "/health?full=1", 2, headers),
        "/probe/model/liveness": Probe("tcp", 8000, "/", 1),
        "/probe/model/readiness": Probe("grpc", 9000, "/inference", 1),
        "/drained/model": Probe("http", 8000, "/quit", 0),
    }
    assert probe_list.read({PROBES: "", ISTIO_PROBES: ""}) == {}


def test_probes_that_istio_has_rewritten_go_to_the_service_again():
    originals = {
        "/app-health/m/readyz": {"httpGet": {"path": "/ok", "port": 8443, "scheme": "HTTPS"}},
        "/app-health/m/livez": {"tcpSocket": {"port": 8000}, "timeoutSeconds": 3},
        "/app-health/m/startupz": {"grpc": {"port": 9000, "service": None}},
    }
    lines = [
        "1 /probe/m/readiness/http/15020/app-health/m/readyz",
        " Host: model",
        "3 /probe/m/liveness/http/15020/app-health/m/livez",
        "1 /probe/m/startup/http/15020/app-health/m/startupz",
    ]
    probes = probe_list.read({PROBES: "\n".join(lines), ISTIO_PROBES: json.dumps(originals)})
    assert list(probes.values()) == [
        Probe("https", 8443, "/ok", 1, (("Host", "model"),)),
        Probe("tcp", 8000, "/", 3),
        Probe("grpc", 9000, "/", 1),
    ]


@pytest.mark.parametrize(
    "line",
    ["", "1 /probe/m/liveness/udp/1/", "1 /probe/m/liveness/tcp/0/", " A: secret\r", "POST / x"],
)
def test_an_invalid_line_is_refused_without_being_shown(line):
    with pytest.raises(ValueError, match=f"^{PROBES}: line 2 is neither a probe nor one of its h"):
        probe_list.read({PROBES: "1 /probe/m/startup/http/80/\n" + line})


@pytest.mark.parametrize("text", ["{", "[]", '{"/": {}}', '{"/": {"tcpSocket": {"port": "x"}}}'])
def test_invalid_probes_of_istio_are_refused(text):
    with pytest.raises(ValueError, match=f"^{ISTIO_PROBES}: must be"):
        probe_list.read({PROBES: "1 /probe/m/startup/http/80/", ISTIO_PROBES: text})
