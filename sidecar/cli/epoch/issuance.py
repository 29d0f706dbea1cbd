"""Sign the next epoch, publish it and wait for the fleet, for `epoch issue` and `epoch rollback`.

* The newest epoch is read and verified first. The differences are printed before the next one is
  signed, with a warning if it is less restrictive.
* A new policy or route table is refused if it has a rule that no request can match. For one that
  was signed before, the command only prints a warning, because sidecars already serve it.
* `--dry-run` needs no key, signs nothing and writes nothing.
"""

import functools
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

import click

from sidecar import clock
from sidecar.authority.signing import epoch_diff, object_signer, peer_objects
from sidecar.authority.signing.epoch_diff import Change
from sidecar.authority.signing.epoch_plan import FIRST_LIFE_MS, EpochPlan
from sidecar.authority.signing.object_signer import CeremonyError
from sidecar.cli.fleet_status import convergence
from sidecar.cli.manifests import unmatchable_rules
from sidecar.cli.options.common_options import DURATION, FILE, output_option
from sidecar.cli.options.peer_options import (
    PeerOptions,
    PeerTarget,
    load_keys,
    peer_options,
    show_acks,
)
from sidecar.cli.output import console
from sidecar.cli.output.console import CliError
from sidecar.cli.output.trust_document import format_time
from sidecar.core import canonical
from sidecar.core.instant import WallMs
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import Trust
from sidecar.sync.redis_client import Peer


@dataclass(frozen=True, slots=True)
class IssueOptions:
    """The options that say how to sign and publish an epoch.

    Attributes:
        target: The peers, and the trust document to start from.
        keys: The values of --key.
        out: A file that gets a copy of the signed epoch, or None.
        output: `table` or `json`.
        dry_run: Whether to print only what would change.
        watch: Whether to wait until the fleet serves under the epoch.
        timeout_ms: How long to wait.
    """

    target: PeerTarget
    keys: tuple[str, ...]
    out: Path | None
    output: str
    dry_run: bool
    watch: bool
    timeout_ms: int


@dataclass(frozen=True, slots=True)
class NewestEpoch:
    """The newest epoch on the peers, which the next one follows.

    Attributes:
        peers: Connections to the peers.
        trust: The trust document in force.
        epoch: The newest epoch, or None.
        blobs: Its policy and its route table; None for an object that no peer has.
        profile: Its profile; None for the built-in profile or if there is no epoch.
        now: The wall clock.
    """

    peers: Sequence[Peer]
    trust: Trust
    epoch: Epoch | None
    blobs: tuple[bytes | None, bytes | None]
    profile: bytes | None
    now: WallMs

    def next_life_ms(self, given_ms: int | None) -> int:
        """Return the lifetime of the next epoch: the given one, or that of this epoch."""
        if given_ms is not None:
            return given_ms
        if self.epoch is None:
            return FIRST_LIFE_MS
        return self.epoch.predicate.not_after - self.epoch.predicate.issued_at

    @property
    def digests(self) -> tuple[str | None, str | None]:
        """Return the digests of its policy and its route table, or None twice without an epoch."""
        if self.epoch is None:
            return None, None
        return self.epoch.predicate.policy.sha256, self.epoch.predicate.routes.sha256

    @property
    def plan(self) -> EpochPlan | None:
        """Return the settings of the newest epoch, or None if there is none.

        Raises:
            CeremonyError: no peer has its policy or its route table.
        """
        if self.epoch is None:
            return None
        policy, routes = self.blobs
        if policy is None or routes is None:
            name, ref = ("policy", self.epoch.predicate.policy.sha256)
            if policy is not None:
                name, ref = ("routes", self.epoch.predicate.routes.sha256)
            raise CeremonyError(
                f"no peer has the {name} of epoch {self.epoch.seq} ({ref}), so the changes are "
                "unknown; publish the file again (epochgate policy publish FILE), or start an "
                "authority, which does it"
            )
        return epoch_diff.plan_from_epoch(self.epoch.predicate, policy, routes, self.profile)


@dataclass(frozen=True, slots=True)
class _Issued:
    epoch: Epoch
    raw: bytes
    needed: int  # peers that must store the epoch
    results: dict[str, str]
    changes: Sequence[Change]


Planner = Callable[[NewestEpoch], Awaitable[EpochPlan]]


def issue_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options for signing and publishing, passed as `IssueOptions` named `options`."""

    @peer_options
    @click.option("--key", "keys", multiple=True, metavar="FILE|exec:COMMAND",
                  help="Private epoch key to sign with: a key file, or `exec:COMMAND` for a "
                       "command that signs. Repeat the option to sign with several keys. Not "
                       "needed with --dry-run.")  # fmt: skip
    @click.option("--out", type=FILE, help="File to save a copy of the signed epoch to.")
    @click.option("--dry-run", is_flag=True,
                  help="Print the changes, but do not sign or publish an epoch.")  # fmt: skip
    @click.option("--watch", is_flag=True,
                  help="Wait until the sidecars have adopted the new epoch. The command ignores "
                       "sidecars to which the epoch does not apply.")  # fmt: skip
    @click.option("--timeout", "timeout_ms", default="60s", show_default=True, type=DURATION,
                  help="Maximum time that --watch waits, such as 60s. After this time, the command "
                       "exits with status 124.")  # fmt: skip
    @output_option
    @functools.wraps(command)
    def resolved(
        *,
        options: PeerOptions,
        keys: tuple[str, ...],
        out: Path | None,
        dry_run: bool,
        watch: bool,
        timeout_ms: int,
        output: str,
        **rest: object,
    ) -> None:
        if not keys and not dry_run:
            raise click.UsageError("Missing option '--key'")
        target = options.resolve()
        command(options=IssueOptions(target, keys, out, output, dry_run, watch, timeout_ms), **rest)

    return resolved


def issue_epoch(
    options: IssueOptions, planned: Planner, hint: str = "", *, signed_before: bool = False
) -> None:
    """Sign the next epoch, publish it, and wait for the fleet if the options say so.

    Args:
        options: How to sign and publish.
        planned: Returns the settings of the next epoch, given the newest one.
        hint: What the warning about a less restrictive epoch suggests.
        signed_before: Whether an earlier epoch had the same policy and route table.

    Raises:
        CliError: nothing was signed, too few peers stored the epoch, or the timeout expired.
    """
    signers = load_keys(options.keys)

    async def job(peers: Sequence[Peer]) -> _Issued | None:
        before = await _find_newest(options, peers)
        plan = await planned(before)
        for name, raw in (("policy", plan.policy), ("routes", plan.routes)):
            _check_rules(name, raw, signed=signed_before or canonical.digest(raw) in before.digests)
        object_signer.check_beat_interval(
            plan, await peer_objects.read_beats(peers, before.trust, before.now)
        )
        differ = _find_changes(before, plan)
        _print_changes(options, before, differ, hint)
        if options.dry_run:
            return None
        epoch, raw = object_signer.make_epoch(plan, before.trust, before.epoch, signers, before.now)
        lines = peer_objects.epoch_commands(before.trust, epoch, raw, plan.blobs)
        need = max(before.trust.body.quorum.w, plan.compiled_profile.write)
        return _Issued(epoch, raw, need, await peer_objects.publish(peers, lines), differ)

    try:
        done = options.target.run(job)
    except CeremonyError as error:
        raise CliError(f"epoch: {error}", console.BAD_DATA) from None
    if done is None:
        return
    if options.out is not None:
        options.out.write_bytes(done.raw)
    _print_issued(options, done)
    if options.watch:
        convergence.watch_fleet(options.target, done.epoch, options.timeout_ms, options.output)


def _check_rules(name: str, raw: bytes, *, signed: bool) -> None:
    if signed:
        unmatchable_rules.print_warnings(name, raw)
        return
    problems = unmatchable_rules.find_problems(raw)
    if problems:
        raise CeremonyError(
            f"the new {name} has rules that match no request: {'; '.join(problems)}. If an earlier "
            "epoch had it, return to that epoch: epochgate epoch rollback --to N"
        )


async def _find_newest(options: IssueOptions, peers: Sequence[Peer]) -> NewestEpoch:
    now = clock.now().wall
    trust = await peer_objects.find_newest_trust(peers, options.target.trust, now)
    state = await peer_objects.read_state(peers, trust, now, trust.body.quorum.r)
    if state.newest is None:
        if state.notes and trust.version > 1:
            raise CeremonyError(
                f"{state.notes[0]} under trust version {trust.version}; a new epoch would reuse "
                "its number, so publish a trust document with that epoch as its floor first"
            )
        return NewestEpoch(peers, trust, None, (None, None), None, now)
    blobs = await peer_objects.read_policy_and_routes(peers, trust, state.newest)
    profile = await peer_objects.read_profile(peers, trust, state.newest)
    return NewestEpoch(peers, trust, state.newest, blobs, profile, now)


def _find_changes(before: NewestEpoch, plan: EpochPlan) -> list[Change]:
    if before.epoch is None or before.plan is None:
        return []
    object_signer.check_removals(plan, before.epoch, before.blobs)
    return epoch_diff.compare_plans(before.plan, plan)


def _print_changes(
    options: IssueOptions, before: NewestEpoch, changes: Sequence[Change], hint: str
) -> None:
    if before.epoch is None:
        return
    number = before.epoch.seq
    looser = ", ".join(change.name for change in changes if change.looser)
    if looser:
        console.print_text(
            f"warning: less restrictive than epoch {number}: {looser}{hint}", err=True
        )
    if options.output == "json":
        if options.dry_run:
            console.print_json({"follows": number, "changes": _changes_json(changes)})
        return
    if not changes:
        console.print_text(f"no difference to epoch {number}", "")
        return
    rows = [
        (change.name, change.before, change.after, "looser" if change.looser else None)
        for change in changes
    ]
    console.table([f"differs from {number}", "before", "after", "note"], rows)
    console.print_text()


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


def _print_issued(options: IssueOptions, issued: _Issued) -> None:
    epoch, needed = issued.epoch, issued.needed
    published: dict[str, object] = {
        "epoch": epoch.seq, "sha256": epoch.sha256,
        "not_after": format_time(epoch.predicate.not_after),
    }  # fmt: skip
    if options.output == "json":
        published["changes"] = _changes_json(issued.changes)
    acks = show_acks(issued.results, needed, options.output, published, one_line=options.watch)
    if acks < needed:
        raise CliError(
            f"epoch {epoch.seq}: {acks} of {needed} needed peers stored it; a running authority "
            "copies it to the others: check with epochgate epoch show",
            console.UNAVAILABLE,
        )
