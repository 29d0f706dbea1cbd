"""Break copies of the product, and expect that the conformance checks notice it."""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.campaigns.conformance.breakages.breakage import NOTICED, UNCLEAR
from tests.campaigns.conformance.breakages.rows import BREAKAGES, SUBTLE
from tests.support.paths import ROOT

LIMIT_S = 6  # for a symptom; the slowest one, EG807, takes three times the ttl of 1.5 s


def run(breakage):
    """Run the check of a breakage, print its message, and return the judgement."""
    with tempfile.TemporaryDirectory(prefix="epochgate-breakage-") as folder:
        breakage.copy_product(Path(folder))
        done = subprocess.run(
            [sys.executable, "-m", f"{__package__}.one_check", breakage.check, str(LIMIT_S)],
            cwd=folder, env={**os.environ, "PYTHONPATH": f"{folder}{os.pathsep}{ROOT}"},
            capture_output=True, text=True, check=False,
        )  # fmt: skip
    word, seen = UNCLEAR, done.stderr
    if done.returncode == 0:
        result = json.loads(done.stdout)
        word, seen = breakage.judge(result), result["seen"]
    sys.stdout.write(f"{word:7} {breakage}: {seen}\n")
    sys.stdout.flush()
    return word


def main():
    """Run the chosen breakages and return the exit status."""
    parser = argparse.ArgumentParser(prog=f"python -m {__package__}", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="CHECK[/BREAKAGE]", help="default: all")
    parser.add_argument("--subtle", action="store_true", help="only those that are hard to notice")
    parser.add_argument("--jobs", type=int, default=1, help="fleets at a time (1)")
    options = parser.parse_args()
    rows, names = SUBTLE if options.subtle else BREAKAGES, set(options.names)
    if unknown := names - {name for row in rows for name in (row.check, str(row))}:
        parser.error(f"no such check or breakage: {', '.join(sorted(unknown))}")
    rows = [row for row in rows if not names or names & {row.check, str(row)}]
    with ThreadPoolExecutor(options.jobs) as pool:
        words = dict(zip(rows, pool.map(run, rows), strict=True))
    noticed = sum(word == NOTICED for word in words.values())
    sys.stdout.write(f"{noticed} of {len(rows)} breakages were noticed\n")
    if others := " ".join(str(row) for row in rows if words[row] != NOTICED):
        sys.stdout.write(f'again: make breakages ARGS="{others}"\n')
    return int(noticed < len(rows))


if __name__ == "__main__":
    sys.exit(main())
