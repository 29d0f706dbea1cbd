"""The fixed list of the agent, as the injector writes it."""

import pytest

from sidecar.kubernetes.agent import probe_list
from sidecar.kubernetes.agent.probe_list import PROBES, Probe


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
    assert probe_list.read({PROBES: ""}) == {}


@pytest.mark.parametrize(
    "line",
    ["", "1 /probe/m/liveness/udp/1/", "1 /probe/m/liveness/tcp/0/", " A: secret\r", "POST / x"],
)
def test_an_invalid_line_is_refused_without_being_shown(line):
    with pytest.raises(ValueError, match=f"^{PROBES}: line 2 is neither a probe nor one of its h"):
        probe_list.read({PROBES: "1 /probe/m/startup/http/80/\n" + line})
