"""Show and publish the draft of an epoch. `issuance.py` writes it."""

import dataclasses
from collections.abc import Mapping, Sequence

from sidecar import terminal
from sidecar.authority.peer_repair import repair_peers
from sidecar.authority.signing import epoch_draft, object_signer, peer_objects
from sidecar.authority.signing.epoch_draft import NEW_DRAFT
from sidecar.authority.signing.epoch_plan import EpochPlan
from sidecar.authority.signing.newest_epoch import NewestEpoch, read_newest_state
from sidecar.authority.signing.object_draft import Draft
from sidecar.cli.drafts.kind import Kind, Publication, Shown
from sidecar.cli.epoch import issuance
from sidecar.cli.epoch.preparation import Request, prepare
from sidecar.cli.epoch.review import print_review, review_epoch
from sidecar.cli.fleet_status import convergence
from sidecar.cli.fleet_status.clock_check import TOLERANCE_MS
from sidecar.cli.options.peer_options import show_acks
from sidecar.cli.output.unreached_regions import Reach
from sidecar.core.instant import WallMs
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.reason import ProtocolError
from sidecar.core.rules.epoch_removals import ALL_ENTRIES
from sidecar.core.wording import format_time
from sidecar.runtime.host import clock
from sidecar.runtime.sync.peer_failures import CeremonyError, advise
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import CliError


def review(draft: Draft, trust: Trust, now: WallMs, output: str) -> Shown:
    """Check the draft of an epoch, and print what it changes."""
    content = epoch_draft.check(draft, trust, now)
    previous = None if content.previous is None else content.previous.predicate
    found = review_epoch(content.epoch.predicate, previous, draft.blobs.get)
    print_review(found, err=output == "json")
    seq = content.epoch.seq
    return Shown(f"epoch {seq}", {"epoch": seq, "review": found.as_json()})


def publish(given: Publication) -> None:
    """Publish a signed epoch after the checks of `epoch issue`, unless the peers have it."""
    drafted, target = epoch_draft.parse(given.draft), given.target
    trust, newest = target.run(lambda peers: _find_published(peers, target.trust, drafted))
    if newest is not None:
        _report_published(given, trust, drafted, newest)
        return

    async def planned(before: NewestEpoch) -> EpochPlan:
        _check_follows(drafted, before)
        plan = epoch_draft.check(given.draft, before.trust, before.now).plan
        seal(before.trust)
        return plan

    def seal(trust: Trust) -> tuple[Epoch, bytes]:
        now = clock.now().wall
        epoch_draft.check_unexpired(drafted, now)
        raw = given.complete_envelope(trust, Role.EPOCH, now)
        try:
            return object_signer.open_epoch(raw, trust, now), raw
        except ProtocolError as error:
            raise CeremonyError(f"sidecars would refuse the epoch: {error}; {NEW_DRAFT}") from None

    # The rules and the room on the peers were checked when the draft was written.
    request = Request(
        planned,
        signed_before=True,
        for_services=(),
        force=given.force,
        drops_entries=ALL_ENTRIES in drafted.predicate.removes,
    )
    options = issuance.IssueOptions(
        target,
        keys=(),
        out=None,
        output=given.output,
        dry_run=False,
        watch=given.watch,
        timeout_ms=given.timeout_ms,
        yes=given.yes,
        force=given.force,
        denials=given.denials,
    )
    prepared = target.run(lambda peers: prepare(peers, target.trust, request, None))
    before = prepared.before
    previous = None if before.epoch is None else before.epoch.predicate
    # With the dates of the draft; those of `prepare` would begin now.
    found = review_epoch(drafted.predicate, previous, given.draft.blobs.get)
    prepared = dataclasses.replace(prepared, review=found)
    issuance.show_prepared(options, prepared)
    issuance.publish_prepared(options, prepared, seal, "Publish")


KIND = Kind(Role.EPOCH, review, publish)


async def _find_published(
    peers: Sequence[Peer], pinned: Trust, drafted: Epoch
) -> tuple[Trust, Epoch | None]:
    """Return the trust document in force, and the newest epoch if it is or follows this one."""
    peers, trust, state = await read_newest_state(peers, pinned)
    if state.newest is None or state.newest.seq < drafted.seq:
        return trust, None
    count = state.newest.seq - drafted.seq + 1
    chain = await peer_objects.read_history(peers, trust, state.newest, count)
    return trust, state.newest if chain[-1].sha256 == drafted.sha256 else None


def _check_follows(drafted: Epoch, before: NewestEpoch) -> None:
    says, newest = drafted.predicate, before.epoch
    if says.domain != before.trust.domain:
        return  # `epoch_draft.check` says so
    if newest is not None and newest.seq >= drafted.seq:
        raise CeremonyError(
            f"the draft is epoch {drafted.seq}, but the fleet has moved on to another epoch "
            f"{newest.seq}, so nothing was published; {NEW_DRAFT}"
        )
    if says.prev_sha256 != (None if newest is None else newest.sha256):
        held = "no epoch" if newest is None else f"epoch {newest.seq} ({newest.sha256[:16]})"
        raise CeremonyError(
            f"the draft follows epoch {drafted.seq - 1} ({(says.prev_sha256 or '')[:16]}), but "
            f"these peers have {held}; if they have lost data, let a running authority restore it, "
            f"otherwise {NEW_DRAFT}"
        )
    if says.issued_at > before.now + TOLERANCE_MS:
        raise CeremonyError(
            f"the draft is dated {format_time(says.issued_at)}, which is in the future; set the "
            f"clock of this machine if it is wrong, otherwise {NEW_DRAFT}"
        )


def _report_published(given: Publication, trust: Trust, drafted: Epoch, newest: Epoch) -> None:
    """Say that an epoch was published before, and complete that delivery if it was partial."""

    async def repair(peers: Sequence[Peer]) -> Mapping[str, str]:
        return (await repair_peers(peers, trust, clock.now().wall)).results

    is_newest, quorum = newest.sha256 == drafted.sha256, trust.body.quorum
    since = "" if is_newest else f", and epoch {newest.seq} has replaced it"
    terminal.print_text(f"note: epoch {drafted.seq} is already published{since}", err=True)
    reach = Reach(given.target.run(repair), quorum, quorum.w)
    fields: dict[str, object] = {"epoch": drafted.seq, "sha256": drafted.sha256}
    if given.output == "json":
        fields |= {"already_published": True, "newest": newest.seq, **reach.as_json()}
    acks = show_acks(reach.results, quorum.w, given.output, fields, one_line=given.watch)
    if acks:
        reach.check(f"epoch {newest.seq}", "whose sidecars go on serving under an earlier epoch")
    if acks < quorum.w:
        raise CliError(
            f"epoch {newest.seq}: {acks} of {quorum.w} needed peers have it; "
            f"{advise(reach.results)}; then repeat this command",
            terminal.UNAVAILABLE,
        )
    if given.watch and is_newest:
        convergence.watch_fleet(given.target, newest, given.timeout_ms, given.output)
