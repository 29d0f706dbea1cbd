"""An instance has one name on a peer, and services take turns."""

from sidecar.core.issuer.instances.member import Life
from sidecar.core.issuer.reading.known_pods import KnownPod, KnownPods
from sidecar.core.peers.pod_keys import PodKeys


def test_a_pod_replaces_the_others_with_its_name_or_its_instance() -> None:
    known = KnownPods()

    def add(service: str, name: str, instance: str) -> str:
        known.add(KnownPod(PodKeys("test", service, name), instance, Life(), b"", 0, 0, 0))
        return "".join(pod.key_id for pod in known.in_turn())

    assert [add("chat", "1", "a"), add("chat", "2", "b"), add("embed", "3", "c")][-1] == "acb"
    assert add("chat", "1", "b") == "cb"
    assert len(known.by_key) == len(known.by_instance) == 2
