"""Let one of three peers fail in every way, with and without TLS, under steady requests.

    python -m tests.campaigns.peers                     # all ways; takes some minutes
    python -m tests.campaigns.peers --way silent --tls  # one of them
    python -m tests.campaigns.peers --early             # the peer fails before the fleet starts
    python -m tests.campaigns.peers --measure           # also time the turns of the event loop
    python -m tests.campaigns.peers --source FOLDER     # run another release, for comparison

For each way, a fleet with default settings serves for three times the life of a lease while its
third peer fails. The exit status is 0 if no request was denied.
"""

import argparse
import asyncio
import tempfile
from pathlib import Path

from tests.campaigns.peers import ways
from tests.campaigns.peers.fleet import ROOT
from tests.campaigns.peers.run import Options, run
from tests.support import long_run


def main(words):
    """Run the chosen fleets and print a line for each of them."""
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--way", action="append", help="name of a function in ways.py")
    parser.add_argument("--tls", action=argparse.BooleanOptionalAction, help="only these")
    parser.add_argument("--source", type=Path, default=ROOT, help="tree of the program")
    parser.add_argument("--measure", action="store_true", help="turns of the event loops")
    parser.add_argument("--early", action="store_true", help="fail before the fleet starts")
    # More would disturb each other on a small machine.
    parser.add_argument("--beside", type=int, default=2, help="fleets at a time")
    chosen = parser.parse_args(words)
    known = [(way, tls) for tls in (False, True) for way in ways.ANY]
    known += [(way, True) for way in ways.ONLY_TLS]
    todo = [
        (way, tls)
        for way, tls in known
        if chosen.way in (None, []) or way.__name__ in chosen.way
        if chosen.tls in (None, tls)
    ]
    failed = []
    with tempfile.TemporaryDirectory(prefix="epochgate-peers-") as folder:
        for start in range(0, len(todo), chosen.beside):
            some = todo[start : start + chosen.beside]
            here = Path(folder) / str(start)
            here.mkdir()
            options = Options(source=chosen.source, measures=chosen.measure, early=chosen.early)
            found = asyncio.run(run(here, some, options))
            pairs = zip(some, found, strict=True)
            failed += [chosen_way for chosen_way, result in pairs if not result.served]
            for result in found:
                long_run.say(line(result))
    for way, tls in failed:
        options = f"--way {way.__name__} --{'' if tls else 'no-'}tls{' --early' * chosen.early}"
        long_run.say(f'again: make peers ARGS="{options}"')
    return int(bool(failed))


def line(result):
    """Return the line for one fleet."""
    answers = ", ".join(f"{count} x {what}" for what, count in result.answers.items())
    turns = " and ".join(f"{spent:.1f}" for spent in result.turns_ms)
    return f"{result.way:24} {answers}; {result.beats} beats; {turns} ms; {result.problem}"


if __name__ == "__main__":
    long_run.main(main)
