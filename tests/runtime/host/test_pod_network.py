"""The variables that describe the network of an injected pod."""

import pytest
import yaml

from sidecar.runtime.host import pod_network
from sidecar.runtime.host.pod_network import ADDRESSES, EXCLUDE, MODE, PORTS, PodNetwork
from tests.support.paths import ROOT

PORT_MODE = {MODE: "port", PORTS: "8000,6379,9000,8000", ADDRESSES: "10.0.0.1,fd00::1", EXCLUDE: ""}


def test_a_process_outside_of_an_injected_pod_has_no_pod():
    assert pod_network.read({"EPOCHGATE_SERVICE": "chat"}) is None


def test_the_gated_ports_are_the_declared_ones_without_the_excluded_ones():
    assert pod_network.read({**PORT_MODE, EXCLUDE: "6379,8001-9000"}) == PodNetwork(
        "port", ("10.0.0.1", "fd00::1"), (8000,), ((6379, 6379), (8001, 9000))
    )


def test_redirect_mode_needs_neither_ports_nor_addresses():
    assert pod_network.read({MODE: "redirect", PORTS: "", EXCLUDE: ""}) == PodNetwork("redirect")


@pytest.mark.parametrize(
    ("name", "text"),
    [
        (MODE, ""), (PORTS, ""), (PORTS, "0"), (PORTS, "8000-8001"), (PORTS, "8000,"),
        (EXCLUDE, "9-1"), (EXCLUDE, "65536"), (EXCLUDE, "1 }"), (ADDRESSES, ""), (ADDRESSES, "pod"),
    ],
)  # fmt: skip
def test_an_invalid_variable_is_named(name, text):
    with pytest.raises(ValueError, match=f"^{name}: must "):
        pod_network.read({**PORT_MODE, name: text})


def test_the_template_refuses_the_ports_and_users_that_the_rules_cannot_gate():
    template = yaml.safe_load((ROOT / "deploy/helm/files/pod.yaml").read_text())
    own = {17001, pod_network.STATUS_PORT, pod_network.AGENT_PORT}
    assert set(template["reservedPorts"]) == own | set(pod_network.MESH_PORTS)
    assert tuple(template["meshProxies"].values()) == pod_network.MESH_USERS
