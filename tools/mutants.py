"""Remove one condition at a time from a module, and list which tests notice it.

    make mutants ARGS="sidecar/core/lease/quorum.py"
    make mutants ARGS="sidecar/core/follower/round.py --second tests/system/simulation"

Two groups of tests run for each change. By default the first group is the test file of the module's
name, and the second group is all other tests of its folder. A test may be removed when no condition
is noticed by it alone. A condition that neither group notices has no test.

The exit status is 1 if a condition was noticed by neither group.
"""

import argparse
import ast
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from queue import SimpleQueue

from tests.support.paths import ROOT

LIMIT_S = 300
FOLDERS = ("sidecar", "tests", "tools", "policies", "docs", "deploy")


def conditions(text):
    """Yield each condition as (node, replacement): the change that makes it have no effect."""
    for node in ast.walk(ast.parse(text)):
        match node:
            case ast.If(test=test) | ast.IfExp(test=test):
                yield test, "False"
            case ast.BoolOp(op=ast.And(), values=values):
                yield from ((value, "True") for value in values)
            case ast.BoolOp(values=values):
                yield from ((value, "False") for value in values)


def without(text, node, replacement):
    """Return the text with the source of one node replaced."""
    lines = text.encode().splitlines(keepends=True)
    before = b"".join(lines[: node.lineno - 1]) + lines[node.lineno - 1][: node.col_offset]
    after = lines[node.end_lineno - 1][node.end_col_offset :] + b"".join(lines[node.end_lineno :])
    return (before + replacement.encode() + after).decode()


def notices(folder, tests):
    """Return whether one of the tests fails in a copy of the project."""
    command = (sys.executable, "-B", "-m", "pytest", "-qx", "-p", "no:cacheprovider", *tests)
    try:
        run = subprocess.run(command, cwd=folder, capture_output=True, timeout=LIMIT_S, check=False)
    except subprocess.TimeoutExpired:
        return True
    if run.returncode not in (0, 1, 2):  # passed, failed, or could not be imported
        raise SystemExit(run.stdout.decode() + run.stderr.decode())
    return run.returncode != 0


def copies(count, scratch) -> Iterator[Path]:
    """Yield copies of the project, without bytecode: it would hide a change of the same length."""
    for number in range(count):
        copy = Path(scratch, str(number))
        for folder in FOLDERS:
            shutil.copytree(ROOT / folder, copy / folder, ignore=shutil.ignore_patterns("*.pyc"))
        for file in ("pyproject.toml", "README.md"):
            shutil.copy(ROOT / file, copy)
        yield copy


def arguments():
    parser = argparse.ArgumentParser(
        prog="python -m tools.mutants", description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )  # fmt: skip
    parser.add_argument("module", type=Path, help="a file below sidecar/")
    parser.add_argument("--first", nargs="+", help="tests of the first group")
    parser.add_argument("--second", nargs="+", help="tests of the second group")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="runs at a time")
    return parser.parse_args()


def main():
    chosen = arguments()
    module = chosen.module.resolve().relative_to(ROOT)
    own = Path("tests", *module.parts[1:-1], f"test_{module.name}")
    first = chosen.first or [str(own)]
    second = chosen.second or [str(own.parent), f"--ignore={own}"]
    text = (ROOT / module).read_text("utf-8")
    free: SimpleQueue = SimpleQueue()

    def result(change):
        copy = free.get()
        (copy / module).write_text(without(text, *change), "utf-8")
        seen = notices(copy, first), notices(copy, second)
        free.put(copy)
        return change[0], seen

    missed = 0
    with tempfile.TemporaryDirectory() as scratch, ThreadPoolExecutor(chosen.jobs) as pool:
        for copy in copies(chosen.jobs, scratch):
            free.put(copy)
        changes = sorted(conditions(text), key=lambda change: change[0].lineno)
        print(f"{module}: {len(changes)} conditions\n line  first  second  without", flush=True)
        for node, seen in pool.map(result, changes):
            marks = ["yes" if one else "-" for one in seen]
            source = " ".join(ast.unparse(node).split())
            print(f"{node.lineno:5}  {marks[0]:5}  {marks[1]:6}  {source[:80]}", flush=True)
            missed += not any(seen)
    print(f"{missed} of {len(changes)} were noticed by neither group")
    sys.exit(missed > 0)


if __name__ == "__main__":
    main()
