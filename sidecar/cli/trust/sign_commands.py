"""`epochgate trust sign` and `publish`: sign a draft, and put the trust document in force.

`sign` works without the peers, for the offline machine of a key holder. `publish` needs no
private key, and refuses a document that sidecars would not accept.
"""

import itertools
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path

import click
from click.core import ParameterSource

from sidecar import terminal
from sidecar.authority.peer_repair import repair_peers
from sidecar.authority.signing import missing_links, peer_writes, regions, trust_draft
from sidecar.authority.signing.peer_holdings import HoldingsReader
from sidecar.authority.signing.trust_draft import Draft
from sidecar.cli.options.common_options import FILE, output_option
from sidecar.cli.options.peer_options import (
    PeerOptions,
    PeerTarget,
    find_trust_file,
    load_keys,
    load_trust,
    peer_options,
    show_acks,
)
from sidecar.cli.output import questions, trust_document
from sidecar.cli.output.unreached_regions import Reach, add_repair
from sidecar.cli.trust import document_files, effects, fleet_view, next_steps, old_readers, preview
from sidecar.cli.trust.document_files import read_draft
from sidecar.core.instant import WallMs
from sidecar.core.issuer.events import WriteCommand
from sidecar.core.objects.trust import Trust
from sidecar.core.peers import redis_keys
from sidecar.core.reason import ProtocolError
from sidecar.core.wording import format_time
from sidecar.policy.diff.trust_review import review_trust
from sidecar.runtime.host import atomic_file, clock
from sidecar.runtime.host.signer import Signer
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.peer_failures import OK, REJOIN, CeremonyError, advise, group_failures
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import CliError

SIGN_EXAMPLE = """\b
Example:
  epochgate trust renew --out draft.json
  epochgate trust sign draft.json --key keys/offline/holder-1/root-1.key
  epochgate trust sign draft.json --previous trust.json \\
    --key keys/offline/holder-2/root-2.key    # needs no peers
"""
PUBLISH_EXAMPLE = """\b
Example:
  epochgate trust renew --out next.json
  epochgate trust sign next.json --previous trust.json \\
    --key keys/offline/holder-1/root-1.key \\
    --key keys/offline/holder-2/root-2.key
  epochgate trust publish next.json
"""


@click.command(epilog=SIGN_EXAMPLE)
@click.argument("file", metavar="DRAFT", type=FILE)
@click.option(
    "--previous",
    type=FILE,
    help="Trust document on which the draft is based. An older version is enough if the "
    "versions in between are on the peers, or in files trust*.json beside DRAFT.  "
    "[default: trust.file in --config]",
)
@click.option(
    "--config",
    type=FILE,
    help="Configuration file of the authority (authority.yaml). With this option, the "
    "command reads the peers to show the effect on running sidecars.",
)
@click.option(
    "--peer",
    "peers",
    multiple=True,
    metavar="URL",
    help="URL of a Redis peer, instead of --config. Repeat the option for each peer.",
)
@click.option(
    "--key",
    "keys",
    multiple=True,
    metavar="FILE|exec:COMMAND",
    help="Private root key to sign with: a key file, or `exec:COMMAND` for a command "
    "that signs. Can be repeated.",
)
@click.option(
    "--merge",
    "copies",
    multiple=True,
    type=FILE,
    help="Copy of the draft that was signed elsewhere. The command adds the signatures "
    "in this copy to DRAFT. Can be repeated.",
)
@old_readers.FORCE
@questions.YES
@output_option
def sign(
    *,
    file: Path,
    previous: Path | None,
    config: Path | None,
    peers: tuple[str, ...],
    keys: tuple[str, ...],
    copies: tuple[Path, ...],
    force: bool,
    yes: bool,
    output: str,
) -> None:
    """Sign the draft of a trust document.

    The command shows what the draft changes and what would stop working. It then adds signatures to
    the file DRAFT, and prints which signatures are still missing.
    The draft needs signatures by root keys of the current trust document, and by root keys that the
    draft itself lists. The current trust document sets how many of its root keys must sign. The
    draft sets how many of its own root keys must sign.
    """
    if not keys and not copies:
        raise CliError("trust sign: no signature to add; use --key or --merge", terminal.USAGE)
    if previous is None and config is None:
        hint = "use --previous trust.json or --config authority.yaml"
        raise CliError(f"trust sign: no trust document specified; {hint}", terminal.USAGE)
    target = PeerOptions(previous, config, peers).resolve() if config or peers else None
    is_typed = not _is_from_context("keys")
    sign_draft(
        file, previous, target, keys, copies, is_typed=is_typed, force=force, yes=yes, output=output
    )


def sign_draft(  # noqa: PLR0913, the options of two commands
    file: Path,
    previous: Path | None,
    target: PeerTarget | None,
    keys: Sequence[str],
    copies: Sequence[Path],
    *,
    is_typed: bool,
    yes: bool,
    output: str,
    force: bool = False,
    dry_run: bool = False,
    asks_always: bool = False,
) -> None:
    """Show the draft of a trust document, and add signatures to its file.

    Without `is_typed`, the keys come from a context. Without `asks_always`, the user is asked only
    if the draft is looser, or if something would stop working.
    """
    draft, now = read_draft(file), clock.now().wall
    try:
        current = _find_current(file, draft, previous, target)
        draft = _merge(current, draft, copies, now)
        signers = load_keys(keys)
        signers = signers if is_typed else _choose_signers(current, draft, signers, now)
        shown = preview.look(target, current, trust_draft.check(current, draft))
        shown = old_readers.check(shown, target, [shown.change.after], force=force)
        if output != "json":
            trust_document.print_changes(current.body, draft.body)
            terminal.print_text()
        review = review_trust(current.body, draft.body)
        # The question is asked on the terminal, also if the table has gone elsewhere.
        for clause in review.loosened.values():
            terminal.print_text(f"warning: version {draft.body.version} {clause}", err=True)
        shown.confirm("Sign", yes=yes or not keys)
        if (asks_always or review.loosened) and keys and not shown.is_serious:
            questions.confirm(f"Sign version {draft.body.version} ({draft.sha256[:16]})?", yes=yes)
        draft = trust_draft.sign(current, draft, signers, now)
        sides = trust_draft.tallies(current, draft, now)
    except CeremonyError as error:
        raise CliError(f"trust sign: {file}: {error}", terminal.BAD_DATA) from None
    if not dry_run:
        atomic_file.replace(file, draft.raw, document_files.MODE)
    missing = sum(side.missing for side in sides)
    if output == "json":
        terminal.print_json(
            {
                "draft": str(file),
                "version": draft.body.version,
                "sha256": draft.sha256,
                "complete": not missing,
                "thresholds": [trust_document.tally_json(side) for side in sides],
                "changes": trust_document.changes_json(current.body, draft.body),
                **shown.as_json(),
            }
        )
        return
    done = "draft" if dry_run else "signed"
    terminal.print_text(f"{done}: version {draft.body.version}, {draft.sha256}")
    trust_document.print_tallies(sides, current.body, draft.body)
    if dry_run:
        return
    trust_option = ("--trust", previous) if click.get_current_context().params.get("peers") else ()
    command = next_steps.publish_command(file, *trust_option, has_peers=target is not None)
    lost = "If too many of these keys are lost, see: epochgate explain root-keys-lost"
    print_next_step(file, command, lost, missing=missing)


def print_next_step(file: Path, command: str, *if_missing: str, missing: int) -> None:
    """Say what to do with a signed draft of any kind; `command` publishes it."""
    send = f"next: send {file} to the holders of the keys that may still sign"
    terminal.print_text("", *((send, *if_missing) if missing else (f"complete. next: {command}",)))
    terminal.print_text(
        f"Nothing is in force yet. To discard the draft, delete each copy of {file}. "
        "A copy in the history of Git keeps its signatures."
    )


def _find_current(
    file: Path, draft: Draft, previous: Path | None, target: PeerTarget | None
) -> Trust:
    """Return the document that the draft follows, or the newest known one if there is none."""
    if target is None:
        assert previous is not None, "checked by the command"
        known = [load_trust(previous)]
    else:
        known = target.run(lambda peers: fleet_view.read_chain(peers, target.trust))
        _check_unused(known, draft)
    for document in known:
        if document.sha256 == draft.body.prev_sha256:
            return document
    return document_files.find_predecessor(known[-1], draft, file.parent, (previous or file).parent)


def _merge(current: Trust, draft: Draft, copies: Sequence[Path], now: WallMs) -> Draft:
    for copy in copies:
        draft, left_out = trust_draft.merge(current, draft, read_draft(copy), now)
        for key in left_out:
            terminal.print_text(
                f"warning: the signature of key {key[:16]} is not valid and was left out", err=True
            )
    return draft


def _choose_signers(current: Trust, draft: Draft, keys: list[Signer], now: WallMs) -> list[Signer]:
    """Return the keys whose signatures count. A context also offers keys of other versions."""
    sides = trust_draft.tallies(current, draft, now)
    countable = {key for side in sides for key in (*side.signed, *side.waiting)}
    chosen = [key for key in keys if key.key_id in countable]
    return chosen or keys


def _is_from_context(parameter: str) -> bool:
    source = click.get_current_context().get_parameter_source(parameter)
    return source is ParameterSource.DEFAULT_MAP


@click.command(epilog=PUBLISH_EXAMPLE)
@click.argument("files", metavar="FILE...", nargs=-1, required=True, type=FILE)
@peer_options
@click.option(
    "--update-file/--no-update-file",
    "update",
    default=None,
    help="Whether to write the new version to the trust file on this machine. The "
    "previous content is kept as trust-N.json.  [default: only if the file comes "
    "from a context]",
)
@click.option(
    "--force",
    is_flag=True,
    help="Go on although running sidecars or authorities are too old to read the "
    "document, or although a region was not read or has another document with the "
    "same version.",
)
@questions.YES
@output_option
def publish(
    *,
    options: PeerOptions,
    files: tuple[Path, ...],
    update: bool | None,
    force: bool,
    yes: bool,
    output: str,
) -> None:
    """Publish the signed trust document in FILE to the peers.

    The command first shows what would stop working. You can publish several versions at once. Give
    the files in the order of their versions. The signatures in copies of one version are merged.
    Running sidecars and authorities adopt the newest version.

    Exit status 75: the command was given the peers of several regions, and the document may not
    have reached one of them. Repeat the command to complete the delivery. 69: too few peers of a
    region answer.
    """
    publish_documents(options, files, update=update, force=force, yes=yes, output=output)


def publish_documents(
    options: PeerOptions,
    files: Sequence[Path],
    *,
    update: bool | None,
    force: bool,
    yes: bool,
    output: str,
) -> None:
    """Publish trust documents; see the command `trust publish`."""
    target = options.resolve()
    try:
        known, read = target.run(lambda p: fleet_view.read_chain_and_results(p, target.trust))
    except CeremonyError as error:
        raise CliError(f"trust publish: {error}", terminal.BAD_DATA) from None
    chain = _open_files(known, files, clock.now().wall)
    if chain[0] is known[0] and not target.run(lambda p: fleet_view.is_published(p, known[0])):
        raise CliError(
            f"trust publish: the trust file already has version {known[0].version}, but no peer "
            "that answers has it; give the previous version with --trust, so that the change can "
            "be checked",
            terminal.BAD_DATA,
        )
    current, last = known[-1], chain[-1]
    is_new = last.version > current.version
    target.run(lambda peers: _check_regions(peers, current, last, read, force=force))
    shown = preview.look(target, current, last if is_new else current)
    _check_unexpired(last, shown.change, files[-1])
    if is_new:
        shown = old_readers.check(shown, target, chain, force=force)
        shown.confirm("Publish", yes=yes)
    else:
        terminal.print_text(f"note: version {current.version} is already in force", err=True)
    source = files[-1]
    if read_draft(source).raw != last.raw and last is not known[0]:  # merged from several copies
        (source,) = document_files.save_versions([last], source.parent)
    before = [one for one in known if one.version < chain[0].version][-1:]
    _deliver(target, chain, before, shown, files, output=output)
    if update is None:
        update = _is_from_context("trust_file" if options.trust_file else "config")
    if target.trust.version < last.version >= current.version:
        line = _update_file(options, target.trust, shown.change, source, update=update)
        terminal.print_text(line, err=output == "json")
    if output != "json" and before:
        steps = (*next_steps.finish_rotation(before[0], last), *next_steps.undo(before[0], last))
        terminal.print_text(*steps)


def _deliver(
    target: PeerTarget,
    chain: Sequence[Trust],
    before: Sequence[Trust],
    shown: preview.Preview,
    files: Sequence[Path],
    *,
    output: str,
) -> None:
    """Write the documents and what the peers lack for following them, and print the results.

    Raises:
        CliError: too few peers stored them, or they may not have reached a region.
    """
    last = chain[-1]

    async def job(peers: Sequence[Peer]) -> tuple[dict[str, str], Mapping[str, str]]:
        results = await peer_writes.publish(peers, _write_commands(chain))
        stored = peer_reads.answering(peers, results)
        return results, (await repair_peers(stored, last, clock.now().wall)).results

    results, repaired = target.run(job)
    # Processes that have not adopted the document yet still read with the previous quorum.
    quorums = [one.body.quorum for one in (*before, last)]
    need, largest = max(one.w for one in quorums), max(quorums, key=lambda one: one.n)
    again = ("trust", "publish", *files)
    reach = Reach(add_repair(results, repaired, largest), largest, need, again)
    expires = format_time(last.body.expires)
    published: dict[str, object] = {
        "version": last.version,
        "sha256": last.sha256,
        "expires": expires,
    }
    if output == "json":
        published |= shown.as_json() | reach.as_json()
    show_acks(reach.results, need, output, published)
    if acks := list(results.values()).count(OK):
        reach.check(f"trust {last.version}", "whose sidecars go on trusting the earlier keys")
    if acks < need:
        raise CliError(
            f"trust {last.version}: {acks} of {need} needed peers stored it; {advise(results)}; "
            "then repeat this command",
            terminal.UNAVAILABLE,
        )


def _open_files(known: Sequence[Trust], files: Sequence[Path], now: WallMs) -> list[Trust]:
    """Verify the documents to publish. `known` are the local one and those on the peers."""
    chain: list[Trust] = []
    by_digest = {document.sha256: document for document in known}
    drafts = [(file, read_draft(file)) for file in files]
    for _, same_version in itertools.groupby(drafts, key=lambda one: one[1].body.version):
        (file, draft), *copies = same_version
        before = chain[-1] if chain else by_digest.get(draft.body.prev_sha256 or "", known[-1])
        try:
            _check_unused(known, draft)
            is_local = draft.sha256 == known[0].sha256
            if not is_local:
                draft = _merge(before, draft, [path for path, _ in copies], now)
            chain.append(
                known[0] if is_local else trust_draft.open_complete(before, draft.raw, now)
            )
        except (CeremonyError, ProtocolError) as error:
            raise CliError(f"trust publish: {file}: {error}", terminal.BAD_DATA) from None
    return chain


async def _check_regions(
    peers: Sequence[Peer], current: Trust, last: Trust, read: Mapping[str, str], *, force: bool
) -> None:
    """Compare the trust documents of the regions.

    `--force` overrides the check, because a key may have to be revoked while the regions are
    separated.

    Args:
        peers: The peers of all regions.
        current: The document in force.
        last: The last document that the command publishes.
        read: For each peer `ok`, or why it did not answer the search for `current`.
        force: Whether to print a warning instead of raising an error.

    Raises:
        CliError: a region may not have been read, or has another document with a known version.
    """
    quorum = max(current.body.quorum, last.body.quorum, key=lambda one: one.n)
    if not regions.has_several(peers, quorum):
        return
    reader = HoldingsReader(peer_reads.answering(peers, read), current, clock.now().wall)
    await reader.read_trusts()
    forks = {
        peer: obstacle
        for peer, held in reader.holdings.items()
        if (obstacle := missing_links.find_missing_links(reader.links, held).obstacle)
    }
    unread = regions.describe_unread({**read, **reader.results}, quorum)
    if regions.may_form_region(forks, quorum):
        problem = f"the regions have different histories ({group_failures(forks)}); {REJOIN}"
        advice, status = "", terminal.BAD_DATA
    elif unread is not None and last.version > current.version:
        problem = f"another region may have another version {current.version + 1}: {unread}"
        advice = (
            "; then repeat this command. If you are sure that nobody publishes a trust document in "
            "that region, use --force"
        )
        status = terminal.UNAVAILABLE
    else:
        return
    if not force:
        raise CliError(f"trust publish: nothing was published, because {problem}{advice}", status)
    terminal.print_text(f"warning: {problem}", err=True)


def _check_unexpired(document: Trust, change: effects.Change, file: Path) -> None:
    now = change.now if change.view is None else max(change.now, change.view.clocks.fleet)
    if document.is_expired(WallMs(max(now, document.body.issued_at))):
        expired = format_time(document.body.expires)
        raise CliError(
            f"trust publish: {file}: expired at {expired}, so no sidecar would run under it; "
            "delete it, and make a valid one: epochgate trust renew --expires 365d",
            terminal.BAD_DATA,
        )


def _check_unused(known: Sequence[Trust], draft: Draft) -> None:
    """Check that there is no other document of this version, which would split the fleet.

    Raises:
        CeremonyError: there is one.
    """
    for other in known:
        if other.version == draft.body.version and other.sha256 != draft.sha256:
            where = "the trust file" if other is known[0] else "a peer"
            raise CeremonyError(
                f"{where} holds another signed version {other.version} ({other.sha256[:16]}, not "
                f"{draft.sha256[:16]}), which sidecars may have adopted; write a new draft"
            )


def _update_file(
    options: PeerOptions, pinned: Trust, change: effects.Change, source: Path, *, update: bool
) -> str:
    """Write the new version to the trust file if processes can start with it; return a line."""
    after, view = change.after, change.view
    path = find_trust_file(options.trust_file, options.config)
    assert path is not None, "the options have named the pinned document"
    stays = f"{path} still has version {pinned.version}."
    copy = shlex.join(["cp", str(source), str(path)])
    if view is None or effects.unreadable_orders(view.orders, after, change.now):
        return f"{stays} Keep it until the new version can verify all halts and clears."
    if (pinned.body.quorum, pinned.body.limits) != (after.body.quorum, after.body.limits):
        return f"{stays} When the configurations fit the new quorum and limits, run: {copy}"
    if not update:
        return f"{stays} To let new processes start with version {after.version}, run: {copy}"
    try:
        (kept,) = document_files.save_versions([pinned], path.parent)
        atomic_file.replace(path.resolve(), after.raw, document_files.MODE)
    except OSError as error:
        return f"{stays} It cannot be written ({error.strerror}). As its owner, run: {copy}"
    return f"updated: {path} (the previous version is in {kept}); copy it to the other machines"


def _write_commands(chain: Sequence[Trust]) -> list[WriteCommand]:
    lines: list[WriteCommand] = [
        ("SET", redis_keys.trust_key(document.domain, document.version), document.raw)
        for document in chain
    ]
    return [*lines, ("PUBLISH", redis_keys.push_channel(chain[0].domain), b"")]
