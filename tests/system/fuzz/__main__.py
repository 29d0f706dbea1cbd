"""Coverage-guided fuzzing of one decoder after the other: `make fuzz`.

    python -m tests.system.fuzz [--seconds N] [--keep] [NAME ...]    all decoders, 60 s each
    python -m tests.system.fuzz replay NAME FILE                     one input again, without fuzzer
    python -m tests.system.fuzz add NAME FILE                        keep one input for `make test`

The results are in `.fuzz/NAME`. With `--keep`, the smallest set of inputs with the same coverage is
written to `tests/system/fuzz/corpus`.
"""

import argparse
import hashlib
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

from tests.support import long_run
from tests.support.long_run import progress, say, table
from tests.support.paths import ROOT
from tests.system.fuzz import budgets, corpus
from tests.system.fuzz.engine import ENDED
from tests.system.fuzz.targets import TARGETS

FOLDER = ROOT / ".fuzz"
KEPT_MAX_BYTES = 20 * 1024  # for one decoder, as text
MEMORY = "/dev/shm" if Path("/dev/shm").is_dir() else None  # for small files that are written often
HUNG_S = 20  # ends a check that does not return; `budgets.py` has the limit for all others
EXECUTED = re.compile(r"stat::number_of_executed_units:\s+(\d+)")
ARTIFACT = re.compile(r"Test unit written to (\S+)")


def main(words):
    """Return exit code 0 if all checks passed, 1 if not, and 64 for wrong usage."""
    if words[:1] in (["replay"], ["add"]) and len(words) == 3 and words[1] in TARGETS:
        data = Path(words[2]).read_bytes()
        if words[0] == "add":
            corpus.store(words[1], [*corpus.load(words[1]), data])
        budgets.limit_memory()
        budgets.check(TARGETS[words[1]].check, data)
        say("holds")
        return 0
    parser = argparse.ArgumentParser(prog="python -m tests.system.fuzz")
    parser.add_argument("--seconds", type=int, default=60)
    parser.add_argument("--keep", action="store_true")
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join(TARGETS))
    said = parser.parse_args(words)
    names = [name for name in said.names if name != "all"] or list(TARGETS)
    unknown = [name for name in names if name not in TARGETS]
    if unknown:
        say(f"error: no target {unknown[0]}; there are {', '.join(TARGETS)}")
        return 64
    rows = []
    with _engine() as engine:
        for number, name in enumerate(names, start=1):
            progress(f"[{number}/{len(names)}] {name}, {said.seconds} s")
            rows.append((name, *_fuzz(engine, name, said.seconds, keep=said.keep)))
    _, *numbers = zip(*rows, strict=True)
    rows.append(("all", *map(sum, numbers)))
    say(*table(("target", "executions", "seconds", "new inputs", "crashes"), *rows))
    return int(any(numbers[-1]))


def _fuzz(engine, name, seconds, *, keep):
    """Return the numbers of executions, seconds, new inputs and crashes."""
    folder = FOLDER / name
    folder.mkdir(parents=True, exist_ok=True)
    known = {path.name for path in folder.iterdir()}
    for data in [*TARGETS[name].seeds(), *corpus.load(name)]:
        path = folder / hashlib.sha256(data).hexdigest()[:40]
        path.write_bytes(data)
        known.add(path.name)
    began = time.perf_counter()
    log = _run(engine, name, [*_options(name, seconds), str(folder)])
    spent = time.perf_counter() - began
    executed = EXECUTED.search(log)
    artifact = ARTIFACT.search(log)
    crash = Path(artifact[1]) if artifact else None
    new = len({path.name for path in folder.iterdir()} - known)
    if executed is None and crash is None:
        sys.stderr.write(log)
        sys.exit(f"error: the fuzzer did not run for {name}")
    if crash is not None:
        sys.stderr.write(_trace(log))
        say(f"  DOES NOT HOLD: python -m tests.system.fuzz replay {name} {crash}")
    if keep and crash is None:
        _keep(engine, name, folder)
    return int(executed[1]) if executed else 0, round(spent), new, int(crash is not None)


def _options(name: str, seconds: int) -> list[str]:
    words = FOLDER / f"{name}.words"
    lines = ("".join(f"\\x{byte:02x}" for byte in word) for word in TARGETS[name].words)
    words.write_text("".join(f'"{line}"\n' for line in lines), "ascii")
    return [
        f"-max_total_time={seconds}", f"-max_len={TARGETS[name].max_bytes}", f"-dict={words}",
        f"-timeout={HUNG_S}", "-rss_limit_mb=2048", "-print_final_stats=1",
        f"-artifact_prefix={FOLDER}/{name}-",
    ]  # fmt: skip


@contextmanager
def _engine():
    """Yield the process that does the runs, and end it and its forks afterwards."""
    # libFuzzer ends its process without cleaning up, so the files of the decoders are removed here.
    with tempfile.TemporaryDirectory(dir=MEMORY) as folder, subprocess.Popen(
        [sys.executable, "-m", "tests.system.fuzz.engine"], cwd=ROOT, process_group=0,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        errors="replace", env={**os.environ, "PYTHONHASHSEED": "0", "TMPDIR": folder},
    ) as engine:  # fmt: skip
        try:
            yield engine
        finally:
            os.killpg(engine.pid, signal.SIGKILL)


def _run(engine, name: str, options: list[str]) -> str:
    """Run until the end and show progress. Return the log."""
    print(shlex.join([name, *options]), file=engine.stdin, flush=True)
    lines = []
    for line in engine.stdout:
        if line.rstrip() == ENDED:
            break
        lines.append(line)
        if line.startswith("#") and sys.stderr.isatty():
            sys.stderr.write(f"\r\x1b[2K  {line.strip()[:90]}")
    if sys.stderr.isatty():
        sys.stderr.write("\r\x1b[2K")
    return "".join(lines)


def _trace(log: str) -> str:
    """Return the part of the log that describes the finding."""
    start = max(log.find("=== Uncaught Python exception"), 0)
    return log[start : start + 4000]


def _keep(engine, name: str, folder: Path) -> None:
    merged = FOLDER / f"{name}.merged"
    merged.mkdir(exist_ok=True)
    for path in merged.iterdir():
        path.unlink()
    _run(
        engine, name, ["-merge=1", f"-max_len={TARGETS[name].max_bytes}", str(merged), str(folder)]
    )
    kept, size = [], 0
    seeds = TARGETS[name].seeds()
    for data in sorted((path.read_bytes() for path in merged.iterdir()), key=len):
        size += len(corpus.written(data)) + 1
        if size > KEPT_MAX_BYTES:
            break
        if data not in seeds:
            kept.append(data)
    corpus.store(name, kept)
    say(f"  kept {len(kept)} of {sum(1 for _ in merged.iterdir())} inputs")


if __name__ == "__main__":
    long_run.main(main)
