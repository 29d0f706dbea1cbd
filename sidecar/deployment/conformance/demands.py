"""Put a profile or a changed policy in force while a check runs.

Most shipped profiles demand more peers and longer leases than the tested deployment has. Checks
therefore use a profile that this deployment just meets, and add the demand that they test.
"""

import contextlib
import json
from collections.abc import AsyncIterator
from typing import Any

import msgspec

from sidecar.core import canonical
from sidecar.core.objects.epoch import PolicyRef, ProfileRef
from sidecar.core.rules import profile
from sidecar.deployment.conformance.deployment import DOMAIN, TIMING, Deployment
from sidecar.deployment.conformance.rogue_authority import RogueAuthority

JUST_MET: dict[str, Any] = {
    "_type": profile.TYPE,
    "name": DOMAIN,
    "lease": {"ttl_ms": TIMING.ttl, "freshness": "clock", "skew_ms": TIMING.skew},
    "timing": {"interval_ms": 200, "poll_ms": 50, "publish_ms": 50, "timeout_ms": 50},
    "quorum": {"n": 3, "r": 2, "w": 2},
    "in_flight": "cut",
}
OPTIONAL_PARENT = {"max_age_ms": 60_000, "required": False}


def put_profile(rogue: RogueAuthority, **changes: Any) -> ProfileRef:  # noqa: ANN401
    """Write a profile with some changed fields to the peers, and return its reference."""
    raw = canonical.encode({**JUST_MET, **changes})
    rogue.put_blob(canonical.digest(raw), raw)
    return ProfileRef(name=DOMAIN, sha256=canonical.digest(raw))


def newest_policy(rogue: RogueAuthority) -> dict[str, Any]:
    """Return the fields of the newest epoch's policy."""
    return dict(json.loads(rogue.blob(rogue.newest_epoch().predicate.policy.sha256)))


def put_policy(rogue: RogueAuthority, **changes: Any) -> PolicyRef:  # noqa: ANN401
    """Write the newest policy with some changed fields to the peers, and return its reference."""
    raw = canonical.encode({**newest_policy(rogue), **changes})
    rogue.put_blob(canonical.digest(raw), raw)
    old = rogue.newest_epoch().predicate.policy
    return msgspec.structs.replace(old, sha256=canonical.digest(raw), size=len(raw))


@contextlib.asynccontextmanager
async def in_force(
    deployment: Deployment,
    *,
    is_adopted: bool = True,
    **changes: Any,  # noqa: ANN401
) -> AsyncIterator[None]:
    """Publish an epoch for the block, and afterwards one with the former fields.

    Args:
        deployment: The deployment.
        is_adopted: Whether to wait until both sidecars have adopted the epoch.
        **changes: Fields of the epoch's predicate to replace.
    """
    rogue = deployment.rogue
    before = rogue.newest_epoch().predicate
    try:
        epoch = rogue.publish_epoch(**changes)
        if is_adopted:
            await deployment.wait_until_adopted(epoch)
        yield
    finally:  # also after a failure, which must not break the following checks
        rogue.reset()
        restored = rogue.publish_epoch(**{name: getattr(before, name) for name in changes})
    await deployment.wait_until_served(restored)
