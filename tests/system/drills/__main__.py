"""Cause incidents in real fleets under load, and end them with the commands of the runbooks.

    python -m tests.system.drills                   # all drills
    python -m tests.system.drills peer-lost         # the drills of one runbook entry
    python -m tests.system.drills peer-lost/empty   # one drill
    python -m tests.system.drills --keep FOLDER     # keep the logs and a transcript of each drill

The exit status is 1 if a drill failed or exceeded its limit. See tests/system/drills/README.md.
"""

import argparse
import os
import tempfile
from pathlib import Path

from tests.support import long_run
from tests.system.drills.harness import runner, scripts

LEGEND = """
Times are seconds, for the sidecar that denied longest. `closed`: the gate had to be closed.
`denied`: requests were denied that could have been served."""


def main(words):
    """Run the chosen drills and print their table."""
    parser = argparse.ArgumentParser(
        prog="python -m tests.system.drills",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    jobs = len(os.sched_getaffinity(0))  # more would take CPU time from each other's leases
    parser.add_argument("names", nargs="*", metavar="NAME", help="runbook entry or single drill")
    parser.add_argument("--list", action="store_true", help="list the drills and run none")
    parser.add_argument("--jobs", type=int, default=jobs, help=f"drills at a time ({jobs})")
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="run the fleets here")
    parser.add_argument("--save", type=Path, metavar="FILE", help="write the table to this file")
    chosen = parser.parse_args(words)
    selected = _select(parser, chosen.names)
    if chosen.list:
        long_run.say(*(script.name for script in selected))
        return 0
    with tempfile.TemporaryDirectory(prefix="epochgate-drills-") as temporary:
        base = (chosen.keep or Path(temporary)).resolve()
        base.mkdir(parents=True, exist_ok=True)
        results = runner.run(selected, base, chosen.jobs)
    lines = [*runner.table(results), LEGEND]
    long_run.say(*lines)
    if chosen.save:
        chosen.save.write_text("\n".join(lines) + "\n")
    if failed := " ".join(result.script.name for result in results if result.figures.problems):
        long_run.say(f'again: make drills ARGS="--keep build/drills {failed}"')
    return int(bool(failed))


def _select(parser, names):
    known = scripts.find_all()
    chosen = {} if names else dict(known)
    for name in names:
        matching = {key: one for key, one in known.items() if f"{key}/".startswith(f"{name}/")}
        if not matching:
            parser.error(f"no drill is called {name!r}; --list shows all")
        chosen |= matching
    return list(chosen.values())


if __name__ == "__main__":
    long_run.main(main)
