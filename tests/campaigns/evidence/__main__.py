"""`make evidence`: campaigns against the audit log; exit status 1 if there was a violation.

make evidence                                        # all of them
make evidence ARGS="tamper --records 1000 --every 7"
"""

import argparse
import random

from tests.campaigns.evidence import disks, faults, interop, kill, syscalls, tamper
from tests.campaigns.evidence.report import Part
from tests.support import long_run
from tests.support.long_run import say, table


def _tamper(chosen, tell, _):
    plan = tamper.Plan(
        records=chosen.records, every=chosen.every, sample=chosen.sample, jobs=chosen.jobs,
        small_every=chosen.every,
    )  # fmt: skip
    return tamper.run(plan, tell)


def _kill(chosen, tell, _):
    tell(f"--seed {chosen.seed}")
    return kill.run(chosen.runs, chosen.seed, tell)


CAMPAIGNS = {
    "tamper": _tamper,
    "syscalls": lambda _, tell, part: syscalls.run(part, tell),
    "faults": lambda _, tell, part: faults.run(part, tell),
    "disks": lambda chosen, tell, part: disks.run(part, tell, chosen.only),
    "kill": _kill,
    "interop": lambda _, tell, part: interop.run(part, tell),
}


def main(words):
    """Return exit status 0 if there was no violation, else 1."""
    chosen = _arguments(words)
    parts = []
    for name in chosen.campaigns or CAMPAIGNS:
        part = Part()
        part.lines = CAMPAIGNS[name](chosen, long_run.timed_progress(name), part)
        parts.append(part)
    rows = [(row.what, row.count, len(row.wrong), row.seen) for part in parts for row in part.lines]
    say(*table(("what was done", "times", "violations", "what was seen"), *rows))
    say(*(f"not done: {why}" for part in parts for why in part.skipped))
    wrong = [why for part in parts for why in part.wrong]
    say(*wrong, f"{len(wrong)} violations" if wrong else "nothing was violated")
    return 1 if wrong else 0


def _arguments(words):
    parser = argparse.ArgumentParser(prog="python -m tests.campaigns.evidence")
    parser.add_argument("campaigns", nargs="*", metavar="CAMPAIGN", help=", ".join(CAMPAIGNS),
                        choices=CAMPAIGNS)  # fmt: skip
    parser.add_argument("--records", type=int, default=10_000, help="tamper: of the large journal")
    parser.add_argument("--every", type=int, default=1, help="tamper: flip one bit of so many")
    parser.add_argument("--sample", type=int, default=400, help="tamper: changes made in full")
    parser.add_argument("--jobs", type=int, default=2, help="processes side by side")
    parser.add_argument("--runs", type=int, default=1000, help="kill: how many")
    parser.add_argument("--seed", type=int, default=random.randrange(2**31), help="kill: of times")
    parser.add_argument("--only", action="append", default=[], help="disks: name of a scene")
    return parser.parse_args(words)


if __name__ == "__main__":
    long_run.main(main)
