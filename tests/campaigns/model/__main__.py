"""`python -m tests.campaigns.model [NAME ...]`: runs the models and prints a table; see README.md.

NAME is a model (`lease`) or a variant (`lease/pause`); without one, all are run.
"""

import argparse
import tempfile
from pathlib import Path

from tests.campaigns.model import spin
from tests.campaigns.model.spin import MissingToolError, ModelError
from tests.campaigns.model.variants import ALL
from tests.support import long_run
from tests.support.long_run import progress, say, table

USAGE, UNAVAILABLE = 64, 69  # sysexits.h
HEADS = ("model", "variant", "what is different", "expected", "seen", "states", "s")


def main(words, variants=ALL):
    """Exit code 0 when every variant came out as expected; 1 when one did not; 64; 69."""
    parser = argparse.ArgumentParser(prog="python -m tests.campaigns.model")
    parser.add_argument("names", nargs="*", metavar="NAME", help="lease, or lease/pause")
    parser.add_argument("--trail", action="store_true", help="show the steps to each violation")
    chosen = parser.parse_args(words)
    wanted = [one for one in variants if not chosen.names or {one.model, one.id} & {*chosen.names}]
    unknown = {*chosen.names} - {name for one in variants for name in (one.model, one.id)}
    if unknown:
        known = ", ".join(dict.fromkeys(one.model for one in variants))
        progress(f"no model or variant {min(unknown)}; there are {known}")
        return USAGE
    try:
        return _run(wanted, trails=chosen.trail)
    except MissingToolError as error:
        progress(error)
        return UNAVAILABLE
    except ModelError as error:
        progress(error)
        return 1


def _run(variants, *, trails):
    spin.need_tools()
    results = []
    for done, variant in enumerate(variants, start=1):
        progress(f"{done} of {len(variants)}: {variant.id}")
        with tempfile.TemporaryDirectory() as name:
            result = spin.run(variant, Path(name))
            results.append(result)
            if trails and result.broke is not None:
                say(f"\n{variant.id}\n{spin.trail(variant, Path(name))}")
    say(*table(HEADS, *map(_row, results)), "")
    wrong = [result for result in results if not result.as_expected]
    for result in wrong:
        say(f"{result.variant.id}: expected {result.variant.expected}, seen {result.seen}")
    if not wrong:
        say(f"{len(results)} of {len(results)} as expected")
    return 1 if wrong else 0


def _row(result):
    one = result.variant
    figures = (result.states, round(result.seconds, 1))
    return (one.model, one.name, one.about, one.expected, result.seen, *figures)


if __name__ == "__main__":
    long_run.main(main)
