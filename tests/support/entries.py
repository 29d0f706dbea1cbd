"""Epochs in which services have entries of their own, with the blobs that peers would hold."""

from dataclasses import dataclass

from sidecar.core import canonical
from sidecar.core.objects import epoch, services
from sidecar.core.objects.services import Entry
from sidecar.core.peers import redis_keys
from sidecar.core.rules import policy
from tests.support import builders

BLOBS = {}  # every blob that `entry` has seen, by digest


def policy_bytes(name, paths=("/v1/**",)):
    """Return a policy that permits GET and POST for these paths."""
    rules = [{"name": "all", "action": "permit", "methods": ["GET", "POST"], "paths": list(paths)}]
    default = canonical.parse(builders.POLICY, policy.MAX_BYTES)["rules"][0]
    return canonical.encode(
        {"_type": policy.TYPE, "name": name, "rules": [{**default, **rule} for rule in rules]}
    )


def entry(policy_raw=None, routes_raw=None, **fields):
    """Return an entry that names these blobs."""
    if policy_raw is not None:
        fields["policy"] = epoch.PolicyRef(_keep(policy_raw), len(policy_raw), policy.MEDIA_TYPE)
    if routes_raw is not None:
        fields["routes"] = epoch.RoutesRef(_keep(routes_raw), len(routes_raw))
    return Entry(**fields)


def _keep(raw):
    BLOBS[canonical.digest(raw)] = raw
    return canonical.digest(raw)


def blob_key(raw):
    return redis_keys.blob_key("test", canonical.digest(raw))


@dataclass(frozen=True)
class Published:
    """An epoch, its envelope, and Redis key -> value of the epoch and all that it names."""

    epoch: epoch.Epoch
    raw: bytes
    objects: dict


def publish(trust, prev, entries, **changes):
    """Return the epoch after `prev`, which is a `Published` or None, with these entries."""
    reference, index = services.encode(entries)
    raw = builders.epoch_bytes(trust, prev and prev.epoch, services=reference, **changes)
    signed = builders.open_epoch(raw, trust)
    named = [sha256 for one in entries.values() for sha256 in services.entry_digests(one)]
    blobs = (builders.POLICY, builders.ROUTES, *index, *(BLOBS[sha256] for sha256 in named))
    objects = {blob_key(blob): blob for blob in blobs}
    objects[redis_keys.epoch_key("test", signed.sha256)] = raw
    return Published(signed, raw, {**(prev.objects if prev else {}), **objects})
