"""Sign the next epoch, publish it and wait for the fleet: `issue`, `renew` and `rollback`.

* The differences are printed before the next epoch is signed, with a warning if it is less
  restrictive. `preparation.py` finds them, and refuses epochs that are certainly mistakes.
* If reporting instances would deny requests, the command asks on a terminal. The newest epoch is
  read again after the answer, because a second epoch with one number would quarantine the fleet.
* After the epoch, each peer gets the earlier epochs and trust documents that it lacks. In this
  order, a peer that is far behind does not delay the others.
* `--dry-run` needs no key, signs nothing and writes nothing.
* `--draft` needs no key either. It writes a file, which `draft_kind.py` shows and publishes.
"""

import functools
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click

from sidecar import terminal
from sidecar.authority.peer_repair import repair_peers
from sidecar.authority.signing import (
    epoch_checks,
    epoch_draft,
    object_signer,
    order_signer,
    peer_objects,
    peer_writes,
)
from sidecar.authority.signing.epoch_diff import Change
from sidecar.authority.signing.epoch_plan import EpochPlan
from sidecar.authority.signing.newest_epoch import NewestEpoch, read_newest_state
from sidecar.authority.signing.object_draft import Draft
from sidecar.cli.drafts import draft_file
from sidecar.cli.epoch import region_checks
from sidecar.cli.epoch.preparation import Planner, Prepared, Request, prepare
from sidecar.cli.epoch.review import print_review
from sidecar.cli.fleet_status import convergence, other_deployment
from sidecar.cli.fleet_status.preview import print_preview
from sidecar.cli.options.common_options import DURATION, FILE, output_option
from sidecar.cli.options.peer_options import (
    PeerOptions,
    PeerTarget,
    load_keys,
    peer_options,
    show_acks,
)
from sidecar.cli.output import questions
from sidecar.cli.output.next_command import FLEET_OPTIONS, format_command
from sidecar.cli.output.unreached_regions import Reach, add_repair
from sidecar.core.expiry import format_left
from sidecar.core.objects.epoch import PAYLOAD_TYPE, Epoch
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.wording import format_time
from sidecar.runtime.config.units import show_duration
from sidecar.runtime.host import clock
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.host.signer import Signer
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.peer_failures import OK, CeremonyError, advise
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import CliError

LOOSENED_MAX = 20  # lines below the warning
_WAITED_MS = 60_000

_WITH_KEYS = (*FLEET_OPTIONS, "--key")
_NO_KEY = "Missing option '--key'; give it, or run the command in the folder of `up` or `init`"
_USE_DRAFT = "if the keys are on separate machines, use --draft FILE"

Seal = Callable[[Trust], tuple[Epoch, bytes]]  # returns the verified epoch and its envelope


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
        yes: Whether to sign without a question.
        force: Whether to sign in spite of a doubtful clock, another deployment or old versions.
        denials: How `watch` compares denials.
        draft: A file that gets the epoch as a draft, so that nothing is signed; or None.
    """

    target: PeerTarget
    keys: tuple[str, ...]
    out: Path | None
    output: str
    dry_run: bool
    watch: bool
    timeout_ms: int
    yes: bool
    force: bool
    denials: convergence.DenialCheck
    draft: Path | None = None


@dataclass(frozen=True, slots=True)
class _Issued:
    epoch: Epoch
    raw: bytes
    needed: int  # peers that must store the epoch
    results: dict[str, str]
    repaired: Mapping[str, str]


def issue_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options for signing and publishing, passed as `IssueOptions` named `options`."""

    @peer_options
    @click.option(
        "--key",
        "keys",
        multiple=True,
        metavar="FILE|exec:COMMAND",
        help="Private epoch key to sign with: a key file, or `exec:COMMAND` for a "
        "command that signs. Repeat the option to sign with several keys. Not "
        "needed with --draft or --dry-run.",
    )
    @click.option(
        "--draft",
        type=FILE,
        help="Write the epoch to this file as a draft, for `epochgate sign` and "
        "`epochgate publish`. Needs no key. The lifetime of the epoch begins "
        "now.",
    )
    @click.option("--out", type=FILE, help="File to save a copy of the signed epoch to.")
    @click.option(
        "--dry-run", is_flag=True, help="Print the changes, but do not sign or publish an epoch."
    )
    @click.option(
        "--watch",
        is_flag=True,
        help="Wait until the sidecars have adopted the new epoch, and compare the share "
        "of denied requests before and after it. The command ignores sidecars to "
        "which the epoch does not apply.",
    )
    @click.option(
        "--timeout",
        "timeout_ms",
        default="60s",
        show_default=True,
        type=DURATION,
        help="Maximum time that --watch waits, such as 60s. After this time, the command "
        "exits with status 124.",
    )
    @convergence.MAX_DENIALS
    @convergence.COMPARE_FOR
    @questions.YES
    @click.option(
        "--force",
        is_flag=True,
        help="Sign even if the clock of this machine seems wrong, if the peers seem to "
        "have lost an epoch, if another fleet uses this domain name on the peers, "
        "if a region was not read or has other epochs, if a sidecar or an authority "
        "is too old to read the epoch, or if little room is left for new "
        "policies.",
    )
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
        yes: bool,
        force: bool,
        **rest: Any,  # noqa: ANN401, the options of the command, and some of these
    ) -> None:
        draft = rest.pop("draft")
        if draft is not None:
            _check_draft_options({"--key": keys, "--out": out, "--watch": watch})
        elif not keys and not dry_run:
            raise click.UsageError(f"{_NO_KEY}; {_USE_DRAFT}")
        target = options.resolve()
        denials = convergence.take_denial_check(rest)
        chosen = IssueOptions(
            target, keys, out, output, dry_run, watch, timeout_ms, yes, force, denials, draft
        )
        command(options=chosen, **rest)

    return resolved


def _check_draft_options(given: Mapping[str, object]) -> None:
    instead = {
        "--key": "sign the draft with `epochgate sign`",
        "--out": "the draft is the only file",
        "--watch": "use `epochgate publish --watch`",
    }
    for option, value in given.items():
        if value:
            raise click.UsageError(f"--draft cannot be used with {option}; {instead[option]}")


def issue_epoch(
    options: IssueOptions,
    planned: Planner,
    hint: str = "",
    *,
    signed_before: bool = False,
    for_services: Sequence[str] = (),
    drops_entries: bool = False,
    files: Sequence[object] = (),
    strict: bool = False,
) -> None:
    """Sign the next epoch, publish it, and wait for the fleet if the options say so.

    Args:
        options: How to sign and publish.
        planned: Returns the settings of the next epoch, given the newest one.
        hint: What the warning about a less restrictive epoch suggests.
        signed_before: Whether an earlier epoch had the same policy and route table.
        for_services: The services that --for names.
        drops_entries: Whether all entries are removed, so that they need not be readable.
        files: The values of --policy and --routes, whose test cases are run.
        strict: Whether to sign nothing unless these test cases pass.

    Raises:
        CliError: nothing was signed, too few peers stored the epoch, it may not have reached a
            region, or the timeout expired.
    """
    signers = load_keys(options.keys)
    is_signing = not options.dry_run and options.draft is None

    async def planned_with_keys(before: NewestEpoch) -> EpochPlan:
        plan = await planned(before)
        if is_signing:
            _check_keys(before.trust, signers)
        return plan

    request = Request(
        planned_with_keys, signed_before, for_services, drops_entries, options.force, files, strict
    )
    try:
        prepared = options.target.run(
            lambda peers: prepare(
                peers, options.target.trust, request, signers if is_signing else None
            )
        )
        show_prepared(options, prepared, hint)
        plan, previous = prepared.plan, prepared.before.epoch

        def seal(trust: Trust) -> tuple[Epoch, bytes]:
            return object_signer.make_epoch(plan, trust, previous, signers, clock.now().wall)

        if options.dry_run:
            _print_dry_run(options, prepared)
        elif options.draft is not None:
            _print_draft(options.draft, prepared, options.output)
        else:
            publish_prepared(options, prepared, seal, "Sign", for_services)
    except CeremonyError as error:
        raise CliError(f"epoch: {error}", terminal.BAD_DATA) from None


def _check_keys(trust: Trust, signers: Sequence[Signer]) -> None:
    try:
        order_signer.check_keys(trust, (Role.EPOCH,), signers, "an epoch")
    except CeremonyError as error:
        raise CeremonyError(f"{error}; {_USE_DRAFT}") from None


def show_prepared(options: IssueOptions, prepared: Prepared, hint: str = "") -> None:
    """Print what the next epoch changes, the warnings, and its effect on the fleet."""
    if options.output != "json":
        print_review(prepared.review, err=True)  # scripts read standard output
    _print_changes(options, prepared, hint)
    for warning in prepared.warnings:
        terminal.print_text(f"warning: {warning}", err=True)
    print_preview(prepared.preview, _subject(prepared), options.output)


def _subject(prepared: Prepared) -> str:
    return f"epoch {prepared.review.epoch.seq}"


def write_draft(path: Path, prepared: Prepared) -> Draft:
    """Write the next epoch to a file as a draft, and return it. Nothing is printed.

    Raises:
        CeremonyError: a signer could not check the draft.
        CliError: the file is no draft, or has signatures that could still be published.
    """
    draft = epoch_draft.create(prepared.plan, prepared.before)
    new = epoch_draft.parse(draft).predicate

    def is_spent(old: Draft) -> bool:
        if old.sealed.payload_type != PAYLOAD_TYPE:
            return False
        says = epoch_draft.parse(old).predicate
        is_outrun = says.seq < new.seq or says.trust.version < new.trust.version
        return says.domain == new.domain and (is_outrun or says.not_after <= new.issued_at)

    draft_file.write_new(path, draft, is_spent)
    return draft


def _print_draft(path: Path, prepared: Prepared, output: str) -> None:
    draft, says = write_draft(path, prepared), prepared.review.epoch
    if output == "json":
        fields = {"draft": str(path), "epoch": says.seq, "sha256": draft.sha256}
        end = format_time(says.not_after)
        terminal.print_json({**fields, "not_after": end, **prepared.as_json()})
        return
    terminal.print_text(f"wrote {path}: {_subject(prepared)}, {draft.sha256}")
    draft_file.print_next_steps(path, prepared.before.trust, Role.EPOCH)


def publish_prepared(
    options: IssueOptions,
    prepared: Prepared,
    seal: Seal,
    action: str,
    for_services: Sequence[str] = (),
) -> None:
    """Publish the next epoch, print the result, and wait for the fleet if the options say so.

    Args:
        options: How to publish.
        prepared: The next epoch.
        seal: Returns the signed epoch. It is called when no other command can publish one.
        action: The first word of the question that is asked if sidecars would deny requests.
        for_services: The services that --for names.

    Raises:
        CeremonyError: nothing was published.
        CliError: too few peers stored the epoch, it may not have reached a region, or the timeout
            expired.
    """
    if prepared.preview.denied or prepared.preview.risks:
        questions.confirm(f"{action} {_subject(prepared)} anyway?", yes=options.yes)
    check = options.denials.with_baseline(options.target) if options.watch else None
    done = options.target.run(
        functools.partial(_seal_and_publish, prepared, seal, force=options.force)
    )
    try:
        _print_issued(options, prepared, done, for_services)
    finally:  # in this order, so that an unwritable file doesn't hide that the epoch is published
        if options.out is not None:
            options.out.write_bytes(done.raw)
    if check is not None:
        convergence.watch_fleet(
            options.target, done.epoch, options.timeout_ms, options.output, check, for_services
        )


async def _seal_and_publish(
    prepared: Prepared, seal: Seal, peers: Sequence[Peer], *, force: bool
) -> _Issued:
    before, plan = prepared.before, prepared.plan
    answered = {peer.id for peer in before.peers}
    working = [peer for peer in peers if peer.id in answered]
    variants = plan.variants().values()
    need = max(before.trust.body.quorum.w, *(own.compiled_profile.write for own in variants))
    claim = epoch_checks.claim_successor(
        working, before.trust, before.epoch, fresh_bytes(16), len(peers)
    )

    async def unchanged_trust() -> Trust:
        _, trust, state = await read_newest_state(working, before.trust)
        results = {peer.id: state.results.get(peer.id, "no answer") for peer in peers}
        region_checks.check_all_read(results, trust, force=force)
        if (trust.sha256, state.newest) != (before.trust.sha256, before.epoch):
            raise CeremonyError(
                "another epoch or trust document was published in the meantime, so nothing was "
                "published; run the command again"
            )
        return trust

    async with claim as claim_again:
        trust = await unchanged_trust()
        epoch, raw = seal(trust)
        await claim_again()
        await unchanged_trust()
        lines = peer_objects.epoch_commands(trust, epoch, raw, plan.blobs)
        chosen = [peer for peer in peers if peer.id not in prepared.left_out]
        written = {**await peer_writes.publish(chosen, lines), **prepared.left_out}
    results = {peer.id: written[peer.id] for peer in peers}
    done = await repair_peers(peer_reads.answering(peers, results), trust, clock.now().wall)
    return _Issued(epoch, raw, need, results, done.results)


def _print_dry_run(options: IssueOptions, prepared: Prepared) -> None:
    follows = None if prepared.before.epoch is None else prepared.before.epoch.seq
    subject = _subject(prepared)
    end = format_time(prepared.before.now + prepared.plan.life_ms)
    if options.output == "json":
        terminal.print_json({"follows": follows, "not_after": end, **prepared.as_json()})
    else:
        terminal.print_text(f"Nothing was signed; {subject} would end at {end}.", err=True)


def _print_changes(options: IssueOptions, prepared: Prepared, hint: str) -> None:
    before, changes, loosened = prepared.before, prepared.changes, prepared.loosened
    if before.epoch is None:
        return
    number = before.epoch.seq
    looser = ", ".join(change.name for change in changes if change.looser)
    if looser:
        terminal.print_text(
            f"warning: less restrictive than epoch {number}: {looser}{hint}", err=True
        )
    for one in loosened[:LOOSENED_MAX]:
        terminal.print_text(f"  {one}", err=True)
    if rest := loosened[LOOSENED_MAX:]:
        terminal.print_text(f"  ... and {len(rest)} more; -o json lists all", err=True)
    if options.output == "json":
        return
    if not changes:
        terminal.print_text(f"no difference to epoch {number}", "")
        return
    rows = [
        (change.name, change.before, change.after, "looser" if change.looser else None)
        for change in changes
    ]
    terminal.table([f"differs from {number}", "before", "after", "note"], rows)
    terminal.print_text()


def _print_issued(
    options: IssueOptions, prepared: Prepared, issued: _Issued, for_services: Sequence[str]
) -> None:
    epoch, needed = issued.epoch, issued.needed
    published: dict[str, object] = {
        "epoch": epoch.seq,
        "sha256": epoch.sha256,
        "not_after": format_time(epoch.predicate.not_after),
    }
    advice, undo = _find_undo(prepared.before, prepared.changes, for_services)
    quorum = prepared.before.trust.body.quorum
    reach = Reach(add_repair(issued.results, issued.repaired, quorum), quorum, needed)
    if options.output == "json":
        published |= {**prepared.as_json(), "undo": undo, **reach.as_json()}
    show_acks(reach.results, needed, options.output, published, one_line=options.watch)
    acks = list(issued.results.values()).count(OK)
    if acks < needed and not (acks and reach.unreached):
        raise CliError(
            f"epoch {epoch.seq}: {acks} of {needed} needed peers stored it; a running authority "
            f"copies it to the others (see: epochgate epoch show); {advise(issued.results)}",
            terminal.UNAVAILABLE,
        )
    if prepared.replaces_other:
        _check_not_replaced(options, prepared.before.trust, issued)
    if options.output != "json":
        ends = _describe_end(epoch)
        terminal.print_text(*ends, advice, f"  {undo}", err=True)
    reach.check(f"epoch {epoch.seq}", "whose sidecars go on serving under an earlier epoch")


def _describe_end(epoch: Epoch) -> list[str]:
    """Return lines that say when an epoch ends and how to renew it."""
    end = epoch.predicate.not_after
    life_ms, left_ms = end - epoch.predicate.issued_at, end - clock.now().wall
    # A draft may have waited for days. Seconds must not turn "in 30 days" into "in 29 days".
    life = format_left(left_ms if life_ms - left_ms > _WAITED_MS else life_ms)
    return [
        f"Epoch {epoch.seq} ends {life}, at {format_time(end)}. Renew it before then:",
        f"  {format_command('epoch', 'renew', repeat=_WITH_KEYS)}",
    ]


def _find_undo(
    before: NewestEpoch, changes: Sequence[Change], for_services: Sequence[str] = ()
) -> tuple[str, str]:
    """Return a sentence, and the command that undoes the epoch after `before`."""
    if before.epoch is None or not changes:
        keys = ("halt", before.trust.role_keys(Role.HALT).threshold)
        return (
            "There is nothing to roll back. If this epoch was a mistake, you can halt it:",
            format_command("halt", "--reason", "epoch withdrawn", keys=keys),
        )
    words: list[object] = ["epoch", "rollback", "--to", before.epoch.seq]
    words += [word for service in for_services for word in ("--for", service)]
    if any(change.name == "life" for change in changes):
        words += ["--not-after", show_duration(before.next_life_ms(given_ms=None))]
    return "To undo this change:", format_command(*words, repeat=_WITH_KEYS)


def _check_not_replaced(options: IssueOptions, trust: Trust, issued: _Issued) -> None:
    # An account that cannot list keys finds the other authority only by what this authority writes.
    async def job(peers: Sequence[Peer]) -> str | None:
        stored = peer_reads.answering(peers, issued.results)
        return await other_deployment.find_replacement(stored, trust)

    if text := options.target.run(job):
        raise CliError(
            f"epoch: a second authority is running and has replaced the new epoch: {text}; "
            f"{other_deployment.NEXT_STEP}",
            terminal.BAD_DATA,
        )
