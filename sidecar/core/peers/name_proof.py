"""The counter with which a signed report says under which secret name its instance writes.

Nonce entries are not signed. So a pod that has got a copy of another pod's report could write it
under a name of its own, with its own nonces. The counter tells an authority which of the two names
is the real one. It contains a digest, so it does not reveal the name.
"""

from sidecar.core import canonical
from sidecar.core.peers.pod_keys import PodKeys

PREFIX = "pod-name-"
DIGEST_LETTERS = 24


def counter_name(peer: str, keys: PodKeys) -> str:
    """Return the name of the counter for the keys of a pod on one peer. Its value is 1."""
    # With the ID of the peer, the name that a hostile peer has learnt is of no use on the others.
    return PREFIX + canonical.digest(f"{keys.name} {peer}".encode())[:DIGEST_LETTERS]
