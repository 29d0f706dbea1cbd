"""Find the trust documents before and after a trusted one among unverified envelopes."""

from collections.abc import Iterable, Sequence
from contextlib import suppress

from sidecar.core import canonical
from sidecar.core.envelope import KeyId, PublicKey
from sidecar.core.instant import WallMs
from sidecar.core.objects import trust
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.reason import ProtocolError

# With this as the present time, each object is verified at the time when it was signed.
LATER = WallMs(canonical.INTEGER_LIMIT - 1)


def follow(trusted: Trust, unverified: Iterable[bytes]) -> tuple[list[Trust], list[Trust]]:
    """Return the chain that contains a trusted document, the oldest first.

    The second result has the successors of the newest document if there are several. They
    contradict each other, so the chain ends before them.
    """
    by_version: dict[int, list[bytes]] = {}
    for raw in dict.fromkeys(unverified):
        with suppress(ProtocolError):
            by_version.setdefault(trust.parse_unverified(raw).version, []).append(raw)
    chain = [trusted]
    while earlier := _predecessor(chain[0], by_version.get(chain[0].version - 1, ())):
        chain.insert(0, earlier)
    for at in range(1, len(chain)):  # so that each knows the former keys for orders
        chain[at] = chain[at - 1].open_successor(chain[at].raw, LATER)
    while len(later := _successors(chain[-1], by_version.get(chain[-1].version + 1, ()))) == 1:
        chain += later
    return chain, later


def log_keys(chain: Sequence[Trust]) -> dict[KeyId, PublicKey]:
    """Return the keys that had the role log in any document, without those that were revoked."""
    revoked = {key for document in chain for key in document.revoked}
    return {
        key: public
        for document in chain
        for key, public in document.keys[Role.LOG].items()
        if key not in revoked
    }


def revoked_log_keys(chain: Sequence[Trust]) -> dict[KeyId, PublicKey]:
    """Return the other keys that had the role log. A rotation ends with revoking the old key."""
    valid = log_keys(chain)
    return {
        key: public
        for document in chain
        for key, public in document.keys[Role.LOG].items()
        if key not in valid
    }


def _predecessor(later: Trust, raws: Iterable[bytes]) -> Trust | None:
    for raw in raws:
        with suppress(ProtocolError):
            document = trust.parse(raw, LATER)
            document.open_successor(later.raw, LATER)
            return document
    return None


def _successors(earlier: Trust, raws: Iterable[bytes]) -> list[Trust]:
    found: dict[str, Trust] = {}
    for raw in raws:
        with suppress(ProtocolError):
            document = earlier.open_successor(raw, LATER)
            found.setdefault(document.sha256, document)
    return list(found.values())
