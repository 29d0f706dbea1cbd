"""The sets of ports in an injected pod.

`tests/campaigns/kubernetes/pod` runs the rules in the kernel.
"""

from sidecar.kubernetes.intercept import pod_rules
from sidecar.runtime.host.pod_network import PodNetwork


def elements(*exclude):
    lines = pod_rules.make_rules(PodNetwork("redirect", exclude=exclude), 17001, 17117)
    return {line.place: line.text for line in lines if line.name == "elements"}


def test_without_exclusions_the_gated_ports_reach_from_the_first_to_the_last():
    [(place, text)] = elements().items()
    assert place == "set service"
    assert text.startswith("elements = { 1-4139, ")
    assert text.endswith(", 17002-17010, 17012-17013, 17015-65535 }")


def test_overlapping_exclusions_are_joined_because_nft_refuses_them():
    assert elements((100, 60_000), (90, 200), (60_001, 60_001)) == {
        "set service": "elements = { 1-89, 60002-65535 }",
        "set excluded": "elements = { 90-60001 }",
    }
