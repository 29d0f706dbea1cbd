"""Compare the files with the fleet, which is read with the least that a clone has.

With the password of `writer` or of `viewer`, the peers are read, and the next epoch is checked
against the sidecars as for `epoch issue`. Without one, an authority is asked.
"""

import os
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from sidecar.authority.signing.epoch_plan import EpochPlan
from sidecar.authority.signing.newest_epoch import NewestEpoch
from sidecar.cli.epoch import preparation
from sidecar.cli.epoch.plan import from_authority
from sidecar.cli.epoch.plan.wanted_files import SERVICES, WantedFiles
from sidecar.cli.fleet_status.preview import Preview
from sidecar.cli.fleet_status.reports import read_instances
from sidecar.cli.options.peer_options import PeerOptions, PeerTarget, find_trust_file, load_trust
from sidecar.cli.output.suggestions import suggest_name
from sidecar.core.wording import format_time
from sidecar.deployment.http_client import local_url
from sidecar.deployment.scaffold.accounts import VIEWER, WRITER
from sidecar.deployment.scaffold.policies import POLICY_FILE, ROUTES_FILE
from sidecar.policy.manifests import unmatchable_rules
from sidecar.runtime.config import read
from sidecar.runtime.config.sections import PeerAddress
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import USAGE, CliError


@dataclass(frozen=True, slots=True)
class Comparison:
    """The newest epoch, the one that the files describe, and what a reviewer should know."""

    before: NewestEpoch
    plan: EpochPlan
    warnings: Sequence[str]

    @property
    def differs(self) -> bool:
        """Whether the files ask for a new epoch."""
        return self.plan != self.before.plan


def compare(options: PeerOptions, url: str | None, folder: Path, files: WantedFiles) -> Comparison:
    """Return how the fleet differs from the files.

    Raises:
        CliError: the fleet cannot be read.
        CeremonyError: the files describe an epoch that must not be signed.
    """
    if url is None:
        target = options.resolve()
        addresses = tuple(map(_with_present_password, target.addresses))
        if options.config is None or not all(map(_lacks_password, addresses)):
            target = PeerTarget(target.trust, addresses)
            return target.run(lambda peers: _compare_on_peers(peers, target, files))
        url = local_url(read.read_authority(options.config, os.environ, files=False).config.status)
    trust_file = find_trust_file(options.trust_file, options.config)
    if trust_file is None:
        raise CliError("no trust document specified; use --trust trust.json", USAGE)
    before, reporting = from_authority.read(url, load_trust(trust_file), folder, files)
    plan = files.follow(before)
    _check_new_rules(before, files)
    found = Comparison(before, plan, [*_warnings(before, files, reporting)])
    unchecked = "whether the sidecars can adopt this epoch was not checked; that needs the peers"
    return replace(found, warnings=[*found.warnings, unchecked]) if found.differs else found


def _check_new_rules(before: NewestEpoch, files: WantedFiles) -> None:
    """Refuse the rules that `preparation.prepare` would refuse, before anybody signs them."""
    named = {POLICY_FILE: files.policy, ROUTES_FILE: files.routes} | {
        f"{SERVICES}/{service}/{name}": raw
        for service, own in files.by_service.items()
        for name, raw in zip((POLICY_FILE, ROUTES_FILE), own, strict=True)
        if raw is not None
    }
    signed = before.plan.blobs if before.plan else ()
    for name, raw in named.items():
        if raw not in signed and (problems := unmatchable_rules.find_problems(raw)):
            raise CeremonyError(f"{name} must not be signed: {'; '.join(problems)}")


def _lacks_password(address: PeerAddress) -> bool:
    return address.password_file is not None and not os.path.lexists(address.password_file)


def _with_present_password(address: PeerAddress) -> PeerAddress:
    """Return the address with the account `viewer`, if the password of `writer` is absent."""
    file, user = address.password_file, address.username or ""
    if file is None or not _lacks_password(address) or not user.endswith(WRITER):
        return address
    viewer = user.removesuffix(WRITER) + VIEWER
    changed = replace(address, username=viewer, password_file=file.with_name(VIEWER))
    # A link could lead to any file of this user, which would then be sent to the peers.
    is_link = file.with_name(VIEWER).is_symlink()
    return address if is_link else changed


def _request(files: WantedFiles) -> preparation.Request:
    async def planned(before: NewestEpoch) -> EpochPlan:
        return files.follow(before)

    return preparation.Request(
        planned, signed_before=False, for_services=(), drops_entries=False, force=False
    )


async def _compare_on_peers(
    peers: Sequence[Peer], target: PeerTarget, files: WantedFiles
) -> Comparison:
    prepared = await preparation.prepare(peers, target.trust, _request(files), None)
    before = prepared.before
    members = await read_instances(before.peers, before.trust, before.now)
    reporting = {member.report.body.service for member in members}
    found = Comparison(before, prepared.plan, [*_warnings(before, files, reporting)])
    if not found.differs:
        return found
    more = (*prepared.warnings, *_describe_effect(prepared.preview))
    return replace(found, warnings=[*found.warnings, *more])


def _describe_effect(preview: Preview) -> Iterator[str]:
    for name, (reason, cause) in preview.denied.items():
        yield f"sidecar {name} would deny all requests: {cause} ({reason.code})"
    yield from preview.risks


def _warnings(before: NewestEpoch, files: WantedFiles, reporting: Collection[str]) -> Iterator[str]:
    yield from files.warnings
    for service in files.by_service:
        if service not in reporting:
            yield (
                f"no sidecar of service {service} reports now, so {SERVICES}/{service} may have no "
                f"effect{suggest_name(service, reporting)}"
            )
    if before.epoch is not None and before.epoch.predicate.enforcement == "observe":
        yield (
            f"epoch {before.epoch.seq} has `--enforcement observe`, so the files are not enforced, "
            "and sidecars forward what they deny; no file changes that, so run: epochgate epoch "
            "issue --keep --enforcement enforce"
        )
    if before.epoch is not None and before.epoch.predicate.not_after <= before.now:
        yield (
            f"epoch {before.epoch.seq} expired at {format_time(before.epoch.predicate.not_after)}, "
            "so sidecars deny all requests; see: epochgate epoch renew --help"
        )
