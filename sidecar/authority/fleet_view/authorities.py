"""Judge the authorities from outside a sidecar, by their beats and by what the sidecars report."""

from collections.abc import Mapping, Sequence

from sidecar.authority.fleet import SILENT
from sidecar.authority.fleet_view.instances import Instance
from sidecar.core.instant import Now
from sidecar.core.lease.authority_watch import AuthorityState, AuthorityWatch, Beats, BeatsRead
from sidecar.core.lease.lease import LeaseTerms
from sidecar.core.objects.trust import Role, Trust


def beats_read(sent: Now, by_peer: Mapping[str, Beats], trust: Trust) -> BeatsRead:
    """Return the verified beats of one read, with the limits of the trust document."""
    limits, issuers = trust.body.limits, sorted(trust.usable_keys(Role.BEAT, sent.wall))
    terms = LeaseTerms(limits.ttl_max_ms, limits.skew_max_ms, limits.drift_ppm)
    threshold = trust.role_keys(Role.BEAT).threshold
    return BeatsRead(sent, by_peer, issuers, threshold, trust.body.quorum.r, terms)


def add_reported_silence(watch: AuthorityWatch, instances: Sequence[Instance]) -> None:
    """Believe the sidecars about an authority that signs too rarely for this process to tell."""
    live = [one for one in instances if one.state != SILENT]
    silent = {name for one in live for name in one.figures.silent_authorities}
    for authority in watch.authorities:
        if authority.state is AuthorityState.UNKNOWN and authority.name in silent:
            authority.state = AuthorityState.SILENT
