"""Runs decoders under libFuzzer, each in its own process. `python -m tests.system.fuzz` starts it.

    python -m tests.system.fuzz.engine NAME [arguments of libFuzzer]     one run
    python -m tests.system.fuzz.engine                                   one for each line of input

It is a separate module because libFuzzer ends its process, and because the code under test has to
be imported through the hook that measures the coverage. That import takes many seconds, so the
second form does it once, and forks for each run.
"""

import importlib
import os
import shlex
import sys
from functools import partial

from tests.support.long_run import say
from tests.system.fuzz import budgets

MEASURED = ["sidecar", "yaml"]
ENDED = "the run has ended"


def main(words: list[str]) -> None:
    """Do the run that the words describe or, without words, the runs of the input."""
    # Imported by name, because it is installed only for `make fuzz`.
    atheris = importlib.import_module("atheris")
    with atheris.instrument_imports(include=MEASURED):
        targets = importlib.import_module("tests.system.fuzz.targets")

    def fuzz(name: str, *options: str) -> None:
        """Run the fuzzer. This never returns, because libFuzzer exits."""
        target = targets.TARGETS[name]
        for data in target.seeds():  # lazily created objects are created before the measurement
            target.check(data)
        # To merge, libFuzzer starts itself again through a shell, with this command.
        again = shlex.join([sys.executable, "-m", "tests.system.fuzz.engine", name])
        budgets.limit_memory()
        atheris.Setup([again, *options], partial(budgets.check, target.check))
        atheris.Fuzz()

    if words:
        fuzz(*words)
    for line in sys.stdin:
        # The fork must exit as an interpreter does, because libFuzzer then writes its finding.
        if (run := os.fork()) == 0:
            fuzz(*shlex.split(line))
        os.waitpid(run, 0)
        say("", ENDED)


if __name__ == "__main__":
    main(sys.argv[1:])
