"""Find out for each sidecar whether it enforces its policy, from the digests in its report."""

from collections import Counter
from collections.abc import Sequence
from functools import cache

from sidecar.authority.archive import named_blobs
from sidecar.authority.fleet_view.instances import Instance
from sidecar.authority.signing import peer_objects
from sidecar.authority.signing.epoch_impact import divergence_warnings
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.trust import Trust
from sidecar.core.peers import redis_keys
from sidecar.core.rules import enforcement
from sidecar.core.rules.enforcement import OBSERVED, PARTLY_OBSERVED, UNKNOWN, Enforcement
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.redis_client import Peer

EPOCHS_MAX = 16  # different epochs that are read; each pod could report another one


async def read_enforcement(
    peers: Sequence[Peer], trust: Trust, instances: Sequence[Instance]
) -> dict[str, Enforcement]:
    """Return name -> word for each sidecar that reports an epoch and a policy."""
    reported = Counter(one.body.epoch.sha256 for one in instances if one.body.epoch is not None)
    digests = [sha256 for sha256, _ in reported.most_common(EPOCHS_MAX)]
    if not digests:
        return {}
    keys = tuple(redis_keys.epoch_key(trust.domain, sha256) for sha256 in digests)
    raws, results = await peer_reads.read_unverified(peers, keys)
    epochs = {
        sha256: epoch.predicate
        for sha256 in digests
        for raw in raws
        if (epoch := peer_objects.open_linked(raw, sha256))
    }
    peers = peer_reads.answering(peers, results)
    blobs = await named_blobs.fetch_named(peers, trust, [*epochs.values()])
    of_policy = cache(lambda sha256: enforcement.of_policy(blobs.get(sha256)))
    words: dict[str, Enforcement] = {}
    for one in instances:
        mark, policy = one.body.epoch, one.body.policy_sha256
        if mark is None or policy is None:
            continue
        if (signed := epochs.get(mark.sha256)) is None:
            words[one.name] = UNKNOWN
        elif signed.enforcement == "observe":
            words[one.name] = OBSERVED
        elif of_policy(policy) == PARTLY_OBSERVED:
            words[one.name] = enforcement.of_policy(blobs[policy], one.member.key_id)
        else:
            words[one.name] = of_policy(policy)
    return words


async def read_epoch_warnings(
    peers: Sequence[Peer], trust: Trust, beats: Sequence[Beat]
) -> list[str]:
    """Return what has no effect in the newest epoch that verified beats name."""
    if not beats:
        return []
    sha256 = max((beat.body.epoch for beat in beats), key=lambda mark: mark.seq).sha256
    key = redis_keys.epoch_key(trust.domain, sha256)
    raws, _ = await peer_reads.read_unverified(peers, (key,))
    for raw in raws:
        if epoch := peer_objects.open_linked(raw, sha256):
            signed = epoch.predicate
            return divergence_warnings(signed.telemetry.max_diverged, signed.scope.instances)
    return []
