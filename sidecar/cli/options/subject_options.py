"""The options that select the records of one caller: `--subject`, or `--subject-digest`."""

import functools
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, TypeVar

import click

from sidecar import terminal
from sidecar.audit.subjects import digest, key_check
from sidecar.audit.subjects.digest import KeyedDigest, Kind
from sidecar.audit.subjects.key_check import KeyCheck, OtherKeyError
from sidecar.audit_report.period import Period
from sidecar.cli.options.common_options import EXISTING_FILE
from sidecar.cli.options.journal_options import progress_reporter
from sidecar.core.reason import ProtocolError
from sidecar.core.rules import audit_policy
from sidecar.runtime.host import bounded_read, file_kind, saved_text
from sidecar.runtime.host.file_kind import FileKind
from sidecar.terminal import BAD_DATA, CliError

F = TypeVar("F", bound=Callable[..., object])


DIGEST_KEYS = click.option(
    "--digest-key",
    "digest_keys",
    type=EXISTING_FILE,
    multiple=True,
    help="File with the key that the sidecars use to hash callers and tenants in the log. The "
    "sidecar configuration names this file in audit.digestKeyFile. If audit.digestKeyFile is "
    "not set, use digest.key in the state folder of the sidecar. Repeat the option if the "
    "logs were written with several keys.",
)


def _parse_digests(
    _: click.Context, __: click.Parameter, values: tuple[str, ...]
) -> tuple[KeyedDigest, ...]:
    try:
        return tuple(digest.parse(line) for value in values for line in value.split() or [value])
    except ValueError as error:
        raise click.BadParameter(str(error)) from None


def _printed_digests(name: str | None) -> tuple[KeyedDigest, ...]:
    """Return the digests if a name is the output of `audit digest`; its hash would find nothing."""
    try:
        found = tuple(map(digest.parse, (name or "").split()))
    except ValueError:
        return ()
    # Without a key ID, it can be a name: some proxies name a caller by the hash of its token.
    return found if all(one.key_id for one in found) else ()


def subject_options(command: F) -> F:
    """Add `--subject`, `--subject-digest` and `--digest-key`.

    The command gets `subject`: the digests of the caller, one for each key, or an empty tuple. If
    it has an option `--tenant`, it gets the digests of the tenant as `tenant`.
    """

    @click.option(
        "--subject",
        metavar="NAME",
        help="Only the requests of this caller. Needs --digest-key, unless NAME is "
        "a line that `epochgate audit digest` prints.",
    )
    @click.option(
        "--subject-digest",
        "digests",
        metavar="DIGEST",
        multiple=True,
        callback=_parse_digests,
        help="Only the requests of the caller with this digest, which `epochgate audit digest` "
        "prints. Needs no key. Repeat the option if the logs were written with several keys.",
    )
    @DIGEST_KEYS
    @functools.wraps(command)
    def call(
        *args: object,
        subject: str | None,
        digests: tuple[KeyedDigest, ...],
        digest_keys: tuple[Path, ...],
        **options: Any,  # noqa: ANN401, click's
    ) -> object:
        if subject is not None and digests:
            raise click.UsageError("use --subject or --subject-digest, not both")
        if "tenant" in options:
            options["tenant"] = make_digests("tenant", options["tenant"], digest_keys)
        digests = digests or _printed_digests(subject)
        digests = digests or make_digests("subject", subject, digest_keys)
        return command(*args, subject=digests, **options)

    return call  # type: ignore[return-value]


def make_digests(
    kind: Kind, name: str | None, key_files: Sequence[Path]
) -> tuple[KeyedDigest, ...]:
    """Return the digests that records contain instead of a name, one for each key."""
    if name is None:
        return ()
    if not key_files:
        raise click.UsageError(
            f"--{kind} needs --digest-key, because records contain only keyed digests"
        )
    keys = dict.fromkeys(_read_key(path) for path in key_files)
    try:
        return tuple(digest.make(key, kind, name) for key in keys)
    except ValueError as error:
        raise click.UsageError(str(error)) from None


def check_keys(
    logs: Sequence[Path], digests: Sequence[KeyedDigest], period: Period, kind: Kind = "subject"
) -> KeyCheck:
    """Return what a search for these digests can miss in the logs.

    Raises:
        CliError: logs were written with another key.
    """
    try:
        return key_check.check(
            logs, digests, kind, is_in_period=period.__contains__, progress=progress_reporter()
        )
    except OtherKeyError as error:
        raise CliError(
            f"{error}; give a key or a digest for each of these keys, or leave these records out "
            "with other folders, --since or --until",
            BAD_DATA,
        ) from None
    finally:
        terminal.show_progress("")


def _read_key(path: Path) -> bytes:
    raw = bounded_read.SECRET.read(path)
    try:
        return audit_policy.parse_key(b"".join(saved_text.filled_lines(raw)))
    except ProtocolError as error:
        why = file_kind.mismatch(path, FileKind.HEX_KEY) or error.detail
        raise CliError(f"not a digest key: {path}: {why}", BAD_DATA) from None
