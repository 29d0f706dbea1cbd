"""`epochgate governance recover`: give an authority a log that it may continue.

The command changes no state folder. It stores a signed log on the peers, where a running authority
finds it before its next beat.

Rules:

* A copy with all records is always preferred, also with `--accept-loss`.
* Without one, the log key signs the next generation of the log. Its origin is new, so the key never
  signs two histories under one origin, and its first record says what was lost.
* The log of an authority that signs beats is left alone.
"""

import asyncio
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import click

from sidecar import terminal
from sidecar.audit.format import checkpoints
from sidecar.authority.governance import folder as folders
from sidecar.authority.governance.folder import LocalLog
from sidecar.authority.governance_peers import GovernancePeers
from sidecar.authority.signing import regions
from sidecar.cli.governance import log_source, peer_logs
from sidecar.cli.governance.peer_logs import PeerLog, PeerLogs
from sidecar.cli.governance.verification import TWO_HISTORIES, LogKeys, read_copy
from sidecar.cli.options.common_options import FILE, text_output_option
from sidecar.cli.options.peer_options import PeerOptions, peer_options
from sidecar.cli.options.tls_options import tls_options
from sidecar.cli.output.next_command import FLEET_OPTIONS, format_command
from sidecar.cli.output.unreached_regions import Reach
from sidecar.core import canonical
from sidecar.core.issuer import governance, governance_history
from sidecar.core.issuer.governance_history import LogCopy
from sidecar.core.log import merkle, record
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.record import StateChangeRecord
from sidecar.core.objects.trust import LogHead
from sidecar.core.reason import ProtocolError
from sidecar.runtime.config import read
from sidecar.runtime.config.credential_files import TlsFiles
from sidecar.runtime.host import clock, signer
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.host.signer import FileSigner, KeyFileError
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import UNAVAILABLE, USAGE, VERIFICATION_FAILED, CliError

POLL_S = 0.1
WAIT_MS = 3000  # for the first beat, beyond two intervals
REASON_MAX = 512

EXAMPLES = """\b
Examples:
  epochgate governance recover                  # says whether records are missing
  epochgate governance recover --accept-loss --reason 'the disk and its backups are lost'
"""


@dataclass(frozen=True, slots=True)
class Request:
    """The options of the command. `state_dir` is that of the configuration, if there is one."""

    sources: Sequence[str]
    accept_loss: bool
    reason: str
    key_file: Path | None
    state_dir: Path | None
    log_key: Path | None
    tls: TlsFiles | None = None


@dataclass(frozen=True, slots=True)
class Outcome:
    """What happened to one log: `intact`, `restored`, `continued` after a loss, or `lost`."""

    result: str
    head: LogHead
    text: str
    is_signing: bool = False
    failures: Mapping[str, str] = field(default_factory=dict)  # peers that did not store the log


@click.command(epilog=EXAMPLES)
@peer_options
@click.option(
    "--from",
    "sources",
    multiple=True,
    metavar="FOLDER|URL",
    help="Another copy of the log: a backup of the state folder, a copy of the public "
    "files, or the URL of a server that has them. Can be repeated.",
)
@click.option(
    "--accept-loss",
    is_flag=True,
    help="If no copy has all records, begin the next generation of the log. Its first "
    "record says what was lost.",
)
@click.option(
    "--reason",
    default="no copy of the log was found",
    show_default=True,
    help="Text for auditors, in the record of the loss.",
)
@click.option(
    "--key",
    "key_file",
    type=FILE,
    help="The log key, which signs the record of the loss.  [default: keys.log in --config]",
)
@tls_options
@text_output_option
def recover(
    *,
    options: PeerOptions,
    sources: tuple[str, ...],
    accept_loss: bool,
    reason: str,
    key_file: Path | None,
    tls: TlsFiles | None,
    output: str,
) -> None:
    """Let an authority continue after its log has lost records.

    An authority fetches missing records from the peers by itself. Use this command if it reports
    `governance-lost`. The command looks for the records in the state folder and in each --from, and
    stores them on the peers. The authority needs no restart.

    Exit status 1: records are missing, and nothing was recovered. 69: too few peers of a region
    answer. 75: the command was given the peers of several regions, and one of them may not have
    stored the log. 80: a copy is not valid.
    """
    if len(reason) > REASON_MAX or not reason.isprintable():
        raise CliError(f"--reason: must be one line of at most {REASON_MAX} characters", USAGE)
    target, state_dir, log_key = options.resolve(), None, None
    if options.config is not None:
        config = read.read_authority(options.config, os.environ, files=False).config
        state_dir, log_key = config.state_dir, config.log_key_file
    request = Request(sources, accept_loss, reason, key_file, state_dir, log_key, tls)

    async def job(peers: Sequence[Peer]) -> tuple[PeerLogs, list[Outcome]]:
        fleet = await peer_logs.read(peers, target.trust)
        return fleet, await _recover_all(fleet, request)

    fleet, outcomes = target.run(job)
    failures = {peer: why for one in outcomes for peer, why in one.failures.items()}
    quorum, again = fleet.trust.body.quorum, (*FLEET_OPTIONS, "--from")
    reach = Reach({**fleet.results, **failures}, quorum, quorum.w, ("governance", "recover"), again)
    if output == "json":
        terminal.print_json(
            {
                "logs": [
                    {
                        "result": one.result,
                        "origin": one.head.origin,
                        "size": one.head.size,
                        "root": one.head.root,
                        "signing": one.is_signing,
                        "detail": one.text,
                    }
                    for one in outcomes
                ],
                **reach.as_json(),
            }
        )
    else:
        lines = [f"{one.result}: {one.head.origin}: {one.text}" for one in outcomes]
        terminal.print_text(*lines or ["the peers know no governance log, so nothing is missing"])
    reach.check("governance recover", "whose authority may still lack its log")
    results = {one.result for one in outcomes}
    if "lost" in results and results.isdisjoint(("restored", "continued")):
        click.get_current_context().exit(terminal.FAILURE)


async def _recover_all(fleet: PeerLogs, request: Request) -> list[Outcome]:
    quorum = fleet.trust.body.quorum
    if len(fleet.answering) < (need := max(quorum.r, quorum.w)):
        detail = f"{len(fleet.answering)} peers answer, but {need} are needed"
        raise CliError(f"{detail}; run `epochgate check --only peers`", UNAVAILABLE)
    # The log of an authority is only on the peers of its region, and could be taken for lost.
    if unread := regions.describe_unread(fleet.results, quorum):
        advice = "or give only the peers of the region whose authority has lost records"
        raise CliError(f"governance recover: {unread}; {advice}", UNAVAILABLE)
    given = [_read_source(source, fleet.keys, request.tls) for source in request.sources]
    outcomes = [await _recover(fleet, log, given, request) for log in fleet.logs]
    return [outcome for outcome in outcomes if outcome is not None]


async def _recover(
    fleet: PeerLogs, log: PeerLog, given: Sequence[LogCopy], request: Request
) -> Outcome | None:
    current, earlier = _local_logs(request.state_dir, fleet.trust.domain, log)
    own = [copy for copy in given if governance.key_name(copy.head.origin) == log.key[:16]]
    copies = [*log.copies, *own, *(one.copy for one in (current, *earlier) if one.copy)]
    required = [*log.required(copies), *([current.head] if current.damage and current.head else [])]
    if not required and not copies and not (current.damage and _has_key(request, log)):
        return None
    # The copy on the peers goes on unless it lacks something, because an authority may use it.
    newest = log.newest
    best = governance_history.choose(newest, copies, required)
    # With several regions, the peers that have the copy may all belong to another one.
    lacking = len(fleet.answering) - sum(
        best is not None and one.head == best.head for one in log.copies
    )
    quorum = fleet.trust.body.quorum
    is_doubtful = regions.has_several(fleet.results, quorum) and lacking > quorum.n - quorum.w
    if best is not None and best is newest and not is_doubtful:
        text = f"the peers have all {best.head.size} records"
        if not all(best.covers(copy.head) for copy in own):
            text += f"; --from has other records, so {TWO_HISTORIES}"
        return Outcome("intact", best.head, text)
    if log.beats and await _is_signing(fleet, log):
        text = "the authority signs beats, so it lacks no records"
        return Outcome("intact", log.beats[0].gov_log, text, is_signing=True)
    if best is not None:
        text = f"stored a copy with all {best.head.size} records on the peers"
        return await _store(fleet, log, best, "restored", text)
    return await _give_up(fleet, log, required, [copy.head for copy in copies], request)


async def _give_up(
    fleet: PeerLogs,
    log: PeerLog,
    required: Sequence[LogHead],
    found: Sequence[LogHead],
    request: Request,
) -> Outcome:
    """Begin the next generation of a log if the user accepts the loss, or say how to do so."""
    domain = fleet.trust.domain
    empty = LogHead(origin=governance.origin(domain, log.key), size=0, root=merkle.EMPTY_ROOT.hex())
    lost = max(required, key=governance_history.position, default=empty)
    text = f"{lost.size} records were signed, but no copy has them all"
    if not required:
        text = "the log in the state folder is damaged, and there is no other copy"
    elif sizes := [head.size for head in found if head.origin == lost.origin]:
        text += f" (the longest has {max(sizes)})"
    key = _load_key(request) if request.accept_loss else None
    if key is None or key.key_id != log.key:
        return Outcome("lost", lost, f"{text}; {_advice(log, key)}")
    generation = 1 + max(governance.generation(head.origin) for head in (lost, *found))
    following = _begin_generation(key, domain, generation, lost, request.reason)
    text = f"the first record says that {lost.origin} is lost: {text}"
    return await _store(fleet, log, following, "continued", text)


def _advice(log: PeerLog, key: FileSigner | None) -> str:
    if key is not None:
        return f"run the command with the --config or --key of the log key {log.key[:16]}"
    command = format_command("governance", "recover", "--accept-loss")
    return f"name a newer copy with --from, or record the loss with: {command}"


def _load_key(request: Request) -> FileSigner:
    file = request.key_file or request.log_key
    if file is None:
        raise CliError("--accept-loss needs the log key; use --key or --config", USAGE)
    return signer.load_own(file)


def _has_key(request: Request, log: PeerLog) -> bool:
    with suppress(CliError, KeyFileError):
        return _load_key(request).key_id == log.key
    return False


def _local_logs(
    state_dir: Path | None, domain: str, log: PeerLog
) -> tuple[LocalLog, list[LocalLog]]:
    """Return the log of a key in the state folder, and the logs that were moved aside."""
    if state_dir is not None:
        with suppress(OSError):  # the command may run on another machine, or as another user
            folder, others = state_dir / folders.FOLDER, state_dir.glob(f"{folders.FOLDER}-*")
            is_own = log.key[:16] in (folders.named_keys(folder) or [log.key[:16]])
            current = folders.read(folder, domain, log.public) if is_own else LocalLog()
            return current, [folders.read(one, domain, log.public) for one in sorted(others)]
    return LocalLog(), []


def _read_source(source: str, keys: LogKeys, tls: TlsFiles | None) -> LogCopy:
    try:
        if "://" in source:
            fetch = log_source.url_source(source, tls)
        elif not Path(source).is_dir():
            raise CliError(f"--from: {source}: is neither a folder nor a URL", USAGE)
        elif copy := _read_journal(Path(source), keys):
            return copy
        else:
            fetch = log_source.folder_source(Path(source))
        raw = fetch(log_source.CHECKPOINT)
        return read_copy(fetch, raw, keys.open(raw))
    except ProtocolError as error:
        raise CliError(
            f"--from: {source}: {error}; use another copy", VERIFICATION_FAILED
        ) from None


def _read_journal(folder: Path, keys: LogKeys) -> LogCopy | None:
    """Return the journal in a backup, which may have more records than its public files."""
    for place in (folder / folders.FOLDER, folder):
        for public in keys.keys.values():
            with suppress(OSError):
                if (copy := folders.read(place, keys.domain, public).copy) is not None:
                    return copy
    return None


def _begin_generation(
    key: FileSigner, domain: str, generation: int, lost: LogHead, reason: str
) -> LogCopy:
    """Return a new log whose only record names the lost one."""
    origin = governance.origin(domain, key.key_id, generation)
    line = canonical.dump(
        StateChangeRecord(
            boot=fresh_bytes(8).hex(),
            inst=origin,
            prev=record.FIRST_PREV,
            seq=0,
            v=1,
            ts=clock.now().wall,
            type="gap",
            detail={**governance_history.about_log(lost, key.key_id, reason)},
        )
    )
    root = merkle.leaf_hash(line)
    signed = checkpoints.sign_checkpoint(Checkpoint(origin, 1, root), key)
    return LogCopy(signed.encode(), LogHead(origin=origin, size=1, root=root.hex()), [line])


async def _store(fleet: PeerLogs, log: PeerLog, copy: LogCopy, result: str, text: str) -> Outcome:
    peers, need = GovernancePeers(fleet.answering, fleet.trust.domain), fleet.trust.body.quorum.w
    replaceable = {one.head for one in log.stored}
    stored = await peers.store(log.public, copy, replaceable)
    acks = sum(stored.values())
    if acks < need:
        detail = f"{acks} peers have stored the log, but {need} are needed"
        raise CliError(f"{detail}; run `epochgate check --only peers`, and try again", UNAVAILABLE)
    is_signing = await _wait_for_beat(fleet, log, WAIT_MS)
    text += "; the authority signs beats again" if is_signing else "; now start the authority"
    failures = {peer.id: "not stored" for peer in fleet.answering if not stored.get(peer.id)}
    return Outcome(result, copy.head, text, is_signing, failures)


async def _is_signing(fleet: PeerLogs, log: PeerLog) -> bool:
    # The last beat may be young although the authority has just lost its disk.
    last = log.beats[0]
    return clock.now().wall < last.issued_at + last.ttl_ms and await _wait_for_beat(fleet, log, 0)


async def _wait_for_beat(fleet: PeerLogs, log: PeerLog, more_ms: int) -> bool:
    """Return whether a new beat names a log of this key within two intervals and `more_ms`."""
    interval_ms = log.beats[0].interval_ms if log.beats else 0
    newest = log.beats[0].issued_at if log.beats else 0
    loop = asyncio.get_running_loop()
    ends_s = loop.time() + (2 * interval_ms + more_ms) / 1000
    while True:
        for beat in await peer_logs.read_beats(fleet.answering, fleet.trust):
            if beat.issued_at > newest and governance.key_name(beat.gov_log.origin) == log.key[:16]:
                return True
        if loop.time() >= ends_s:
            return False
        await asyncio.sleep(POLL_S)
