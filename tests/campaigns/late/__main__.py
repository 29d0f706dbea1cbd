"""A longer campaign: `python -m tests.campaigns.late --stops 3000`."""

import argparse
import asyncio
import tempfile
from pathlib import Path

from tests.campaigns.late import campaign, transports
from tests.support import long_run
from tests.support.valkey import three_peers


def main(words):
    parser = argparse.ArgumentParser(prog="python -m tests.campaigns.late")
    parser.add_argument("--stops", type=int, default=2000, help="stops, by signal and freezer")
    parser.add_argument("--outside", type=int, default=300, help="of these, at random times")
    parser.add_argument("--delays", type=int, default=60, help="delayed system calls, per kind")
    parser.add_argument("--transport", choices=transports.NAMES, help="default: all of them")
    plan = campaign.Plan(**vars(parser.parse_args(words)))
    with tempfile.TemporaryDirectory() as name, three_peers(Path(name)) as valkeys:
        found = asyncio.run(campaign.run(plan, Path(name), valkeys))
    long_run.say(*found.report())
    total = found.total()
    return 1 if total.broken or not total.late or found.unstamped else 0


if __name__ == "__main__":
    long_run.main(main)
