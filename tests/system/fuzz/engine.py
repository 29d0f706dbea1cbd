"""Runs one decoder in one process under libFuzzer. `python -m tests.system.fuzz` starts it.

    python -m tests.system.fuzz.engine NAME [arguments of libFuzzer]

It is a separate module because libFuzzer ends its process, and because the code under test has to
be imported through the hook that measures the coverage.
"""

import importlib
import shlex
import sys
from functools import partial

from tests.system.fuzz import budgets

MEASURED = ["sidecar", "yaml"]


def main(words: list[str]) -> None:
    """Run the fuzzer. This never returns, because libFuzzer exits."""
    # Imported by name, because it is installed only for `make fuzz`.
    atheris = importlib.import_module("atheris")
    with atheris.instrument_imports(include=MEASURED):
        targets = importlib.import_module("tests.system.fuzz.targets")
    target = targets.TARGETS[words[0]]
    for data in target.seeds():  # lazily created objects are created here, before the measurement
        target.check(data)
    # To merge, libFuzzer starts itself again through a shell, with this command.
    again = shlex.join([sys.executable, "-m", "tests.system.fuzz.engine", words[0]])
    budgets.limit_memory()
    atheris.Setup([again, *words[1:]], partial(budgets.check, target.check))
    atheris.Fuzz()


if __name__ == "__main__":
    main(sys.argv[1:])
