"""Run drills, several at a time, and make the table of their results."""

import math
import tempfile
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from sidecar.cli.main import COMMANDS
from tests.support import long_run
from tests.system.drills.harness.drill import Drill
from tests.system.drills.harness.members import SHIFTED_CLOCK
from tests.system.drills.harness.scripts import Script, must_follow_runbook
from tests.system.drills.harness.verdict import AFTER_COMMAND_S, Figures
from tests.system.integration.forks import SIDECAR, Forks

HEAD = ("incident", "requests", "closed", "denied", "after the command", "limit", "result")


@dataclass
class Result:
    """The figures of one drill.

    Attributes:
        skipped: What this machine lacks for the drill.
    """

    script: Script
    figures: Figures
    skipped: str = ""

    @property
    def word(self):
        if self.figures.problems:
            return "FAILED"
        if self.skipped:
            return f"skipped: {self.skipped}"
        return "ok"

    @property
    def limit(self):
        if self.script.is_new_root:
            return "none (new root)"
        is_outage = self.figures.after_command_s is not None
        return f"{AFTER_COMMAND_S} s after the command" if is_outage else "0 s denied"


def start_forks():
    """Start the server of forks, with all commands imported."""
    commands = [place.partition(":")[0] for place, _ in COMMANDS.values()]
    return Forks([SHIFTED_CLOCK, *SIDECAR, "sidecar.authority.run", *commands])


def run_one(script, base, forks):
    """Run a drill in a new folder below `base`."""
    began = time.monotonic()
    folder = Path(tempfile.mkdtemp(prefix=f"{script.name.replace('/', '-')}-", dir=base))
    problems, skipped = [], ""
    with closing(Drill(script.name, folder, forks)) as drill:
        try:
            script.play(drill)
            drill.expect_serving()
            if must_follow_runbook(script):
                assert drill.has_followed_runbook, "call follow_runbook()"
        except pytest.skip.Exception as skip:
            skipped = skip.msg
        except Exception as error:  # noqa: BLE001 (the other drills go on)
            problems.append(_describe(error))
        figures = drill.figures(math.inf if script.is_new_root else AFTER_COMMAND_S)
    if not (figures.requests or problems or skipped):
        problems.append("no sidecar was under load")
    figures.problems[:0] = problems
    result = Result(script, figures, skipped)
    took = f"{script.name}: {result.word} after {time.monotonic() - began:.0f} s"
    long_run.progress(took, *(f"  {problem}" for problem in figures.problems))
    return result


def _describe(error):
    frames = traceback.extract_tb(error.__traceback__)
    frame = next((one for one in reversed(frames) if "/incidents/" in one.filename), frames[-1])
    place = f"{Path(frame.filename).name}:{frame.lineno}"
    return f"{place}: {frame.line}\n    {type(error).__name__}: {error}"


def run(scripts, base, jobs):
    """Run each drill once, and return the results."""
    with closing(start_forks()) as forks:
        pool = ThreadPoolExecutor(jobs)
        try:
            return list(pool.map(lambda script: run_one(script, base, forks), scripts))
        finally:
            pool.shutdown(cancel_futures=True)


def table(results):
    """Return the lines of a Markdown table."""
    return long_run.table(HEAD, *map(_row, results))


def _row(result):
    figures = result.figures
    times = (figures.closed_s, figures.denied_s, figures.after_command_s)
    seconds = [None if one is None else math.ceil(round(one * 10, 6)) / 10 for one in times]
    return result.script.name, figures.requests, *seconds, result.limit, result.word
