"""The content of the next epoch, before it is signed."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Literal

import msgspec
from msgspec import UNSET

from sidecar.core import canonical
from sidecar.core.objects import epoch, services
from sidecar.core.objects.epoch import NO_DEMANDS, PolicyRef, ProfileRef, RoutesRef, Runtime
from sidecar.core.objects.services import NO_ENTRY, Entry
from sidecar.core.rules import policy, profile, routes
from sidecar.core.rules.profile import BASELINE, Profile
from sidecar.runtime.sync.peer_failures import CeremonyError

FIRST_LIFE_MS = 365 * 86_400_000  # of a domain's first epoch; the same as of a trust document


class LostBlobError(CeremonyError):
    """No peer has the policy, route table or profile of an entry."""


def policy_ref(raw: bytes) -> PolicyRef:
    """Return how an epoch names a policy."""
    return PolicyRef(sha256=canonical.digest(raw), size=len(raw), media_type=policy.MEDIA_TYPE)


def routes_ref(raw: bytes) -> RoutesRef:
    """Return how an epoch names a route table."""
    return RoutesRef(sha256=canonical.digest(raw), size=len(raw))


def profile_ref(raw: bytes | None) -> ProfileRef:
    """Return how an epoch names a profile; None is the built-in one."""
    compiled = BASELINE if raw is None else profile.parse(raw)
    return ProfileRef(name=compiled.name, sha256=compiled.sha256)


@dataclass(frozen=True, slots=True)
class ServiceEntries:
    """The services with an entry of their own.

    Attributes:
        by_service: Name of the service -> its entry.
        blobs: What the entries name, by digest. A blob that no peer has is absent, so that this
            loss does not prevent changes of other services.
    """

    by_service: Mapping[str, Entry]
    blobs: Mapping[str, bytes] = field(compare=False, repr=False)

    def blob(self, service: str, kind: str, sha256: str) -> bytes:
        """Return the policy, route table or profile of a service.

        Raises:
            LostBlobError: no peer has it.
        """
        if sha256 not in self.blobs:
            raise LostBlobError(
                f"no peer has the {kind} of service {service} (sha256:{sha256}); publish the file "
                "again (epochgate policy publish FILE), or start an authority, which does it"
            )
        return self.blobs[sha256]

    def changed(self, service: str, *blobs: bytes | None, **fields: object) -> "ServiceEntries":
        """Return a copy in which some fields of one entry are replaced, and name these blobs."""
        entry = msgspec.structs.replace(self.by_service.get(service, NO_ENTRY), **fields)
        added = {canonical.digest(raw): raw for raw in blobs if raw is not None}
        return ServiceEntries({**self.by_service, service: entry}, {**self.blobs, **added})

    def without(self, *names: str) -> "ServiceEntries":
        """Return a copy without the entries of these services."""
        kept = {name: entry for name, entry in self.by_service.items() if name not in names}
        return ServiceEntries(kept, self.blobs)


NO_ENTRIES = ServiceEntries({}, {})


@dataclass(frozen=True, slots=True)
class EpochPlan:
    """The content of the next epoch.

    Attributes:
        policy: Canonical policy bundle. Policy, routes, profile and runtime are the default.
        routes: Canonical route table.
        profile: Canonical profile; None for the built-in one, which requires nothing.
        life_ms: How long the epoch is valid, from now.
        activation: When the previous epoch ends.
        services: Services in its scope; empty for all.
        regions: Regions in its scope; empty for all.
        tenants: Tenants in its scope; empty for all. The route table must declare the header that
            names the tenant.
        enforcement: If "observe", requests that the policy denies are forwarded and recorded.
        runtime: Digests of what may run in a pod; empty if everything may.
        instances: IDs of the instance keys in a closed roster; empty if any instance may join.
        max_unacked_ms: Maximum time that reports may go unacknowledged; 0 for no limit.
        max_diverged: Maximum number of instances in another state; None for no limit.
        max_checkpoint_age_ms: Maximum time that an audit record may go without a signed checkpoint;
            0 for no limit.
        max_audit_unacked_ms: Maximum time that an audit record may go without a checkpoint that
            enough witnesses cosigned; 0 for no limit.
        removes: Names that the previous epoch lists and this one does not: service:NAME,
            route:NAME, policy:NAME, entry:SERVICE, route:SERVICE/NAME.
        entries: What single services use instead of the default.
        reason: Reason for the epoch, for people.
    """

    policy: bytes
    routes: bytes
    life_ms: int
    profile: bytes | None = None
    activation: Literal["lease", "immediate"] = "lease"
    services: tuple[str, ...] = ()
    regions: tuple[str, ...] = ()
    tenants: tuple[str, ...] = ()
    enforcement: Literal["enforce", "observe"] = "enforce"
    runtime: Runtime = NO_DEMANDS
    instances: tuple[str, ...] = ()
    max_unacked_ms: int = 0
    max_diverged: int | None = None
    max_checkpoint_age_ms: int = 0
    max_audit_unacked_ms: int = 0
    removes: tuple[str, ...] = ()
    reason: str = ""
    entries: ServiceEntries = NO_ENTRIES

    @property
    def compiled_profile(self) -> Profile:
        """The compiled profile.

        Raises:
            ProtocolError: PROFILE_UNSUPPORTED, because every sidecar would refuse the profile.
        """
        return BASELINE if self.profile is None else profile.parse(self.profile)

    @property
    def blobs(self) -> tuple[bytes, ...]:
        """All that the peers must store with the epoch, beginning with policy and routes."""
        entries = self.entries
        named = (
            one for entry in entries.by_service.values() for one in services.entry_digests(entry)
        )
        own = (entries.blobs[sha256] for sha256 in named if sha256 in entries.blobs)
        blobs = (
            self.policy,
            self.routes,
            self.profile,
            *own,
            *services.encode(entries.by_service)[1],
        )
        return tuple(raw for raw in dict.fromkeys(blobs) if raw is not None)

    def routes_of(self, service: str) -> bytes:
        """Return the route table of a service.

        Raises:
            LostBlobError: no peer has it.
        """
        own = self.entries.by_service.get(service, NO_ENTRY).routes
        return self.routes if own is UNSET else self.entries.blob(service, "routes", own.sha256)

    def for_service(self, service: str) -> "EpochPlan":
        """Return the plan as it applies to one service: with its entry in place of the default.

        Raises:
            LostBlobError: no peer has a blob of the entry.
        """
        entries, entry = self.entries, self.entries.by_service.get(service, NO_ENTRY)
        plan = replace(self, routes=self.routes_of(service), entries=NO_ENTRIES)
        if entry.policy is not UNSET:
            plan = replace(plan, policy=entries.blob(service, "policy", entry.policy.sha256))
        if entry.profile == epoch.BASELINE:
            plan = replace(plan, profile=None)
        elif entry.profile is not UNSET:
            plan = replace(plan, profile=entries.blob(service, "profile", entry.profile.sha256))
        return plan if entry.runtime is UNSET else replace(plan, runtime=entry.runtime)

    def variants(self) -> dict[str, "EpochPlan"]:
        """Return service -> its plan, for each entry whose blobs are known; "" has the default."""
        plans = {"": replace(self, entries=NO_ENTRIES)}
        for service in self.entries.by_service:
            with suppress(LostBlobError):
                plans[service] = self.for_service(service)
        return plans


# The default of a domain whose first epoch is for single services.
DENY_ALL_PLAN = EpochPlan(
    canonical.encode({"_type": policy.TYPE, "name": policy.DENY_ALL.name, "rules": []}),
    canonical.encode(
        {"_type": routes.TYPE, "name": "no-routes", "upstreams": {}, "routes": [], "exempt": []}
    ),
    FIRST_LIFE_MS,
)
