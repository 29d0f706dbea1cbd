"""Check whether this sidecar meets what an epoch, its policy and its profile require.

Rules:

* Each requirement is checked here if it can be measured. An epoch with any other requirement is
  invalid (EG205); none is ignored.
* Requirements about reports are checked when a lease would be granted. They revoke no lease: it
  expires within `ttl`.
* While a fleet moves to a new epoch, most sidecars differ from it. So the number of differing
  sidecars counts only after this sidecar has held the epoch for a while.
"""

from dataclasses import dataclass, replace

from msgspec import UNSET

from sidecar.core.decision import partial_halts
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.follower.follower_config import FollowerConfig
from sidecar.core.follower.lifecycle import PassedSteps
from sidecar.core.follower.reports import Reporter
from sidecar.core.follower.state import FollowerState
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.lease.lease import Lease
from sidecar.core.objects import epoch
from sidecar.core.objects.beat import FleetSummary
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers.content_store import ContentStore, Missing, is_beyond_links
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request.parent_decision import ParentRequirement, combine_requirements
from sidecar.core.rules import effective_limits, epoch_removals
from sidecar.core.rules.epoch_removals import EpochInventory, find_removals
from sidecar.core.rules.policy import Policy
from sidecar.core.rules.profile import Profile
from sidecar.core.rules.routes import RouteTable


@dataclass(frozen=True, slots=True)
class ReportDelivery:
    """Whether the latest report of this sidecar was delivered.

    Attributes:
        reporter: Makes the reports; None if there are none.
        peers: Number of peers that accepted the latest report.
        peers_needed: Number of peers that must accept a report.
    """

    reporter: Reporter | None
    peers: int
    peers_needed: int


@dataclass(frozen=True, slots=True)
class EpochContent:
    """An epoch with the entry of this sidecar's service applied, and the objects that it names."""

    epoch: Epoch
    policy: Policy
    routes: RouteTable
    profile: Profile


@dataclass(frozen=True, slots=True)
class LeaseGrant:
    """A lease, and the epoch, policy, routes and profile that it permits to serve."""

    lease: Lease
    epoch: Epoch
    policy: Policy
    routes: RouteTable
    profile: Profile
    passed: PassedSteps

    def apply_to(self, snapshot: Snapshot) -> Snapshot:
        """Return a copy of a snapshot with this lease and its epoch, policy, routes and profile."""
        return replace(
            snapshot,
            lease=self.lease,
            epoch=self.epoch,
            policy=self.policy,
            routes=self.routes,
            profile=self.profile,
            no_lease_reason=Reason.LEASE_EXPIRED,
        )


def find_content(
    signed: Epoch,
    store: ContentStore,
    state: FollowerState,
    config: FollowerConfig,
    trust: Trust,
    now: Now,
) -> EpochContent | Missing:
    """Return the objects that a verified epoch names for this sidecar, or the first missing one.

    Raises:
        ProtocolError: Why this sidecar must not serve under the epoch.
    """
    own = store.for_service(signed, config.service)
    if isinstance(own, Missing):
        return own
    profile = store.profile(own.predicate.profile)
    if isinstance(profile, Missing):
        return profile
    check_audit(own, profile, trust, now)
    policy = store.policy(own.predicate.policy)
    if isinstance(policy, Missing):
        return policy
    check_parent(combine_requirements(policy.parent, by_profile=profile.parent_required), config)
    routes = store.routes(own.predicate.routes)
    if isinstance(routes, Missing):
        return routes
    check_removals(own, routes, state, store, config.service)
    check_policy(policy, config)
    check_peers(profile, policy, trust, len(config.peers))
    reason = partial_halts.check_route_table(own, policy, routes)
    if reason is not None:
        raise ProtocolError(reason, "the route table lacks the header for models or tenants")
    return EpochContent(own, policy, routes, profile)


def check_scope(agreed_epoch: Epoch, config: FollowerConfig, now: Now) -> None:
    """Check that the epoch is valid now and includes this sidecar.

    Raises:
        ProtocolError: It is not, or does not.
    """
    wrong = epoch.inadmissible_reason(agreed_epoch, config.service, config.region, now.wall)
    if wrong is not None:
        raise ProtocolError(wrong, "the epoch does not include this sidecar at this time")
    roster, identity = agreed_epoch.predicate.scope.instances, config.identity
    if roster and (identity is None or identity.key_id not in roster):
        raise ProtocolError(Reason.SERVICE_NOT_AUTHORIZED, "the epoch does not list this instance")


def check_policy(policy: Policy, config: FollowerConfig) -> None:
    """Check that the policy may be used in this region.

    Raises:
        ProtocolError: REGION_NOT_AUTHORIZED.
    """
    regions = policy.budgets.regions if policy.budgets is not None else UNSET
    if isinstance(regions, tuple) and config.region not in regions:
        detail = f"the policy is for {', '.join(regions)}, not for {config.region!r}"
        raise ProtocolError(Reason.REGION_NOT_AUTHORIZED, detail)


def check_peers(profile: Profile, policy: Policy, trust: Trust, configured: int) -> None:
    """Check that there are as many peers as the profile and the policy require.

    Args:
        profile: The profile of the epoch.
        policy: The policy of the epoch.
        trust: The trust document in force, which contains the number of peers.
        configured: Number of peers in the configuration of this sidecar.

    Raises:
        ProtocolError: PROFILE_UNSUPPORTED.
    """
    have = min(configured, trust.body.quorum.n)
    need = max(profile.peers, profile.write, effective_limits.quorum(0, profile, policy))
    if have < need:
        detail = f"profile and policy require {need} peers, there are {have}"
        raise ProtocolError(Reason.PROFILE_UNSUPPORTED, detail)


def check_audit(agreed_epoch: Epoch, profile: Profile, trust: Trust, now: Now) -> None:
    """Check that there are as many witnesses as the epoch or its profile requires.

    `audit/write/checkpoint_lag.py` checks how far the audit log lags behind.

    Raises:
        ProtocolError: PROFILE_UNSUPPORTED.
    """
    if not agreed_epoch.predicate.audit.max_unacked_ms and not profile.unacked_ms:
        return
    have = len(trust.usable_keys(Role.WITNESS, now.wall))
    need = max(trust.role_keys(Role.WITNESS).threshold, profile.witnesses)
    if have < need:
        detail = f"the epoch requires {need} witnesses, the trust document lists {have}"
        raise ProtocolError(Reason.PROFILE_UNSUPPORTED, detail)


def check_parent(requirement: ParentRequirement | None, config: FollowerConfig) -> None:
    """Check that this sidecar has a key for parent decisions if policy or profile require them.

    Raises:
        ProtocolError: PROFILE_UNSUPPORTED.
    """
    if requirement is not None and not config.parent_key:
        detail = "the epoch requires parent decisions, and this sidecar has no key for them"
        raise ProtocolError(Reason.PROFILE_UNSUPPORTED, detail)


def check_removals(
    agreed_epoch: Epoch, routes: RouteTable, state: FollowerState, store: ContentStore, service: str
) -> None:
    """Check that an epoch drops no service, route or service index of the current one by accident.

    An epoch must list in `removes` what it removes. A sidecar that has missed epochs accepts each
    chain that one accepts which saw every step.

    Raises:
        ProtocolError: EPOCH_CHAIN_BREAK.
    """
    mark = state.epoch
    if mark is None or agreed_epoch.seq <= mark.seq or is_beyond_links(agreed_epoch, mark):
        return
    inventory = state.epoch_inventory()
    if inventory is None:
        return
    # A step that opens the scope to all services removes none, and leaves no name to remove later.
    was_open = any(not step.scope.services for step in store.steps(agreed_epoch, mark))
    services = () if was_open else agreed_epoch.predicate.scope.services
    removed = find_removals(inventory, EpochInventory(services, routes, ""))
    listed = store.removed_names(agreed_epoch, mark)
    unlisted = [name for name in removed if not epoch_removals.is_listed(listed, name, service)]
    if agreed_epoch.predicate.services is UNSET and not epoch_removals.lists_any_entry(listed):
        had_index = epoch.parse_unverified(mark.envelope.encode()).services is not UNSET
        unlisted += ["the entries of services"] if had_index else []
    if unlisted:
        detail = f"missing without being listed in 'removes': {', '.join(unlisted)}"
        raise ProtocolError(Reason.EPOCH_CHAIN_BREAK, detail)


def check_reports(agreed_epoch: Epoch, delivery: ReportDelivery, now: Now) -> None:
    """Check that the authority receives the reports of this sidecar.

    Raises:
        ProtocolError: TELEMETRY_BACKPRESSURE or TELEMETRY_UNACKED.
    """
    limit_ms = agreed_epoch.predicate.telemetry.max_unacked_ms
    if not limit_ms:
        return
    if delivery.peers < delivery.peers_needed:
        detail = f"{delivery.peers} of {delivery.peers_needed} required peers accepted the report"
        raise ProtocolError(Reason.TELEMETRY_BACKPRESSURE, detail)
    unacked_ms = None if delivery.reporter is None else delivery.reporter.unacked_ms(now)
    if unacked_ms is None or unacked_ms > limit_ms:
        raise ProtocolError(
            Reason.TELEMETRY_UNACKED, f"last report read {unacked_ms} ms ago, limit {limit_ms} ms"
        )


def check_fleet(
    agreed_epoch: Epoch, fleet: FleetSummary, held_since: Now | None, settle_ms: int, now: Now
) -> None:
    """Check that few enough sidecars of the fleet differ from the epoch.

    Args:
        agreed_epoch: The epoch that the peers agree on.
        fleet: Summary of the fleet in the newest beat.
        held_since: When this process first had a lease under the epoch, or None.
        settle_ms: How long after that the others may still differ.
        now: Both clocks.

    Raises:
        ProtocolError: FLEET_DIVERGENCE.
    """
    limit = agreed_epoch.predicate.telemetry.max_diverged
    if limit is None or held_since is None:
        return
    settled = now.boot - held_since.boot > settle_ms * NS_PER_MS
    missing = max(0, fleet.expected - fleet.size)
    if settled and fleet.diverged + missing > limit:
        detail = f"{fleet.diverged} sidecars differ, {missing} are missing, limit {limit}"
        raise ProtocolError(Reason.FLEET_DIVERGENCE, detail)
