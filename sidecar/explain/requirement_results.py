"""The results that a requirement can have, and the JSON of `epochgate conformance`.

A requirement is held only if all of its checks ran and passed, and if the installation demands what
the requirement rests on.
"""

from collections.abc import Collection
from typing import Literal

import msgspec

from sidecar.core.demands import Demand

HELD = "held"
PART = "in part"
NOT_DEMANDED = "not demanded"
NOT_TESTED = "not tested"
BROKEN = "BROKEN"
GAP = "GAP"
RESULTS = (HELD, PART, NOT_DEMANDED, BROKEN, GAP, NOT_TESTED)

MAX_BYTES = 1024 * 1024  # of the JSON; a complete run has about 70 KB

_RESTS_ON = {
    Demand.DIGESTS: (("3.4", "5.2", "9.4"), "the epoch demands no digest of code or models"),
    Demand.ACKNOWLEDGED_REPORTS: (
        ("1.5", "3.5", "4.2", "9.6"),
        "the epoch does not demand that beats acknowledge reports",
    ),
    Demand.REGIONS: (("2.6",), "the epoch is valid in all regions"),
}
_PROFILES = {
    "10.1": "sovereign",
    "10.2": "multi-region",
    "10.3": "financial",
    "10.4": "healthcare",
    "10.5": "enterprise",
    "10.6": "multi-agent",
    "10.7": "kubernetes",
    "10.8": "distributed",
}


def not_demanded(demands: Collection[str], profile: str, *, is_observed: bool) -> dict[str, str]:
    """Return requirement -> why it is not demanded under an epoch.

    Args:
        demands: The result of `demands.of_epoch`.
        profile: Name of the epoch's profile.
        is_observed: Whether the epoch or its policy lets requests through that the policy denies.
    """
    reasons = {
        item: why
        for demand, (items, why) in _RESTS_ON.items()
        if demand not in demands
        for item in items
    }
    for item, name in _PROFILES.items():
        if name != profile:
            reasons[item] = f"the epoch does not have the profile {name}"
    if is_observed:
        reasons["4.9"] = "the policy is only observed, so requests that it denies are let through"
    return reasons


class Run(msgspec.Struct, frozen=True):
    """When and where the checks ran.

    Attributes:
        at_ms: Time of the start, in milliseconds since 1970.
        version: Version of the command.
        target: Whether the command started a fleet of its own, or inspected a running sidecar.
        instance: The inspected sidecar. This and the next three fields are null for a test fleet,
            and if the sidecar did not tell them.
        sidecar_version: Version of the inspected sidecar.
        epoch: Number of the epoch that was in force there.
        transport: The value of `--transport` with which requests were sent; null if none were.
    """

    at_ms: int
    version: str
    target: Literal["test fleet", "installation"]
    instance: str | None = None
    sidecar_version: str | None = None
    domain: str | None = None
    epoch: int | None = None
    transport: str | None = None


class ItemResult(msgspec.Struct, frozen=True):
    """The result for one requirement.

    Attributes:
        item: ID of the requirement.
        result: One of `RESULTS`.
        seen: What a check saw, or why none counts.
        missing: What Epochgate does not implement of the requirement.
        checks: Names of its checks that ran.
        checks_total: Number of all its checks.
    """

    item: str
    requirement: str
    mechanism: str
    result: str
    seen: str
    missing: str
    checks: tuple[str, ...]
    checks_total: int


class Results(msgspec.Struct, frozen=True):
    """The parts of the output of `epochgate conformance -o json` that a report uses."""

    run: Run
    items: tuple[ItemResult, ...]


def parse(raw: bytes) -> Results:
    """Parse the output of `epochgate conformance -o json`, in UTF-8.

    Raises:
        ValueError: it is something else, or an older release wrote it.
    """
    advice = "write the file with `epochgate conformance --config FILE -o json` of this release"
    if len(raw) > MAX_BYTES:
        raise ValueError(f"larger than {MAX_BYTES} bytes; {advice}")
    try:
        return msgspec.json.decode(raw, type=Results)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise ValueError(f"not the results of conformance checks ({error}); {advice}") from None
