"""Remove one condition at a time from modules, and list which tests notice it.

    make mutants ARGS="sidecar/core/lease"
    make mutants ARGS="sidecar/core/follower/round.py --second tests/system/simulation"

Two groups of tests run for each change. By default the first group is the test file of the module's
name, and the second group is all other tests of its folder. A test may be removed when no condition
is noticed by it alone. A condition that neither group notices has no test.

All tests run once without a change; those that fail are named and left out. For each condition,
only the tests run again in which its removal can have an effect, up to the first one that fails or
hangs. If tests share a fixture or a cache, its conditions count for the test that filled it.

The exit status is 1 if a condition was noticed by neither group.
"""

import argparse
import ast
import importlib.util
import json
import marshal
import os
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections import defaultdict, deque
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[1]
UNCHANGED_LIMIT_S = 300
# With a change, a test hangs if it takes this many times as long as without, and the margin more.
SLOWER, MARGIN_S = 3, 10
OPTIONS = ("-qq", "--tb=short", "-p", "no:cacheprovider", "-o", "faulthandler_timeout=0")
WITHOUT_EFFECTS = ("len", "isinstance")
# The changed modules call this one, also in the processes that a test starts.
PROBE = """
import os

removed = int(os.environ.get("EG_TEST_MUTANT", -1))
noted = set()

def saw(number, value, replacement):
    if removed < 0 and value is not replacement:
        line = f"{number} {os.environ.get('PYTEST_CURRENT_TEST', '')}\\n"
        if line not in noted:
            try:
                with open(os.path.dirname(__file__) + "/reached", "ab", 0) as file:
                    file.write(line.encode())
                noted.add(line)
            except OSError:  # some tests use up all descriptors
                pass
    return value
"""


@dataclass
class Condition:
    """One condition of a module. Its number is its place in the list of all conditions."""

    module: Path
    line: int
    source: str


def conditions(tree):
    """Yield each condition as (node, replacement): the value that makes it have no effect."""
    for node in ast.walk(tree):
        match node:
            case ast.If(test=test) | ast.IfExp(test=test):
                yield test, False
            case ast.BoolOp(op=operator, values=values):
                yield from ((value, isinstance(operator, ast.And)) for value in values)


def has_effects(condition):
    """Return whether it can matter that a condition is evaluated, whatever its value."""
    return any(
        isinstance(node, ast.NamedExpr | ast.Await | ast.Yield)
        or (isinstance(node, ast.Call) and ast.unparse(node.func) not in WITHOUT_EFFECTS)
        for node in ast.walk(condition)
    )


def prepare(module, first_number):
    """Write bytecode in which each condition can be removed by its number. Return the conditions.

    The source stays as it is. Python does not compare this kind of bytecode with it.
    """
    tree = ast.parse((ROOT / module).read_text("utf-8"))
    found = sorted(conditions(tree), key=lambda one: one[0].lineno)
    listed = [Condition(module, node.lineno, ast.unparse(node)) for node, _ in found]
    switches = {}
    for number, (node, replacement) in enumerate(found, first_number):
        probe, same = "__import__('mutant_probe')", ... if has_effects(node) else replacement
        text = f"{replacement} if {probe}.removed == {number} else {probe}.saw({number}, 0, {same})"
        switch = ast.parse(text, mode="eval").body
        for part in ast.walk(switch):
            ast.copy_location(part, node)
        switch.orelse.args[1] = node
        switches[node] = switch

    class Switches(ast.NodeTransformer):
        def visit(self, node):
            return switches.get(self.generic_visit(node), node)

    code = compile(Switches().visit(tree), ROOT / module, "exec")
    cache = Path(importlib.util.cache_from_source(ROOT / module))
    cache.parent.mkdir(parents=True, exist_ok=True)
    unchecked = (1).to_bytes(4, "little") + bytes(8)  # PEP 552
    cache.write_bytes(importlib.util.MAGIC_NUMBER + unchecked + marshal.dumps(code))
    return listed


class Fork:
    """Calls a function in a new process group. It has failed unless the function returns true."""

    def __init__(self, function, *arguments):
        self._folder = tempfile.mkdtemp()
        self._pid = os.fork()
        if not self._pid:
            try:
                os.setsid()
                signal.signal(signal.SIGTERM, signal.SIG_DFL)
                tempfile.tempdir = os.environ["TMPDIR"] = self._folder
                os._exit(not function(*arguments))
            except BaseException:  # noqa: BLE001 - a fork must not return to its caller
                traceback.print_exc()
                os._exit(1)

    def failed(self):
        """Wait for the end, and return whether it has failed."""
        try:
            return os.waitpid(self._pid, 0)[1] != 0
        finally:
            self.end()

    def end(self):
        """End the process and those that it has started, and remove their files."""
        with suppress(ProcessLookupError):
            os.killpg(self._pid, signal.SIGKILL)
        shutil.rmtree(self._folder, ignore_errors=True)


class Mutants:
    """A plugin of pytest that runs the collected tests in forks, so they are imported only once."""

    def __init__(self, listed, groups, scratch, jobs):
        self.missed = 0
        self._listed, self._groups, self._scratch, self._jobs = listed, groups, scratch, jobs
        self._seconds = {}  # of each test that passes without a change
        self._reached = defaultdict(set)  # the tests of each condition; "" stands for the imports

    def pytest_report_teststatus(self):
        return "", "", ""  # no output for single tests

    def pytest_runtestloop(self, session):
        if session.testsfailed:
            raise session.Interrupted("the tests cannot be imported")
        if Fork(self._run_unchanged, session).failed():
            raise session.Interrupted("the tests hang or crash without a change")
        self._seconds = json.loads((self._scratch / "seconds").read_text())
        for line in (self._scratch / "reached").read_text("utf-8").splitlines():
            number, _, test = line.partition(" ")
            self._reached[int(number)].add(test.rpartition(" (")[0])
        self._print(self._results(session))
        return True

    def _print(self, results):
        for module in self._groups:
            own = [one for one in self._listed if one.module == module]
            print(f"{module}: {len(own)} conditions\n line  first  second  without", flush=True)
            for one in own:
                seen = next(results), next(results)
                first, second = ("yes" if noticed else "-" for noticed in seen)
                print(f"{one.line:5}  {first:5}  {second:6}  {one.source[:80]}", flush=True)
                self.missed += not any(seen)
        print(f"{self.missed} of {len(self._listed)} were noticed by neither group")

    def _results(self, session):
        """Yield for each condition whether the first group notices it, then the second."""
        passing = [item for item in session.items if item.nodeid in self._seconds]
        passing.sort(key=lambda item: self._seconds[item.nodeid])
        running = deque()
        try:
            for number, condition in enumerate(self._listed):
                reached = self._reached[number]
                left = [item for item in passing if item.nodeid in reached or "" in reached]
                for places in self._groups[condition.module]:
                    group = [item for item in left if is_in(item.nodeid, places)]
                    left = [item for item in left if not is_in(item.nodeid, places)]
                    running.append(Fork(self._run_without, number, group))
                    if len(running) >= self._jobs:
                        yield running.popleft().failed()
            while running:
                yield running.popleft().failed()
        finally:
            for fork in running:
                fork.end()

    def _run_unchanged(self, session):
        seconds = {}
        for item, following in zip(session.items, [*session.items[1:], None], strict=True):
            began_s = time.perf_counter()
            if passes(item, following, UNCHANGED_LIMIT_S):
                seconds[item.nodeid] = time.perf_counter() - began_s
            else:
                print(f"fails without a change: {item.nodeid}", file=sys.stderr, flush=True)
        (self._scratch / "seconds").write_text(json.dumps(seconds))
        return True

    def _run_without(self, number, items):
        if not items:
            return True
        os.environ["EG_TEST_MUTANT"] = str(number)
        importlib.import_module("mutant_probe").removed = number
        limits_s = [SLOWER * self._seconds[item.nodeid] for item in items]
        if "" in self._reached[number]:  # the modules have to be imported again
            names = Path(tempfile.gettempdir(), "tests")
            names.write_text("\n".join(item.nodeid for item in items), "utf-8")
            os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
            os.dup2(1, 2)
            signal.alarm(round(sum(limits_s)) + UNCHANGED_LIMIT_S)
            os.execv(sys.executable, [sys.executable, "-m", "pytest", "-x", *OPTIONS, f"@{names}"])
        items[0].config.option.maxfail = 1  # so that pytest ends all fixtures after a failure
        runs = zip(items, [*items[1:], None], limits_s, strict=True)
        return all(passes(item, following, limit_s + MARGIN_S) for item, following, limit_s in runs)


def passes(item, following, limit_s):
    """Run a test, and return whether it passes. At the time limit, this process ends."""
    failures = item.session.testsfailed
    signal.alarm(round(limit_s))
    item.ihook.pytest_runtest_protocol(item=item, nextitem=following)
    return item.session.testsfailed == failures


def is_in(test, places):
    """Return whether a test is in one of these folders or files, or is one of these tests."""
    return f"{test}/".startswith(tuple(one + end for one in places for end in ("/", "::", "[")))


def groups_of(module, chosen):
    """Return the folders, files and tests of both groups. A test in both counts for the first."""
    own = Path("tests", *module.parts[1:-1], f"test_{module.name}")
    first = chosen.first or [place for place in [own] if place.exists()]
    return [
        [os.path.relpath(one) for one in group] for group in (first, chosen.second or [own.parent])
    ]


def arguments():
    parser = argparse.ArgumentParser(
        prog="python -m tools.mutants", description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )  # fmt: skip
    parser.add_argument("module", type=Path, nargs="+", help="a file or a folder below sidecar/")
    parser.add_argument("--first", nargs="+", help="tests of the first group")
    parser.add_argument("--second", nargs="+", help="tests of the second group")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="runs at a time")
    chosen = parser.parse_args()
    if missing := [path for path in chosen.module if not path.exists()]:
        parser.error(f"{missing[0]} does not exist")
    return chosen


def main():
    chosen = arguments()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    files = [
        file.resolve().relative_to(ROOT)
        for path in chosen.module
        for file in (sorted(path.rglob("[!_]*.py")) if path.is_dir() else [path])
    ]
    groups = {module: groups_of(module, chosen) for module in files}
    places = sorted({place for both in groups.values() for group in both for place in group})
    places = [one for one in places if not is_in(one, set(places) - {one})]
    with tempfile.TemporaryDirectory() as folder:
        scratch = Path(folder)
        (scratch / "mutant_probe.py").write_text(PROBE)
        (scratch / "reached").touch()
        sys.path.append(folder)
        os.environ["PYTHONPATH"] = os.pathsep.join([str(ROOT), folder])
        sys.pycache_prefix = os.environ["PYTHONPYCACHEPREFIX"] = str(scratch / "bytecode")
        listed = []
        for module in groups:
            listed += prepare(module, len(listed))
        mutants = Mutants(listed, groups, scratch, chosen.jobs)
        status = pytest.main([*OPTIONS, *places], plugins=[mutants])
    sys.exit(status or mutants.missed > 0)


if __name__ == "__main__":
    main()
