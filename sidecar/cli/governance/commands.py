"""`epochgate governance`: verify and show the public log of epochs, halts and keys."""

import asyncio
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import click
import msgspec

from sidecar import terminal
from sidecar.authority.archive.named_objects import NamedObjects
from sidecar.cli.governance import log_source, peer_logs, verification
from sidecar.cli.governance.export import export
from sidecar.cli.governance.instances import instances
from sidecar.cli.governance.recover import recover
from sidecar.cli.governance.verification import (
    BEAT,
    TWO_HISTORIES,
    LogCheck,
    LogKeys,
    Sighting,
    compare_checkpoints,
)
from sidecar.cli.options.common_options import FILE, output_option
from sidecar.cli.options.peer_options import PeerOptions, load_trust
from sidecar.cli.options.tls_options import tls_options
from sidecar.core.issuer import governance as governed
from sidecar.core.issuer.governance_history import LogCopy
from sidecar.core.log import cosignature, note, proof
from sidecar.core.log.record import StateChangeRecord
from sidecar.core.objects.signers import NamedKey
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.wording import format_time_ms
from sidecar.deployment.http_client import check_url
from sidecar.runtime.config.credential_files import TlsFiles
from sidecar.runtime.sync.witness_client import WitnessClient, WitnessError, open_session
from sidecar.terminal import UNAVAILABLE, USAGE, CliError, print_json, table

DEFAULT_URL = "http://127.0.0.1:17013"
SHOWN = 16  # characters of a digest in a table

EXAMPLE = """\b
Example:
  epochgate governance log --url AUTHORITY_URL --trust trust.json
  epochgate governance verify --url AUTHORITY_URL --config authority.yaml
"""


@click.group(epilog=EXAMPLE)
def governance() -> None:
    """Verify, show and export the records of an authority.

    An authority with a log key keeps a log of all trust documents, epochs, halts and clears. The
    log also contains conflicts between signed objects. Beside the log, the authority keeps a signed
    list of the sidecars that have reported to it.
    """


governance.add_command(export)
governance.add_command(instances)
governance.add_command(recover)


def _source_options(command: Callable[..., None]) -> Callable[..., None]:
    for option in (
        click.option(
            "--url",
            "urls",
            multiple=True,
            help=f"URL at which an authority publishes its log. Repeat --url or --dir to "
            f"compare several copies.  [default: {DEFAULT_URL}]",
        ),
        click.option(
            "--dir",
            "folders",
            multiple=True,
            type=click.Path(exists=True, file_okay=False, path_type=Path),
            help="Folder with a copy of the log files, such as a backup of the state "
            "folder. Can be repeated.",
        ),
        click.option(
            "--trust",
            "trust_file",
            type=FILE,
            help="Trust document with the public log keys.  [default: trust.file in --config]",
        ),
        click.option(
            "--config",
            type=FILE,
            help="Configuration file of the authority (authority.yaml). With this file, "
            "the command also compares the log with the beats on the peers.",
        ),
        tls_options,
        output_option,
    ):
        command = option(command)
    return command


@governance.command(epilog=EXAMPLE)
@_source_options
@click.pass_context
def log(context: click.Context, /, output: str, **options: Any) -> None:  # noqa: ANN401
    """Verify the log of an authority and list its entries.

    The oldest entry comes first. SIGNED BY has the keys whose signatures the authority verified,
    and SAYS IT IS the name that was typed with a halt or clear. For ENFORCEMENT, the command needs
    the epochs and policies, from --config or from a state folder or export in --dir.

    Exit status 80: the log is not valid, and no entries are listed. 81: the log is not signed with
    a log key of the trust document.
    """
    check = _check_log(**options)
    if check.status:
        terminal.print_text(f"{check.result}: {check.problem}; nothing is listed", err=True)
        context.exit(check.status)
    entries = _governance_entries(check)
    named = _find_objects(entries, options["folders"], options["trust_file"], options["config"])
    if output == "json":
        shown = [_entry_json(entry, named) for entry in entries]
        print_json({"log": _log_json(check), "entries": shown})
        return
    headers = (
        "index",
        "time",
        "what",
        "number",
        "digest",
        "enforcement",
        "signed by",
        "says it is",
        "about",
    )
    table(headers, [_row(entry, named) for entry in entries])


@governance.command(epilog=EXAMPLE)
@_source_options
@click.option(
    "--checkpoint",
    "checkpoint_files",
    type=FILE,
    multiple=True,
    help="File with an earlier checkpoint, which the log must contain. Can be repeated.",
)
@click.option(
    "--witness-url",
    "witness_urls",
    multiple=True,
    metavar="URL",
    help="Let the witness at this URL cosign the checkpoint. It refuses if it has seen "
    "another history. Can be repeated.",
)
@click.pass_context
def verify(context: click.Context, /, output: str, **options: Any) -> None:  # noqa: ANN401
    """Verify the log of an authority.

    The command checks the signature, the entries and the hashes, and lists what it did not check.
    With several copies or checkpoints, it also checks that all of them show one history. Exit
    status 80: the log is not valid, or there are two histories. 81: the log is not signed with a
    log key of the trust document.
    """
    check = _check_log(**options)
    if output == "json":
        print_json(
            {
                "result": check.result,
                "wrong": check.problem or None,
                "log": _log_json(check),
                "checked": check.checked,
                "unchecked": check.unchecked,
                "warnings": check.warnings,
            }
        )
    else:
        size = 0 if check.head is None else check.head.size
        count = sum(entry.type in governed.KINDS for entry in _governance_entries(check))
        terminal.print_text(f"{check.result}: {size} records, {count} governance entries")
        for warning in check.warnings:
            terminal.print_text(f"  {'warning':<11}  {warning}")
        terminal.print_findings(check.problem, check.checked, check.unchecked)
    context.exit(check.status)


def _check_log(
    *,
    urls: Sequence[str],
    folders: Sequence[Path],
    trust_file: Path | None,
    config: Path | None,
    tls: TlsFiles | None,
    checkpoint_files: Sequence[Path] = (),
    witness_urls: Sequence[str] = (),
) -> LogCheck:
    trust, keys, sightings = _read_fleet(trust_file, config)
    sources = {
        url: log_source.url_source(url, tls) for url in urls or ([] if folders else [DEFAULT_URL])
    }
    sources |= {str(folder): log_source.folder_source(folder) for folder in folders}
    for url in witness_urls:
        check_url(url)
    check = LogCheck()
    try:
        saved = [_read_checkpoint(file, keys) for file in checkpoint_files]
        verification.verify_logs(check, sources, keys, [*sightings, *saved])
        if witness_urls:
            asyncio.run(_ask_witnesses(check, witness_urls, keys, trust, tls))
    except ProtocolError as error:
        check.unverifiable = error.reason is Reason.KEY_UNKNOWN
        check.problem = str(error)
        return check
    origins = {copy.head.origin for copy in check.copies.values()}
    check.unchecked += [
        f"{one.holder}: it belongs to the log {one.head.origin}"
        for one in saved
        if one.head.origin not in origins
    ]
    if config is None:
        check.unchecked.append("whether beats on the peers name this log: use --config")
    check.unchecked += [
        "the epochs, halts and trust documents themselves: the log contains only their digests",
        "whether the authority has left out an entry",
    ]
    if not witness_urls:
        check.unchecked.append(
            "whether the log shows the same entries to everyone: no witness has signed the "
            "checkpoint; use --witness-url, or compare it with a second --url or --dir"
        )
    return check


async def _ask_witnesses(
    check: LogCheck, urls: Sequence[str], keys: LogKeys, trust: Trust, tls: TlsFiles | None
) -> None:
    """Compare each log with what the witnesses remember, and let them cosign its checkpoint.

    A witness remembers the last checkpoint that it has cosigned, and refuses one that does not
    extend it. So it notices a second history even if nobody has kept a copy of the first.

    Raises:
        ProtocolError: a witness has seen more records, or other ones.
        CliError: a witness cannot be used.
    """
    by_size = sorted(check.copies.values(), key=lambda copy: copy.head.size)
    async with open_session() as session:
        for url in urls:
            for copy in {copy.head.origin: copy for copy in by_size}.values():
                try:
                    await _ask_witness(check, WitnessClient(url, session, tls), copy, keys, trust)
                except WitnessError as error:
                    hint = "is it the public port of an authority with spec.keys.witness?"
                    raise CliError(f"witness {url}: {error}; {hint}", UNAVAILABLE) from None


async def _ask_witness(
    check: LogCheck, witness: WitnessClient, copy: LogCopy, keys: LogKeys, trust: Trust
) -> None:
    name, old = f"the witness {witness.url}", 0
    if (raw := await witness.fetch_checkpoint(copy.head.origin)) is not None:
        remembered = keys.open(raw)
        if remembered.origin != copy.head.origin:
            raise WitnessError("it returns the checkpoint of another log")
        compare_checkpoints(check, [Sighting(name, remembered)])
        old = remembered.size
    reply = await witness.add_checkpoint(old, _consistency_proof(copy, old), copy.signed_note)
    if reply.size is not None and reply.size <= copy.head.size:  # it may not publish checkpoints
        hashes = _consistency_proof(copy, reply.size)
        reply = await witness.add_checkpoint(reply.size, hashes, copy.signed_note)
    if reply.is_inconsistent:
        raise ProtocolError(Reason.AUDIT_INCONSISTENT, f"{name} refuses the log: {TWO_HISTORIES}")
    if reply.size is not None:
        detail = f"{name} names {reply.size} records of this log, but it has {copy.head.size}"
        raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, detail)
    signed = copy.signed_note + reply.lines
    if cosignature.find_cosignatures(signed, trust.keys[Role.WITNESS].values())[1]:
        check.checked.append(f"{name} has cosigned the checkpoint over {copy.head.size} records")
    else:
        check.unchecked.append(f"the cosignature of {name}: the trust document lacks its key")


def _consistency_proof(copy: LogCopy, old: int) -> list[bytes]:
    roots = proof.RunRoots(proof.consistency_runs(old, copy.head.size))
    for leaf in copy.leaves:
        roots.take(leaf)
    return roots.hashes()


def _read_fleet(
    trust_file: Path | None, config: Path | None
) -> tuple[Trust, LogKeys, list[Sighting]]:
    """Return the trust document, the log keys, and the checkpoints that the peers know."""
    if config is None:
        if trust_file is None:
            raise CliError("no trust document specified; use --trust or --config", USAGE)
        trust = load_trust(trust_file)
        return trust, LogKeys(trust.domain, trust.version, trust.keys[Role.LOG]), []
    target = PeerOptions(trust_file, config, ()).resolve()
    fleet = target.run(lambda peers: peer_logs.read(peers, target.trust))
    sightings = [Sighting(BEAT, beat.gov_log) for one in fleet.logs for beat in one.beats]
    sightings += [Sighting("a peer", stored.head) for one in fleet.logs for stored in one.stored]
    return fleet.trust, fleet.keys, list(dict.fromkeys(sightings))


def _read_checkpoint(file: Path, keys: LogKeys) -> Sighting:
    with file.open("rb") as opened:
        raw = opened.read(note.MAX_BYTES + 1)
    try:
        return Sighting(str(file), keys.open(raw))
    except ProtocolError as error:
        raise ProtocolError(error.reason, f"{file}: {error.detail}") from None


def _governance_entries(check: LogCheck) -> list[StateChangeRecord]:
    """Return the entries, and the records that say that the log was restored or lost."""
    return [
        entry
        for entry in check.records
        if isinstance(entry, StateChangeRecord)
        and (entry.type in governed.KINDS or entry.detail.get("what") == "log")
    ]


def _log_json(check: LogCheck) -> dict[str, object] | None:
    head = check.head
    if head is None:
        return None
    return {"origin": head.origin, "size": head.size, "root": head.root, "vkey": str(check.key)}


def _find_objects(
    entries: Sequence[StateChangeRecord],
    folders: Sequence[Path],
    trust_file: Path | None,
    config: Path | None,
) -> NamedObjects:
    epochs = [str(entry.detail.get("sha256")) for entry in entries if entry.type == "epoch"]
    if config is None:
        assert trust_file is not None, "the log was verified with it"
        return NamedObjects(load_trust(trust_file), folders)
    target = PeerOptions(trust_file, config, ()).resolve()
    named = NamedObjects(target.trust, folders)
    versions = [entry.detail.get("number") for entry in entries if entry.type == "trust"]
    newest = max((one for one in versions if isinstance(one, int)), default=0)
    target.run(lambda peers: named.read_peers(peers, epochs, newest))
    return named


def _signers(entry: StateChangeRecord, named: NamedObjects) -> list[NamedKey]:
    key_ids = entry.detail.get("by") or ()
    assert isinstance(key_ids, list | tuple), "the log is verified, so an authority wrote the entry"
    return [named.key(str(key_id), entry.ts) for key_id in key_ids]


def _enforcement(entry: StateChangeRecord, named: NamedObjects) -> str | None:
    return named.enforcement(str(entry.detail.get("sha256"))) if entry.type == "epoch" else None


def _entry_json(entry: StateChangeRecord, named: NamedObjects) -> dict[str, object]:
    return {
        "index": entry.seq,
        "ts": entry.ts,
        "type": entry.type,
        **entry.detail,
        "signed_by": msgspec.to_builtins(_signers(entry, named)),
        "enforcement": _enforcement(entry, named),
    }


def _row(entry: StateChangeRecord, named: NamedObjects) -> list[object]:
    detail = entry.detail
    return [
        entry.seq,
        format_time_ms(entry.ts),
        entry.type,
        detail.get("number"),
        " ".join(str(part)[:SHOWN] for part in _digests(detail.get("sha256"))),
        _enforcement(entry, named),
        ", ".join(map(str, _signers(entry, named))) or None,
        detail.get("requested_by") or None,
        _describe_entry(detail) or None,
    ]


def _digests(value: object) -> Iterator[object]:
    if isinstance(value, list | tuple):
        yield from value
    else:
        yield value


def _describe_entry(detail: Mapping[str, object]) -> str:
    parts = [detail.get("what"), detail.get("origin"), detail.get("id")]
    scope = detail.get("scope")
    if isinstance(scope, dict):
        parts.append(":".join(str(scope[name]) for name in ("kind", "value") if scope.get(name)))
    if detail.get("clears"):
        parts.append(f"ends {detail['clears']}")
    parts.append(detail.get("reason"))
    return " ".join(str(part) for part in parts if part)
