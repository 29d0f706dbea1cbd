"""Read the newest epoch, plan the next one, and check it against the fleet. Nothing is signed.

* A new policy or route table is refused if it has a rule that no request can match. For one that
  was signed before, the command only prints a warning, because sidecars already serve it.
* `--force` turns these refusals into warnings: a clock that seems wrong, another deployment on the
  peers, a lost epoch, a region that was not read or has another history, and a sidecar or an
  authority that is too old to read the epoch.

An epoch is not shortened to the end of the trust document. That document can be renewed without a
new epoch, and all later epochs would inherit the shorter lifetime.
"""

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from sidecar.authority.growth import limits, peer_usage
from sidecar.authority.signing import (
    epoch_checks,
    epoch_diff,
    lost_epoch,
    object_signer,
    order_signer,
    service_entries,
)
from sidecar.authority.signing.epoch_diff import Change
from sidecar.authority.signing.epoch_impact import divergence_warnings
from sidecar.authority.signing.epoch_plan import NO_ENTRIES, EpochPlan
from sidecar.authority.signing.newest_epoch import NewestEpoch, read_newest, read_newest_state
from sidecar.cli.epoch import region_checks, versions
from sidecar.cli.epoch.review import Review, review_epoch
from sidecar.cli.fleet_status import clock_check, other_deployment, reports
from sidecar.cli.fleet_status.clock_check import LAST_DATE_MS, TOLERANCE_MS, ClockReading
from sidecar.cli.fleet_status.preview import Preview, read_preview
from sidecar.core import canonical
from sidecar.core.instant import WallMs
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.epoch import MAX_BYTES, Epoch, Statement
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.rules import enforcement
from sidecar.core.rules.epoch_removals import ALL_ENTRIES, ENTRY
from sidecar.core.wording import format_time
from sidecar.policy.diff.effect import LOOSENS
from sidecar.policy.diff.loosening import Loosening
from sidecar.policy.manifests import unmatchable_rules
from sidecar.policy.testing.before_signing import case_warnings, refuse_if_any
from sidecar.runtime.host.signer import Signer
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.runtime.sync.redis_client import Peer

NOTICEABLE_MS = 5_000  # a smaller difference of clocks may be the delay of a reply
SAME_END = 100  # two ends count as one if they differ by less than this part of the lifetime


@dataclass(frozen=True, slots=True)
class Prepared:
    """The next epoch before it is signed, and what to tell the user about it."""

    before: NewestEpoch
    plan: EpochPlan
    changes: Sequence[Change]
    preview: Preview
    warnings: Sequence[str]
    replaces_other: bool  # whether the peers hold the epoch of another deployment
    review: Review  # what a signer is shown; `review.print_review` prints it
    loosened: Sequence[Loosening] = ()  # inside policies and route tables
    left_out: Mapping[str, str] = field(default_factory=dict)  # see `RegionCheck`

    def as_json(self) -> dict[str, object]:
        """Return the fields for `-o json`."""
        return {
            "changes": _changes_json(self.changes),
            "loosened": [str(one) for one in self.loosened],
            "review": self.review.as_json(),
            "fleet": self.preview.as_json(),
        }


Planner = Callable[[NewestEpoch], Awaitable[EpochPlan]]


@dataclass(frozen=True, slots=True)
class Request:
    """What a command asks for; `issue_epoch` describes the fields."""

    planned: Planner
    signed_before: bool
    for_services: Sequence[str]
    drops_entries: bool
    force: bool
    files: Sequence[object] = ()  # the values of --policy and --routes, to find their test cases
    strict: bool = False


async def prepare(
    peers: Sequence[Peer], pinned: Trust, request: Request, signers: Sequence[Signer] | None
) -> Prepared:
    """Return the next epoch and its effect; `signers` is None if nothing will be signed.

    Raises:
        CeremonyError: the epoch must not be signed.
    """
    peers, trust, state = await read_newest_state(peers, pinned)
    compared = await region_checks.check_regions(peers, trust, state, force=request.force)
    reading = await clock_check.measure_clock(peers, trust)
    warnings = [*compared.warnings]
    if problem := _clock_problem(reading, trust, state.newest):
        if not request.force:
            raise CeremonyError(f"{problem}; set the clock, or use --force if it is right")
        warnings.append(problem)
        reading = clock_check.ClockReading(reading.local, reading.local)
    other = None if state.newest else await other_deployment.find_other_deployment(peers, trust)
    if other is not None:
        if other.is_running and not request.force:
            raise CeremonyError(f"{other.text}; {other_deployment.NEXT_STEP}")
        warnings.append(f"{other.text}; {other_deployment.NEXT_STEP}")
    if not state.newest and (
        domains := await other_deployment.describe_other_domains(peers, trust.domain)
    ):
        warnings.append(f"{domains}, whose authorities and sidecars ignore this epoch")
    beats = await peer_reads.read_beats(peers, trust, reading.fleet)
    warnings += await _check_lost_epoch(peers, trust, beats, reading.fleet, force=request.force)
    before = await read_newest(peers, trust, state)
    if request.drops_entries and isinstance(before.entries, service_entries.LostIndexError):
        before = replace(before, entries=NO_ENTRIES)
    plan = await request.planned(before)
    _check_new_rules(before, plan, request)
    plan = _complete_removals(before, plan)
    epoch_checks.check_beat_interval(plan, beats)
    warnings += [
        *await _check_room(peers, before, plan, request),
        *_warn_of_observing(plan),
        *_run_cases(plan, request),
        *divergence_warnings(plan.max_diverged, plan.instances),
    ]
    _check_end(reading, plan.life_ms)
    key_ids: list[str] = []
    if signers is not None:
        keys = order_signer.select_keys(trust, (Role.EPOCH,), signers, "an epoch", before.now)
        key_ids = [key.key_id for key in keys]
    objects = (object_signer.draft_epoch(plan, trust, before.epoch, before.now), *plan.blobs)
    warnings += await versions.check_readers(
        peers, trust, objects, reading.fleet, scope=plan, force=request.force
    )
    warnings += _date_warnings(reading, trust, plan.life_ms, key_ids)
    if state.orders.active:
        warnings.append("a new epoch does not end the halts in force; see: epochgate halts")
    preview = await read_preview(peers, trust, before.plan, plan, reading.fleet)
    review = _review(objects[0], before, plan)
    changes, loosened = _compare(before.plan, plan, review)
    return Prepared(
        before,
        plan,
        changes,
        preview,
        warnings,
        other is not None,
        review,
        loosened,
        compared.left_out,
    )


def _clock_problem(reading: ClockReading, trust: Trust, newest: Epoch | None) -> str | None:
    """Return why no epoch should be signed with the clock of this machine, or None."""
    if reading.is_wrong:
        return reading.text
    said = f"the clock of this machine says {format_time(reading.local)}"
    slack_ms = max(trust.body.limits.skew_max_ms, NOTICEABLE_MS)
    if newest is not None and reading.local + slack_ms < newest.predicate.issued_at:
        return (
            f"{said}, so the new epoch would be older than epoch {newest.seq}, which was issued at "
            f"{format_time(newest.predicate.issued_at)}"
        )
    if reading.local + TOLERANCE_MS < trust.body.issued_at:
        return f"{said}, but the trust document was issued at {format_time(trust.body.issued_at)}"
    if not reading.source and trust.is_expired(reading.local):
        return f"{said}, but the trust document ended at {format_time(trust.body.expires)}"
    return None


def _check_end(reading: ClockReading, life_ms: int) -> None:
    """Check that an epoch with this lifetime would end in the future.

    Raises:
        CeremonyError: the epoch would already be over, or its end is no date.
    """
    end = reading.local + life_ms
    if end > LAST_DATE_MS:
        raise CeremonyError("--not-after: the epoch must end before the year 10000")
    if end <= max(reading.local, reading.fleet):
        cause = f" ({reading.text})" if -reading.ahead_ms > NOTICEABLE_MS else ""
        raise CeremonyError(
            f"the new epoch would end at {format_time(end)}, which is already over{cause}; use a "
            "longer --not-after"
        )


def _date_warnings(
    reading: ClockReading, trust: Trust, life_ms: int, key_ids: Sequence[str]
) -> Iterator[str]:
    """Yield why the fleet would use the next epoch for less than its lifetime.

    Args:
        reading: The clocks.
        trust: The trust document in force.
        life_ms: The lifetime of the epoch.
        key_ids: The epoch keys that will sign.
    """
    if reading.ahead_ms > trust.body.limits.skew_max_ms + NOTICEABLE_MS:
        yield f"{reading.text}, so the epoch takes effect only in {reading.ahead_ms // 1000} s"
    end, expires = reading.local + life_ms - life_ms // SAME_END, trust.body.expires
    if trust.is_expired(reading.fleet):
        yield (
            f"the trust document expired at {format_time(expires)}; sidecars deny all requests "
            "until you renew it as well, see: epochgate trust renew --help"
        )
    elif expires < end:
        yield (
            f"the trust document expires at {format_time(expires)}, earlier than this epoch; renew "
            "it before then, see: epochgate trust renew --help"
        )
    ends = sorted((trust.body.keys[key].not_after or LAST_DATE_MS for key in key_ids), reverse=True)
    need = trust.role_keys(Role.EPOCH).threshold
    if len(ends) >= need and ends[need - 1] < min(end, expires):
        yield (
            f"the keys that sign this epoch are valid only until {format_time(ends[need - 1])}; "
            "before then, run epochgate epoch renew with newer keys"
        )


async def _check_room(
    peers: Sequence[Peer], before: NewestEpoch, plan: EpochPlan, request: Request
) -> list[str]:
    """Refuse an epoch with new files if room is short; with --force, return a warning."""
    known = () if before.plan is None else before.plan.blobs
    if request.signed_before or set(plan.blobs) <= set(known):
        return []
    problem = await peer_usage.check_room(peers, before.trust, limits.USED_BY_BLOBS)
    if problem and not request.force:
        raise CeremonyError(f"nothing was signed: {problem}; if the change is urgent, use --force")
    return [problem] if problem else []


def _review(statement: bytes, before: NewestEpoch, plan: EpochPlan) -> Review:
    raws = (*plan.blobs, *(before.plan.blobs if before.plan else ()))
    blobs = {canonical.digest(raw): raw for raw in raws}
    new = canonical.load(statement, Statement, MAX_BYTES).predicate
    return review_epoch(new, before.epoch.predicate if before.epoch else None, blobs.get)


def _run_cases(plan: EpochPlan, request: Request) -> list[str]:
    if not any(request.files):
        return []
    plans = [plan.for_service(name) for name in request.for_services] or [plan]
    pairs = dict.fromkeys((own.policy, own.routes) for own in plans)
    found = [*dict.fromkeys(one for pair in pairs for one in case_warnings(request.files, *pair))]
    if request.strict:
        refuse_if_any(found)
    return found


def _compare(
    before: EpochPlan | None, plan: EpochPlan, review: Review
) -> tuple[list[Change], list[Loosening]]:
    """Return the changed fields, and what certainly loosens inside policies and route tables."""
    if before is None:
        return [], []
    looser = [one for one in review.findings if one.change.effect is LOOSENS]
    names = {
        f"{service}: {name}" if service else name
        for one in looser
        for name in [one.change.where if one.part == "epoch" else one.part]
        for service in one.services or [""]
    }
    changes = epoch_diff.compare_plans(before, plan)
    in_files = (one for one in looser if one.part in ("policy", "routes"))
    loosened = [Loosening(one.services, one.part, one.change) for one in in_files]
    return [replace(one, looser=one.name in names) for one in changes], loosened


def _warn_of_observing(plan: EpochPlan) -> list[str]:
    blobs = {**plan.entries.blobs, canonical.digest(plan.policy): plan.policy}
    digests = enforcement.policy_digests(
        canonical.digest(plan.policy), plan.entries.by_service, plan.services
    )
    word = enforcement.combine(enforcement.of_policy(blobs.get(sha256)) for sha256 in digests)
    cause = "a policy has `mode: observe`"
    if plan.enforcement == "observe":
        word, cause = enforcement.OBSERVED, "the epoch has `--enforcement observe`"
    if word not in (enforcement.OBSERVED, enforcement.PARTLY_OBSERVED):
        return []
    return [f"{word}: {cause}, so sidecars forward requests that this policy denies"]


async def _check_lost_epoch(
    peers: Sequence[Peer], trust: Trust, beats: Sequence[Beat], now: WallMs, *, force: bool
) -> list[str]:
    members = await reports.read_instances(peers, trust, now)
    lost = await lost_epoch.find_lost_epoch(
        peers, trust, [*(one.body for one in beats), *(one.report.body for one in members)], now
    )
    if lost and not force:
        raise CeremonyError(f"{lost}; {lost_epoch.NEXT_STEP}")
    return [lost] if lost else []


def _check_new_rules(before: NewestEpoch, plan: EpochPlan, request: Request) -> None:
    changed = service_entries.changed_services(before.plan, plan)
    signed = {*before.digests, *(before.plan.entries.blobs if before.plan else ())}
    plans = [plan.for_service(name) for name in changed] + ([] if request.for_services else [plan])
    files = [pair for own in plans for pair in (("policy", own.policy), ("routes", own.routes))]
    for name, raw in dict.fromkeys(files):
        _check_rules(name, raw, signed=request.signed_before or canonical.digest(raw) in signed)


def _check_rules(name: str, raw: bytes, *, signed: bool) -> None:
    if signed:
        unmatchable_rules.print_warnings(name, raw)
        return
    problems = unmatchable_rules.find_problems(raw)
    if problems:
        records = any(problem.startswith(unmatchable_rules.AUDIT) for problem in problems)
        fault = "would record credentials" if records else "has rules that match no request"
        raise CeremonyError(
            f"the new {name} {fault}: {'; '.join(problems)}. If an earlier "
            "epoch had it, return to that epoch: epochgate epoch rollback --to N"
        )


def _complete_removals(before: NewestEpoch, plan: EpochPlan) -> EpochPlan:
    """Check what the user has listed in `removes`, and add what needs no confirmation."""
    if before.epoch is None or before.plan is None:
        return plan
    lost, replaced = service_entries.list_removals(before.plan, plan)
    if ALL_ENTRIES in plan.removes:  # also without entries, so that scripts need not look first
        lost = [ALL_ENTRIES, *(name for name in lost if not name.startswith(ENTRY))]
    plan = replace(plan, removes=tuple(dict.fromkeys((*plan.removes, *replaced))))
    epoch_checks.check_removals(plan, before.epoch, before.blobs, (*lost, *replaced))
    return plan


def _changes_json(changes: Sequence[Change]) -> list[dict[str, object]]:
    return [
        {
            "what": change.name,
            "before": change.before,
            "after": change.after,
            "looser": change.looser,
        }
        for change in changes
    ]
