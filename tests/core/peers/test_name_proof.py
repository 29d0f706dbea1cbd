"""The counter that confirms the secret name of a pod."""

from sidecar.core.peers.name_proof import counter_name
from sidecar.core.peers.pod_keys import PodKeys


def test_the_counter_depends_on_peer_and_name_and_does_not_show_the_name() -> None:
    one, other = (PodKeys("test", "chat", letter * 32) for letter in "01")
    counters = {counter_name(peer, keys) for peer in "ab" for keys in (one, other)}
    assert len(counters) == 4
    assert not any(one.name[:8] in counter for counter in counters)
