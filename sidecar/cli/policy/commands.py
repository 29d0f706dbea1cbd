"""`epochgate policy`: check, test and build policies and route tables before an epoch names them.

These commands use no signing key, and only `publish` writes to peers. `epoch issue` signs the
digest of the bytes that `build` writes.
"""

import gc
import importlib
import os
import shlex
from collections.abc import Sequence
from functools import partial
from pathlib import Path

import click

from sidecar import terminal
from sidecar.cli.options.common_options import EXISTING_FILE, EXISTING_PATH, FILE, output_option
from sidecar.cli.policy import coverage
from sidecar.core import canonical
from sidecar.policy import name_warnings, openapi
from sidecar.policy.manifests import folders, loader, manifest, unmatchable_rules
from sidecar.policy.manifests.case import KIND
from sidecar.policy.manifests.loader import load, load_policy, load_routes
from sidecar.policy.manifests.manifest import ResourceError
from sidecar.policy.testing import cases
from sidecar.policy.testing.cases import Result, Suite
from sidecar.runtime.config.problem import Problem
from sidecar.runtime.host import file_kind
from sidecar.runtime.host.file_kind import FileKind

__all__ = ["load_policy", "load_routes", "policy"]

_TEST_EXAMPLES = """\b
Examples:
  epochgate policy test cases.yaml
  epochgate examples policies --out .
  epochgate policy test policies
  epochgate policy test policies/cases/openai.yaml --policy policy.yaml
"""

# Command -> its module. These modules are imported only when their command runs, because clients of
# peers and readers of logs take longer to import than everything else.
_OBJECTS_PER_COLLECTION = 500_000
_LAZY_COMMANDS = {
    "bench": "sidecar.cli.policy.bench",
    "diff": "sidecar.cli.policy.diff.commands",
    "explain": "sidecar.cli.policy.explain",
    "fmt": "sidecar.cli.policy.fmt",
    "publish": "sidecar.cli.policy.publish",
    "replay": "sidecar.cli.policy.replay.commands",
    "schema": "sidecar.cli.policy.fmt",
    "show": "sidecar.cli.policy.show",
}


class _LazyGroup(click.Group):
    """Imports the module of a command when the command is needed."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return sorted([*super().list_commands(ctx), *_LAZY_COMMANDS])

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if cmd_name not in _LAZY_COMMANDS:
            return super().get_command(ctx, cmd_name)
        found: click.Command = getattr(importlib.import_module(_LAZY_COMMANDS[cmd_name]), cmd_name)
        return found


@click.group(cls=_LazyGroup)
@click.pass_context
def policy(context: click.Context, /) -> None:
    """Check, test, compare and publish policies and route tables."""
    if context.invoked_subcommand != "bench":
        # A large file becomes a million objects, and searching them for garbage again and again
        # would take half of the time.
        context.call_on_close(partial(gc.set_threshold, *gc.get_threshold()))
        gc.set_threshold(_OBJECTS_PER_COLLECTION)


@policy.command(epilog="\b\nExample:\n  epochgate policy check policy.yaml routes.yaml")
@click.argument("places", metavar="FILE|DIR...", nargs=-1, required=True, type=EXISTING_PATH)
@output_option
def check(places: tuple[Path, ...], output: str) -> None:
    """Check policies, route tables and profiles for mistakes.

    The command reports all mistakes at once, each with its line and column. If you give a folder,
    the command checks all its .yaml and .yml files. It skips files of other kinds, and folders
    named `invalid`.

    The command also warns about rules and budgets that do not limit models or tools as they seem
    to. Give the route table together with its policy to get all of these warnings.
    """
    loaded: dict[Path, tuple[str, bytes]] = {}
    rows: list[dict[str, object]] = []
    problems: list[Problem] = []
    for file in folders.find_some(places, loader.KINDS):
        try:
            kind, raw = loaded[file] = load(file)
        except ResourceError as error:
            problems += error.problems
        else:
            rows.append({"file": str(file), "kind": kind, **_size_and_digest(raw)})
    for file, warning in name_warnings.of_files(loaded):
        terminal.print_text(f"warning: {file}: {warning}", err=True)
    if rows:
        _print_rows(rows, output)
    if problems:
        raise ResourceError(problems)


@policy.command(epilog=_TEST_EXAMPLES)
@click.argument("places", metavar="FILE|DIR...", nargs=-1, required=True, type=EXISTING_PATH)
@click.option(
    "--policy",
    "policy_file",
    type=EXISTING_FILE,
    help="Policy to test.  [default: spec.policies of the test cases]",
)
@click.option(
    "--routes",
    "routes_file",
    type=EXISTING_FILE,
    help="Route table to use.  [default: spec.routes of the test cases]",
)
@click.option(
    "--openapi",
    "openapi_file",
    type=EXISTING_FILE,
    help="OpenAPI description of your server, in JSON. Each of its operations must be "
    "permitted, or listed under leftOut in spec.servers.",
)
@click.option(
    "--fail-on-empty", is_flag=True, help="Exit with status 2 if the files contain no test case."
)
@click.option(
    "--coverage",
    "covering",
    is_flag=True,
    help="List untested rules and expressions. A rule counts as tested if it decides a test case. "
    "An expression is tested if it is true in one test case and false in another.",
)
@click.option(
    "--threshold",
    type=click.FloatRange(0, 100),
    metavar="PERCENT",
    help="Minimum test coverage of each policy, in percent. If the coverage of a policy "
    "is lower, the command exits with status 2.",
)
@output_option
def test(
    places: tuple[Path, ...],
    *,
    policy_file: Path | None,
    routes_file: Path | None,
    openapi_file: Path | None,
    fail_on_empty: bool,
    covering: bool,
    threshold: float | None,
    output: str,
) -> None:
    """Run the test cases in GatePolicyTest files.

    A test case fails if the decision differs from the expected decision. If you give a folder, the
    command runs the test cases in all its .yaml and .yml files. It skips files of other kinds, and
    folders named `invalid`.

    Exit status 2: a test case failed.
    """
    suites = _suites(places, policy_file, routes_file)
    results = [result for suite in suites for result in cases.run(suite)]
    if openapi_file is not None:
        operations = openapi.read(openapi_file)
        results += [result for suite in suites for result in cases.compare(suite, operations)]
    undecided = cases.undecided_rules(suites, results)
    coverages = coverage.measure(suites) if covering or threshold is not None else []
    if output == "json":
        terminal.print_json({**_as_json(results, undecided), **coverage.as_json(coverages)})
    else:
        _show_results(results, undecided)
        coverage.show(coverages)
    failed = sum(not result.passed for result in results)
    if failed:
        raise terminal.CliError(f"{failed} of {len(results)} cases failed", terminal.TESTS_FAILED)
    if fail_on_empty and not results:
        raise terminal.CliError(
            "no test case found; give a GatePolicyTest file", terminal.TESTS_FAILED
        )
    for item in coverages:
        if threshold is not None and item.percent < threshold:
            problem = f"{item.file}: coverage is {item.percent:.1f}%, less than {threshold:g}%"
            raise terminal.CliError(f"{problem}; --coverage lists the rest", terminal.TESTS_FAILED)


@policy.command(epilog="\b\nExample:\n  epochgate policy build policy.yaml --out policy.json")
@click.argument("file", type=EXISTING_FILE)
@click.option("--out", required=True, type=FILE, help="File to write the canonical JSON to.")
@output_option
def build(file: Path, out: Path, output: str) -> None:
    """Convert a policy, route table or profile to canonical JSON.

    Sidecars read these files as canonical JSON. The command also prints the SHA-256 digest of the
    output. An epoch refers to the file by this digest.
    """
    kind, raw = load(file, maybe_signed=True)
    unmatchable_rules.print_warnings(file, raw)
    out.write_bytes(raw)
    _print_rows([{"file": str(out), "kind": kind, **_size_and_digest(raw)}], output)


def _size_and_digest(raw: bytes) -> dict[str, object]:
    return {"bytes": len(raw), "sha256": canonical.digest(raw)}


def _print_rows(rows: Sequence[dict[str, object]], output: str) -> None:
    if output == "json":
        terminal.print_json(rows)
    else:
        terminal.table(list(rows[0]), [list(row.values()) for row in rows])


def _suites(
    places: Sequence[Path], policy_file: Path | None, routes_file: Path | None
) -> list[Suite]:
    suites: list[Suite] = []
    problems: list[Problem] = []
    for file in folders.find(places, [KIND]):
        try:
            suite = cases.load(file, policy_file, routes_file)
        except ResourceError as error:
            problems += error.problems
            continue
        if suite is not None:
            suites.append(suite)
        elif file in places:
            problems.append(_without_cases(file))
        else:
            problems.append(folders.unknown_kind(file))
    if problems:
        raise ResourceError(list(dict.fromkeys(problems)))
    return suites


def _without_cases(file: Path) -> Problem:
    """Return what to run instead of `policy test` for a file that has no test cases."""
    found = file_kind.recognize(file)
    if found is not FileKind.POLICY and found is not FileKind.ROUTES:
        if other := file_kind.mismatch(file, FileKind.CASES):
            return Problem("", other, str(file))
        kind, root, _ = manifest.parse(file, manifest.read_file(file))
        return loader.wrong_kind(file, kind, root, KIND)
    stem = file.name.partition(".")[0]
    nearby = (file.parent / name for name in (f"cases/{stem}.yaml", "cases.yaml"))
    suite = next(
        (one for one in nearby if file_kind.recognize(one) is FileKind.CASES), "CASES_FILE"
    )
    option = "--policy" if found is FileKind.POLICY else "--routes"
    command = shlex.join(["epochgate", "policy", "test", str(suite), option, str(file)])
    problem = f"is {found.title}; give the file with the test cases (kind {KIND}): {command}"
    return Problem("", problem, str(file))


def _show_results(results: Sequence[Result], undecided: Sequence[tuple[Path, str]]) -> None:
    if results:
        terminal.table(
            ["result", "policy", "case", "expected", "found"],
            [
                (_word(r), os.path.normpath(r.policy), r.case.name, r.case.expected, r.actual)
                for r in results
            ],
        )
    for file, rule in undecided:
        terminal.print_text(f"no test case is decided by: {os.path.normpath(file)}: rule {rule}")
    passed = sum(result.passed for result in results)
    terminal.print_text(f"{passed} of {len(results)} cases passed")


def _as_json(results: Sequence[Result], undecided: Sequence[tuple[Path, str]]) -> dict[str, object]:
    return {
        "cases": [
            {
                "result": _word(r),
                "file": str(r.file),
                "policy": str(r.policy),
                "case": r.case.name,
                "expected": str(r.case.expected),
                "found": str(r.actual),
            }
            for r in results
        ],
        "undecided": [{"policy": str(file), "rule": rule} for file, rule in undecided],
    }


def _word(result: Result) -> str:
    return "pass" if result.passed else "FAIL"
