"""Refuse to sign what a running sidecar or authority is too old to read (`core/readable.py`)."""

from collections.abc import Iterable, Mapping, Sequence

from sidecar.authority.signing.epoch_plan import EpochPlan
from sidecar.cli.fleet_status.reports import read_instances
from sidecar.core import readable
from sidecar.core.instant import WallMs
from sidecar.core.issuer.fleet import Member
from sidecar.core.objects.trust import Trust
from sidecar.core.peers import redis_keys
from sidecar.core.wording import list_names
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.runtime.sync.peer_reads import PeerLike


async def check_readers(
    peers: Sequence[PeerLike],
    trust: Trust,
    objects: Iterable[bytes],
    now: WallMs,
    *,
    scope: EpochPlan | None = None,
    force: bool,
) -> list[str]:
    """Check that all authorities, and the reporting sidecars in scope, can read some objects.

    Args:
        peers: The peers that answer.
        trust: The trust document in force.
        objects: The payload to sign, and the blobs that it names.
        now: The wall clock of the fleet.
        scope: The epoch whose scope counts; None if all sidecars read the objects.
        force: Whether to return the problems as warnings.

    Raises:
        CeremonyError: it names the processes that are too old.
    """
    features = readable.features_in(objects)
    if not features:
        return []
    members = await read_instances(peers, trust, now)
    in_scope = [member for member in members if scope is None or _is_in_scope(member, scope)]
    problems = await find_old_readers(peers, trust, features, in_scope, now)
    if problems and not force:
        raise CeremonyError(
            f"{'; '.join(problems)}. Upgrade them first. With --force, such sidecars deny all "
            "requests until they are upgraded, and such authorities keep naming the previous epoch"
        )
    return problems


async def find_old_readers(
    peers: Sequence[PeerLike],
    trust: Trust,
    features: Iterable[readable.Feature],
    members: Iterable[Member],
    now: WallMs,
) -> list[str]:
    """Return a sentence for each feature that an authority or one of the members cannot read."""
    builds = await read_authority_builds(peers, trust, now)
    builds |= {member.name: member.report.body.build for member in members}
    return [text for feature in features if (text := describe_old(feature, builds))]


async def read_authority_builds(
    peers: Sequence[PeerLike], trust: Trust, now: WallMs
) -> dict[str, str]:
    """Return the name and the version of each running authority."""
    builds, beats = {}, await peer_reads.read_beats(peers, trust, now)
    newest = {beat.issuer: beat for beat in sorted(beats, key=lambda beat: beat.body.issued_at)}
    for issuer, beat in newest.items():
        key = redis_keys.build_key(trust.domain, issuer)
        notes, _ = await peer_reads.read_unverified(peers, (key,))
        builds[f"authority {issuer[:16]}"] = readable.authority_build(beat.body, notes)
    return builds


def _is_in_scope(member: Member, plan: EpochPlan) -> bool:
    report = member.report.body
    values = (report.service, report.region, member.key_id)
    lists = (plan.services, plan.regions, plan.instances)
    return all(value in names for value, names in zip(values, lists, strict=True) if names)


def describe_old(feature: readable.Feature, builds: Mapping[str, str]) -> str:
    """Return a sentence that names the processes which cannot read a feature; empty if all can."""
    old = [
        f"{name} (version {build[:32]})"
        for name, build in builds.items()
        if not readable.can_read(build, feature)
    ]
    if not old:
        return ""
    count = "1 running process is" if len(old) == 1 else f"{len(old)} running processes are"
    return f"{feature.name} need version {feature.since}, but {count} older: {list_names(old)}"
