"""The content of the next epoch, before it is signed."""

from dataclasses import dataclass
from typing import Literal

from sidecar.core.objects.epoch import NO_DEMANDS, Runtime
from sidecar.core.rules import profile
from sidecar.core.rules.profile import BASELINE, Profile

FIRST_LIFE_MS = 365 * 86_400_000  # of a domain's first epoch; the same as of a trust document


@dataclass(frozen=True, slots=True)
class EpochPlan:
    """The content of the next epoch.

    Attributes:
        policy: Canonical policy bundle.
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
            route:NAME, policy:NAME.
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

    @property
    def compiled_profile(self) -> Profile:
        """The compiled profile.

        Raises:
            ProtocolError: PROFILE_UNSUPPORTED, because every sidecar would refuse the profile.
        """
        return BASELINE if self.profile is None else profile.parse(self.profile)

    @property
    def blobs(self) -> tuple[bytes, ...]:
        """The policy, routes and profile, in the order of `epoch.blob_digests`."""
        named = (self.policy, self.routes)
        return named if self.profile is None else (*named, self.profile)
