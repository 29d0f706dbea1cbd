"""`epochgate governance`: verify and show the public log of epochs, halts and keys of an authority.

The commands don't trust the server: a log key of the trust document must have signed the
checkpoint, and the entries and hashes must result in its root.
"""

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import click

from sidecar import clock
from sidecar.audit.read import tlog_client
from sidecar.authority.signing import trust_floors
from sidecar.cli.governance import log_source
from sidecar.cli.options.common_options import FILE, output_option
from sidecar.cli.options.journal_options import format_time
from sidecar.cli.options.peer_options import PeerOptions, PeerTarget, load_trust
from sidecar.cli.output import console
from sidecar.cli.output.console import (
    UNVERIFIABLE,
    USAGE,
    VERIFICATION_FAILED,
    CliError,
    print_json,
    table,
)
from sidecar.core.issuer import governance as governed
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.note import NoteKey
from sidecar.core.log.record import Record, StateChangeRecord
from sidecar.core.objects.trust import LogHead, Role, Trust
from sidecar.core.reason import ProtocolError, Reason
from sidecar.sync.redis_client import Peer

DEFAULT_URL = "http://127.0.0.1:17013"
LOOKS, PAUSE_S = 20, 0.1  # the public files are written shortly after the log
SHOWN = 16  # characters of a digest or key id in a table

EXAMPLE = """\b
Example:
  epochgate governance log --url AUTHORITY_URL --trust trust.json
  epochgate governance verify --url AUTHORITY_URL --config authority.yaml
"""


@click.group(epilog=EXAMPLE)
def governance() -> None:
    """Verify and show the public log of an authority.

    An authority with a log key keeps a log of all trust documents, epochs, halts and clears. The
    log also contains conflicts between signed objects.
    """


@dataclass(slots=True)
class LogCheck:
    """The result of a verification.

    Attributes:
        checkpoint: The checkpoint, once its signature is verified.
        key: The key that signed it.
        records: The records that were read.
        problem: The first error, or an empty text.
        unverifiable: Whether the log is signed by no key of the trust document.
        checked: The checks that passed, one line each.
        unchecked: What was not checked, one line each.
    """

    checkpoint: Checkpoint | None = None
    key: NoteKey | None = None
    records: list[Record] = field(default_factory=list)
    problem: str = ""
    unverifiable: bool = False
    checked: list[str] = field(default_factory=list)
    unchecked: list[str] = field(default_factory=list)

    @property
    def result(self) -> str:
        """Return the result as one word."""
        if self.unverifiable:
            return "unverifiable"
        return "failed" if self.problem else "verified"

    @property
    def status(self) -> int:
        """Return the exit status."""
        codes = {"verified": 0, "failed": VERIFICATION_FAILED, "unverifiable": UNVERIFIABLE}
        return codes[self.result]


def _source_options(command: Callable[..., None]) -> Callable[..., None]:
    for option in (
        click.option("--url", help=f"URL at which an authority publishes its log.  [default: "
                     f"{DEFAULT_URL}]"),
        click.option("--dir", "folder", type=click.Path(exists=True, file_okay=False,
                     path_type=Path), help="Folder with a copy of the log files. Use it instead of "
                                           "--url."),
        click.option("--trust", "trust_file", type=FILE,
                     help="Trust document with the public log keys.  [default: trust.file in "
                          "--config]"),
        click.option("--config", type=FILE,
                     help="Configuration file of the authority (authority.yaml). With this file, "
                          "the command also compares the log with the heartbeats on the peers."),
        output_option,
    ):  # fmt: skip
        command = option(command)
    return command


@governance.command(epilog=EXAMPLE)
@_source_options
@click.pass_context
def log(context: click.Context, /, output: str, **options: Any) -> None:  # noqa: ANN401
    """Verify the log of an authority and list its entries.

    The oldest entry comes first. Exit status 80: the log is not valid, and no entries are listed.
    81: the log is not signed with a log key of the trust document.
    """
    check = _check_log(**options)
    if check.status:
        console.print_text(f"{check.result}: {check.problem}; nothing is listed", err=True)
        context.exit(check.status)
    if output == "json":
        print_json(
            {
                "log": _log_json(check),
                "entries": [_entry_json(entry) for entry in _governance_entries(check)],
            }
        )
        return
    headers = ("index", "time", "what", "number", "digest", "by", "about")
    table(headers, [_row(entry) for entry in _governance_entries(check)])


@governance.command(epilog=EXAMPLE)
@_source_options
@click.pass_context
def verify(context: click.Context, /, output: str, **options: Any) -> None:  # noqa: ANN401
    """Verify the log of an authority.

    The command checks the signature, the entries and the hashes, and lists what it did not check.
    Exit status 80: the log is not valid. 81: the log is not signed with a log key of the trust
    document.
    """
    check = _check_log(**options)
    if output == "json":
        print_json({"result": check.result, "wrong": check.problem or None, "log": _log_json(check),
                    "checked": check.checked, "unchecked": check.unchecked})  # fmt: skip
    else:
        size = 0 if check.checkpoint is None else check.checkpoint.size
        count = len(_governance_entries(check))
        console.print_text(f"{check.result}: {size} records, {count} governance entries")
        console.print_findings(check.problem, check.checked, check.unchecked)
    context.exit(check.status)


def _check_log(
    url: str | None, folder: Path | None, trust_file: Path | None, config: Path | None
) -> LogCheck:
    if url is not None and folder is not None:
        raise click.UsageError("use --url or --dir, not both")
    if trust_file is None and config is None:
        raise CliError("no trust document specified; use --trust or --config", USAGE)
    where = None if config is None else PeerOptions(trust_file, config, ()).resolve()
    trust = where.trust if where is not None else load_trust(trust_file)  # type: ignore[arg-type]
    heads = [] if where is None else _heads_in_beats(where)
    fetch = (
        log_source.folder_source(folder)
        if folder is not None
        else log_source.url_source(url or DEFAULT_URL)
    )
    check = LogCheck()
    try:
        _check(check, fetch, trust, heads if where is not None else None)
    except ProtocolError as error:
        check.unverifiable = error.reason is Reason.KEY_UNKNOWN and check.checkpoint is None
        check.problem = str(error)
    return check


def _check(
    check: LogCheck, fetch: tlog_client.Fetch, trust: Trust, heads: list[LogHead] | None
) -> None:
    keys = {
        name: NoteKey(name, public)
        for key, public in trust.keys[Role.LOG].items()
        for name in (governed.origin(trust.domain, key),)
    }
    checkpoint, own_heads = _fetch_checkpoint(fetch, keys, heads)
    check.checkpoint, check.key = checkpoint, keys[checkpoint.origin]
    check.checked.append(
        f"the checkpoint of {checkpoint.origin} over {checkpoint.size} records is signed by its "
        f"key, which has role log in trust version {trust.version}"
    )
    roots: dict[int, str] = {}
    check.records += tlog_client.read_records(
        fetch, checkpoint, roots, {head.size for head in own_heads}
    )
    check.checked += [
        "the entries have the signed root, and each names the one before (RFC 6962, SHA-256)",
        "each tile of hashes matches the entries",
    ]
    _check_heads(check, checkpoint, own_heads, roots)
    if heads is None:
        check.unchecked.append("whether heartbeats on the peers name this log: use --config")
    check.unchecked += [
        "the epochs, halts and trust documents themselves: the log contains only their digests",
        "whether the authority has left out an entry",
        "whether the log shows the same entries to everyone: no witness has signed the checkpoint",
    ]


def _fetch_checkpoint(
    fetch: tlog_client.Fetch, keys: Mapping[str, NoteKey], heads: list[LogHead] | None
) -> tuple[Checkpoint, list[LogHead]]:
    """Return a checkpoint that covers the heads in the beats, and the heads of this log.

    Beats name the newest head of the log of each authority. The public files may be older for a
    moment, so the checkpoint is read again.
    """
    looks = 0
    while True:
        checkpoint = tlog_client.verify_checkpoint(fetch(log_source.CHECKPOINT), keys)
        own_heads = [head for head in heads or () if head.origin == checkpoint.origin]
        looks += 1
        if looks == LOOKS or not any(head.size > checkpoint.size for head in own_heads):
            return checkpoint, own_heads
        time.sleep(PAUSE_S)


def _check_heads(
    check: LogCheck, checkpoint: Checkpoint, heads: list[LogHead], roots: Mapping[int, str]
) -> None:
    for head in heads:
        if head.size > checkpoint.size:
            detail = (
                f"a heartbeat names {head.size} records of this log, but it has {checkpoint.size}"
            )
            raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, detail)
        if head.size and roots.get(head.size) != head.root:
            detail = f"a heartbeat names another root for the first {head.size} records"
            raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, detail)
    if heads:
        sizes = ", ".join(str(size) for size in sorted({head.size for head in heads}))
        check.checked.append(f"heartbeats on the peers name roots of this log, at {sizes} records")


def _heads_in_beats(target: PeerTarget) -> list[LogHead]:
    """Return the heads of governance logs that the newest beats on the peers name."""
    now = clock.now().wall

    async def job(peers: Sequence[Peer]) -> list[LogHead]:
        heard = [await trust_floors.read_beats(peer, target.trust, now) for peer in peers]
        return [one.body.gov_log for beats in heard for one in beats]

    return list(dict.fromkeys(target.run(job)))


def _governance_entries(check: LogCheck) -> list[StateChangeRecord]:
    return [
        entry
        for entry in check.records
        if isinstance(entry, StateChangeRecord) and entry.type in governed.KINDS
    ]


def _log_json(check: LogCheck) -> dict[str, object] | None:
    checkpoint = check.checkpoint
    if checkpoint is None:
        return None
    return {
        "origin": checkpoint.origin,
        "size": checkpoint.size,
        "root": checkpoint.root.hex(),
        "vkey": str(check.key),
    }


def _entry_json(entry: StateChangeRecord) -> dict[str, object]:
    return {"index": entry.seq, "ts": entry.ts, "type": entry.type, **entry.detail}


def _row(entry: StateChangeRecord) -> list[object]:
    detail = entry.detail
    signers = detail.get("by") or ()
    assert isinstance(signers, list | tuple), "the log is verified, so an authority wrote the entry"
    return [
        entry.seq, format_time(entry.ts), entry.type, detail.get("number"),
        " ".join(str(part)[:SHOWN] for part in _digests(detail.get("sha256"))),
        " ".join(str(key)[:SHOWN] for key in signers) or None, _describe_entry(detail) or None,
    ]  # fmt: skip


def _digests(value: object) -> Iterator[object]:
    if isinstance(value, list | tuple):
        yield from value
    else:
        yield value


def _describe_entry(detail: Mapping[str, object]) -> str:
    parts = [detail.get("what"), detail.get("id")]
    scope = detail.get("scope")
    if isinstance(scope, dict):
        parts.append(":".join(str(scope[name]) for name in ("kind", "value") if scope.get(name)))
    if detail.get("clears"):
        parts.append(f"ends {detail['clears']}")
    parts.append(detail.get("reason"))
    return " ".join(str(part) for part in parts if part)
