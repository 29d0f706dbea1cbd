"""Options of commands that read audit logs, the keys of these logs, and records as text lines."""

import re
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import click

from sidecar import terminal
from sidecar.audit.format import checkpoints
from sidecar.audit.read import journal_set
from sidecar.cli.options.common_options import EXISTING_FILE
from sidecar.cli.output import state_changes
from sidecar.cli.output.state_changes import quote
from sidecar.core import escape
from sidecar.core.log import note
from sidecar.core.log.note import NoteKey
from sidecar.core.log.record import (
    CALLER_ANNOTATION,
    GRPC_ANNOTATION,
    MODEL_ANNOTATION,
    RPC_METHOD_ANNOTATION,
    RUNS_ANNOTATION,
    SERVED_MODEL_ANNOTATION,
    TEST_ANNOTATION,
    TOOL_ANNOTATION,
    DecisionRecord,
    OutcomeRecord,
    Record,
    StateChangeRecord,
)
from sidecar.core.reason import ProtocolError
from sidecar.core.rules.enforcement import LET_THROUGH
from sidecar.core.wording import format_time_ms
from sidecar.runtime.host import bounded_read, file_kind, saved_text
from sidecar.runtime.host.file_kind import FileKind
from sidecar.terminal import BAD_DATA, UNVERIFIABLE, CliError

MB = 1_000_000
_TRAFFIC = re.compile(r"bytes_from_(?:client|service)=[0-9]{1,20}")  # in the outcome of a WebSocket


KEYS = click.option(
    "--key",
    "keys",
    multiple=True,
    metavar="VKEY",
    help="Public key of the log, in the format NAME+ID+BASE64. Repeat the option for each log of a "
    "sidecar with several workers.  [default: log.vkey in the folder of the log]",
)
KEY_FILE = click.option(
    "--key-file",
    type=EXISTING_FILE,
    help="File with public keys of logs, one per line. Use it instead of --key.",
)


def find_log_key(journal: Path, keys: Sequence[NoteKey]) -> NoteKey:
    """Return the key of a journal: the known key with the name of its log, or the stored one.

    Args:
        journal: The folder.
        keys: The keys from the command line; without any, the key that is stored in the folder.

    Raises:
        CliError: there is no key for this log.
    """
    name = journal_set.claimed_name(journal)
    if keys:
        key = next((key for key in keys if key.name == name), None)
    else:
        key = read_stored_key(journal)
    if key is None:
        raise CliError(f"{journal}: no key for the log {name or '?'}; use --key", UNVERIFIABLE)
    return key


def read_log_keys(keys: Sequence[str], key_file: Path | None) -> list[NoteKey]:
    """Return the keys that --key and --key-file specify, or an empty list if neither is used."""
    if keys and key_file is not None:
        raise click.UsageError("use --key or --key-file, not both")
    try:
        if key_file is not None:
            lines = saved_text.filled_lines(bounded_read.PUBLIC_KEYS.read(key_file)) or [b""]
            return [checkpoints.parse_vkey(line) for line in lines]
        return [note.parse_key(key.strip()) for key in keys]
    except ProtocolError as error:
        if key_file is not None and (other := file_kind.mismatch(key_file, FileKind.LOG_KEY)):
            raise CliError(f"--key-file: {key_file}: {other}", BAD_DATA) from None
        if any(file_kind.recognize(Path(key)) for key in keys):
            problem = "--key takes the public key of the log itself; for a file, use --key-file"
            raise CliError(problem, BAD_DATA) from None
        raise _not_a_key(error, "--key" if keys else str(key_file)) from None


def read_stored_key(folder: Path) -> NoteKey | None:
    """Return the public key that is stored in the folder of a log, or None."""
    try:
        return checkpoints.read_vkey(folder)
    except ProtocolError as error:
        raise _not_a_key(error, str(folder / checkpoints.VKEY)) from None


def _not_a_key(error: ProtocolError, where: str) -> CliError:
    return CliError(f"{error.detail}: {where}; expected name+id+base64 on one line", BAD_DATA)


def progress_reporter() -> Callable[[int, int], None] | None:
    """Return a function that shows how much was read, or None if standard error is no terminal."""
    if not sys.stderr.isatty():
        return None
    return lambda records, size: terminal.show_progress(f"{records:,} records, {size / MB:,.0f} MB")


def format_record(entry: Record) -> str:
    """Return one line about a record."""
    return escape.terminal_line(" ".join([format_time_ms(entry.ts), *_record_fields(entry)]))


def _record_fields(entry: Record) -> Iterator[str]:
    if isinstance(entry, OutcomeRecord):
        yield f"outcome {entry.outcome}"
        yield from _reason_name(entry.reason)
        if entry.is_delegated:
            yield "delegated"
        else:
            code = entry.grpc_code
            yield f"status={entry.status}" if code is None else f"grpc_status={code.name}"
            yield f"ms={entry.dur_us / 1000:.1f}"
        yield from _TRAFFIC.findall(entry.resp_h or "")
        yield f"id={entry.decision_id}"
        return
    if isinstance(entry, StateChangeRecord):
        yield from state_changes.describe(entry, format_time_ms)
        return
    yield f"permit ({LET_THROUGH})" if entry.is_observed else entry.decision
    yield from _reason_name(entry.reason)
    is_grpc = GRPC_ANNOTATION in (entry.annotations or ())
    yield f"{'gRPC' if is_grpc else entry.method or '-'} {entry.path or '-'}"
    yield f"route={entry.route or '-'}"
    yield f"rule={entry.rule or '-'}"
    if isinstance(entry.clause, str):
        yield f"clause={entry.clause}"
    yield from _annotations(entry)
    yield f"epoch={'-' if entry.epoch is None else entry.epoch.seq}"
    yield f"id={entry.decision_id}"
    if entry.parent_id is not None:
        yield f"parent={entry.parent_id}"


def _annotations(entry: DecisionRecord) -> Iterator[str]:
    others = dict(entry.annotations or {})
    others.pop(GRPC_ANNOTATION, None)  # it stands in place of the method
    others.pop("traceparent", None)
    for name, key in (
        ("model", MODEL_ANNOTATION),
        ("served", SERVED_MODEL_ANNOTATION),
        ("rpc", RPC_METHOD_ANNOTATION),
        ("tool", TOOL_ANNOTATION),
        ("runs", RUNS_ANNOTATION),
        ("caller", CALLER_ANNOTATION),
        ("test", TEST_ANNOTATION),
    ):
        if key in others:
            yield f"{name}={quote(others.pop(key))}"
    if others:
        listed = ", ".join(f"{key}: {quote(value)}" for key, value in others.items())
        yield f"annotations={{{listed}}}"


def _reason_name(code: str | None) -> Iterator[str]:
    if code is not None:
        yield state_changes.reason_name(code)
