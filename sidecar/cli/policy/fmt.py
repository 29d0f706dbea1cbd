"""`epochgate policy fmt` formats manifests; `epochgate policy schema` prints their schemas."""

import shlex
from pathlib import Path

import click

from sidecar import terminal
from sidecar.cli.options.common_options import EXISTING_PATH, Word
from sidecar.policy.formatter import line_diff
from sidecar.policy.formatter.formatter import UnformattableError, format_manifest
from sidecar.policy.manifests import folders, loader, manifest
from sidecar.policy.manifests.manifest import ResourceError
from sidecar.policy.manifests.schema import KINDS, file_name
from sidecar.policy.manifests.schema import schema as json_schema
from sidecar.runtime.config import yaml_document
from sidecar.runtime.config.problem import ConfigError, Problem
from sidecar.runtime.host import saved_text

_EXAMPLE = """\b
Example:
  epochgate policy fmt -w policy.yaml routes.yaml
  epochgate policy fmt --check policy.yaml routes.yaml
"""
_SCHEMA_EXAMPLE = """\b
Example:
  epochgate policy schema
  epochgate policy schema GatePolicy > gatepolicy.json
"""


@click.command(epilog=_EXAMPLE)
@click.argument("places", metavar="FILE|DIR...", nargs=-1, required=True, type=EXISTING_PATH)
@click.option(
    "--check", is_flag=True, help="List the files that are not formatted, without changing them."
)
@click.option(
    "--diff",
    is_flag=True,
    help="Print what formatting would change, as a unified diff, without changing the files.",
)
@click.option(
    "-w",
    "--write",
    is_flag=True,
    help="Write the formatted text to the files, and list the changed files.",
)
def fmt(places: tuple[Path, ...], *, check: bool, diff: bool, write: bool) -> None:
    """Format policies, route tables, profiles and test cases.

    The command changes the order of keys, the indentation and the quotes of YAML files. It keeps
    all comments. Without options, it prints the formatted text of one file. If a file cannot be
    formatted without losing a value or a comment, the command reports an error and does not change
    the file.

    Exit status 83 with --check or --diff: at least one file is not formatted.
    """
    if write and (check or diff):
        raise click.UsageError("-w cannot be combined with --check or --diff")
    files = folders.find_some(places, list(KINDS))
    if len(files) > 1 and not (check or diff or write):
        raise click.UsageError("several files need one of -w, --check or --diff")
    texts = {file: _formatted(file) for file in files}
    changed = [file for file, new in texts.items() if new != _text(file)]
    if not (check or diff or write):
        terminal.print_document(texts[files[0]])
    for file in changed:
        if write:
            file.write_text(texts[file], encoding="utf-8")
        if diff:
            terminal.print_document(_difference(file, texts[file]))
        elif check or write:
            terminal.print_text(str(file))
    if changed and (check or diff):
        problem = f"{len(changed)} of {len(files)} files are not formatted"
        command = shlex.join(["epochgate", "policy", "fmt", "-w", *map(str, places)])
        raise terminal.CliError(f"{problem}; run: {command}", terminal.DIFFERENT)


@click.command(epilog=_SCHEMA_EXAMPLE)
@click.argument("kind", type=Word(list(KINDS)), required=False)
def schema(kind: str | None) -> None:
    """Print the JSON Schema of a kind of file, for editors.

    The argument is the `kind` of the file, such as GatePolicy. Without an argument, the command
    lists all kinds.
    """
    if kind is None:
        terminal.table(["kind", "schema"], [(known, file_name(known)) for known in KINDS])
    else:
        terminal.print_json(json_schema(kind))


def _text(file: Path) -> str:
    try:
        return yaml_document.decode(manifest.read_file(file), str(file))
    except ConfigError as error:
        raise ResourceError(error.problems) from None


def _formatted(file: Path) -> str:
    manifest.refuse_other_kind(file, *KINDS)
    source = _text(file)
    if loader.built_kind(saved_text.compact_json(source.encode())):
        problem = "is the output of `epochgate policy build`; format the YAML file instead"
        raise ResourceError([Problem("", problem, str(file))])
    kind, _, reader = manifest.parse(file, source.encode())
    reader.raise_problems()
    if kind not in KINDS:
        problem = f"is {kind!r}" if kind else "is missing"
        problem += f", must be one of {', '.join(KINDS)}"
        raise ResourceError([Problem("kind", problem, str(file))])
    try:
        return format_manifest(source, json_schema(kind))
    except UnformattableError as error:
        raise ResourceError([Problem("", f"cannot be formatted: {error}", str(file))]) from None


def _difference(file: Path, new: str) -> str:
    return line_diff.unified(_text(file), new, str(file), f"{file} (fmt)")
