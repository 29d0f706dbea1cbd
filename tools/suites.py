"""Run suites one after another, each of them once, and print a table of their results.

    python -m tools.suites check            # what each change has to pass
    python -m tools.suites changed          # the long suites for the paths that were changed
    python -m tools.suites full --seed 7    # everything, with this seed for the random suites

A failed suite does not stop the others. The exit status is 0 only if all have run and passed.
"""

import argparse
import os
import random
import shlex
import shutil
import signal
import subprocess
import sys
import time
from dataclasses import dataclass
from fnmatch import fnmatchcase

from tests.support import long_run, programs
from tests.support.paths import ROOT

LIMIT_S = 3600  # ends a suite that hangs
PASSED = "passed"


@dataclass(frozen=True)
class Suite:
    """The arguments of `make`, and the programs without which the suite cannot run."""

    arguments: str
    needs: str = ""


CHECK = {
    "lint, layers, types": Suite("--keep-going --jobs 2 --output-sync types layers lint"),
    "test": Suite("test"),
    "guarantee": Suite("guarantee"),
}
LONG = {
    "demo": Suite("demo"),
    "test-compiled": Suite("test-compiled", "cc"),
    "dist": Suite("dist", "cc helm"),
    "campaigns": Suite("campaigns"),
    "walkthroughs": Suite("walkthroughs"),
    "peers": Suite("peers"),
    "drills": Suite("drills"),
    "breakages": Suite("breakages"),
    "kubernetes": Suite("kubernetes", "kube-apiserver helm"),
    "image": Suite("image", "debootstrap docker-registry runc"),
    "clients": Suite(
        "clients ARGS=--small",  # without large installations such as PyTorch
        "go javac node npm micromamba curl nghttp ss haproxy nginx chromium-headless-shell",
    ),
    "instructions": Suite("instructions", "valgrind"),
    "latency": Suite("latency"),
    "time-limits": Suite("time-limits"),
}
SEEDED = {
    "fresh properties": Suite("test PYTEST_ADDOPTS=--hypothesis-seed={seed}"),
    "fresh simulations": Suite("simulate-long COUNT=500 OPTIONS=--first={seed}"),
    "fresh chaos": Suite("chaos ARGS='--only faults --runs 8 --seed {seed}'"),
    "fresh history": Suite(
        "campaigns TESTS=tests/campaigns/histories EG_TEST_HISTORY_SEEDS={seed}"
    ),
    "fresh requests": Suite("fuzz-differential SEED={seed}"),
}

# The first row with a matching pattern applies. A word is the name of a long suite, or a folder
# below tests/ whose long tests run. A path that no row matches selects all long suites.
_HOT_PATH = "test-compiled instructions latency time-limits"
BY_PATH = {
    "sidecar/gate/proxy/*": f"{_HOT_PATH} clients gate system campaigns/http2 campaigns/proxies",
    "sidecar/audit/* sidecar/core/log/*": (
        f"{_HOT_PATH} audit audit_report cli/audit campaigns/evidence campaigns/histories "
        "campaigns/log_store campaigns/upgrade"
    ),
    "sidecar/core/* sidecar/runtime/* sidecar/gate/* sidecar/authority/*": (
        f"{_HOT_PATH} campaigns peers drills breakages"
    ),
    "sidecar/audit_report/*": "audit_report cli/audit campaigns/histories",
    "sidecar/console/*": "console time-limits",
    "sidecar/kubernetes/* sidecar/cli/cluster/* deploy/* Dockerfile": (
        "kubernetes image walkthroughs system/deploy campaigns/monitoring campaigns/proxies"
    ),
    "sidecar/cli/* sidecar/explain/*": "cli walkthroughs drills campaigns/upgrade",
    "sidecar/deployment/*": "demo deployment walkthroughs breakages campaigns/conformance",
    "sidecar/policy/* policies/*": "policy cli walkthroughs clients campaigns/upgrade",
    "docs/kubernetes/* docs/deploy/* tests/campaigns/kubernetes/*": "kubernetes walkthroughs",
    "docs/* *.md tests/campaigns/walkthroughs/test_*": "walkthroughs",
    "tests/campaigns/image/*": "image",
}


def with_seed(seed):
    return {name: Suite(one.arguments.format(seed=seed)) for name, one in SEEDED.items()}


def _words_for(path):
    for patterns, words in BY_PATH.items():
        if any(fnmatchcase(path, pattern) for pattern in patterns.split()):
            return words.split()
    if fnmatchcase(path, "tests/*/test_*.py") or fnmatchcase(path, "tests/test_*.py"):
        return [path.removeprefix("tests/")] if (ROOT / path).exists() else []
    return list(LONG)


def for_paths(paths):
    """Return the long suites that belong to changed paths."""
    words = {word for path in paths for word in _words_for(path)}
    suites = {name: suite for name, suite in LONG.items() if name in words}
    if (tests := sorted(words - LONG.keys())) and "campaigns" not in suites:
        below = " ".join(f"tests/{word}" for word in tests)
        suites["campaigns"] = Suite(shlex.join(["campaigns", f"TESTS={below}"]))
    return suites


def _git(*arguments):
    done = subprocess.run(["git", *arguments], capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"git {arguments[0]} failed; name a commit with SINCE=COMMIT\n{done.stderr}")
    return done.stdout


def changed_paths(since):
    """Return the paths that differ from a commit, also if they are not committed or not added."""
    since = since or _git("merge-base", "HEAD", "origin/main").strip()
    changed = _git("diff", "-z", "--name-only", "--no-renames", since, "--")
    new = _git("ls-files", "-z", "--others", "--exclude-standard")
    return sorted(set(f"{changed}{new}".split("\0")) - {""})


def _result_of(suite):
    path = programs.search_path()
    if missing := [name for name in suite.needs.split() if not shutil.which(name, path=path)]:
        return f"NOT RUN, missing: {' '.join(missing)}"
    command = ["make", *shlex.split(suite.arguments)]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, process_group=0) as make:
        try:
            return "FAILED" if make.wait(LIMIT_S) else PASSED
        except subprocess.TimeoutExpired:
            return "FAILED, did not end"
        finally:
            if make.poll() is None:
                os.killpg(make.pid, signal.SIGTERM)


def run(suites):
    """Run the suites, print the table, and return the exit status."""
    rows, again = [], []
    for name, suite in suites.items():
        long_run.say("", f"== make {suite.arguments}")
        began = time.monotonic()
        result = _result_of(suite)
        rows.append((name, result, round(time.monotonic() - began)))
        if result != PASSED:
            again.append(f"  make {suite.arguments}")
    total = ("all", "FAILED" if again else PASSED, sum(seconds for *_, seconds in rows))
    long_run.say("", *long_run.table(("suite", "result", "seconds"), *rows, total))
    if again:
        long_run.say("", "These commands run the suites that did not pass:", *again)
    return int(bool(again))


def main(words):
    parser = argparse.ArgumentParser(
        prog="python -m tools.suites",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("which", choices=("check", "changed", "full"))
    parser.add_argument("--since", metavar="COMMIT", help="default: where HEAD left origin/main")
    parser.add_argument("--seed", type=int, default=random.randrange(2**31), help="default: drawn")
    parser.add_argument("--list", action="store_true", help="print the commands, and run none")
    chosen = parser.parse_args(words)
    if chosen.which == "changed":
        suites = for_paths(changed_paths(chosen.since))
    else:
        suites = CHECK if chosen.which == "check" else CHECK | LONG | with_seed(chosen.seed)
    if not suites:
        long_run.say("No changed path has a long suite, so none has run.")
        return 0
    if chosen.list:
        long_run.say(*(f"make {suite.arguments}" for suite in suites.values()))
        return 0
    return run(suites)


if __name__ == "__main__":
    long_run.main(main)
