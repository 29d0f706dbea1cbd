"""Measure refusals of excessive input, and how the CPU time of commands grows with their input."""

import contextlib
import gc
import io
import os
import re
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

import click

from benchmarks import audit_report, figures, machine
from benchmarks.progress import Progress
from sidecar import terminal
from sidecar.cli import main as command_line
from sidecar.core.objects.trust import Role
from tests.cli.fleet import make_fleet
from tests.cli.written import ROUTES
from tests.support.paths import ROOT
from tests.support.valkey import ValkeyServer
from tests.system.limits import policies
from tests.system.limits.excess import EXCESSES, TIMES

PEERS = 3
REFUSAL_S, GROWTH_S = 0.5, 1.3  # what one step is expected to take
MEMORY_MAX_BYTES = 10**9  # stops a command that reads a device without a limit
_CANDIDATE = "--candidate policy.yaml --routes routes.yaml"
_SIGNED = "--governance state --trust state-trust.json"
DIFF, FMT = "`policy diff`, one rule changed", "`policy fmt`"
COMMANDS = {
    "`policy check`": "policy check policy.yaml",
    FMT: "policy fmt one.yaml",
    "`policy fmt --diff`, a comment in each rule": "policy fmt --diff comments.yaml",
    DIFF: "policy diff policy.yaml one.yaml",
    "`policy diff`, each rule changed": "policy diff policy.yaml all.yaml",
    "`policy test --coverage`": "policy test cases.yaml --coverage",
    "`policy build`": "policy build policy.yaml --out built.json",
    "`policy explain`": "policy explain policy.yaml --routes routes.yaml --path /v1/other",
    "`policy replay --audit`": f"policy replay --audit logs {_CANDIDATE}",
    "`policy replay --access-log`": f"policy replay --access-log access.log {_CANDIDATE}",
    "`epoch issue --dry-run`": "epoch issue --dry-run --policy all.yaml",
    "`audit verify`": f"audit verify logs {_SIGNED}",
    "`audit query`": "audit query logs --decision deny --limit 1000000",
    "`audit stats`": "audit stats logs",
    "`audit report`": f"audit report logs {_SIGNED} -O report",
}


def run(rounds: int, rules: int, records: int, folder: Path) -> dict[str, object]:
    """Write the input once, and run each command once per round.

    Args:
        rounds: Number of rounds.
        rules: Number of rules in the usual policy.
        records: Number of records in the usual logs.
        folder: Folder for the result.

    Returns:
        The result.
    """
    before = machine.load()
    measured: list[figures.Round] = []
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as stack:
        scratch = Path(name)
        click.echo("limits: writing policies and logs", err=True)
        usual = _Workspace(scratch / "usual", rules, records, stack)
        large = _Workspace(scratch / "large", TIMES * rules, TIMES * records, stack)
        progress = Progress(rounds * (len(EXCESSES) * REFUSAL_S + len(COMMANDS) * GROWTH_S))
        for number in range(1, rounds + 1):
            label = f"limits: round {number} of {rounds}"
            found = _refusals(scratch, progress, label)
            for title in (DIFF, FMT):
                seconds = _process(COMMANDS[title].split(), large.folder)[0]
                found[f"{title}, {TIMES * rules:,} rules: CPU, ms"] = 1000 * seconds
            ratios = {}
            for title in COMMANDS:
                progress.step(f"{label}: growth of {title}", GROWTH_S)
                usual.cpu_s(title)  # the first run imports
                usual_s, large_s = usual.cpu_s(title), large.cpu_s(title)
                # The speed of a shared machine changes, so the short run is also repeated after.
                ratios[f"ratio: {title}"] = 2 * large_s / (usual_s + usual.cpu_s(title))
            measured.append({**found, "largest ratio": max(ratios.values()), **ratios})
    return figures.save(
        "limits", folder, measured,
        versions=machine.versions(), load={"before": before, "after": machine.load()},
        options={"rounds": rounds, "rules": rules, "records": records}, unit="as the figure says",
    )  # fmt: skip


class _Workspace:
    """Policies and logs of one size, and peers on which the policy is in force."""

    def __init__(self, folder: Path, rules: int, records: int, stack: contextlib.ExitStack) -> None:
        self.folder = folder
        (folder / "fleet").mkdir(parents=True)
        for name, text in {
            "policy.yaml": policies.policy(rules),
            "one.yaml": policies.policy(rules, changed=1).replace("[PUT]", "[ PUT ]"),
            "all.yaml": policies.policy(rules, changed=rules),
            "comments.yaml": policies.policy(rules, note=" # for one team"),
            "routes.yaml": ROUTES,
            "cases.yaml": policies.cases(rules),
            "access.log": policies.access_log(records, rules),
        }.items():
            (folder / name).write_text(text)
        audit_report.write_fleet(folder, records)
        servers = [ValkeyServer(folder / f"peer-{number}") for number in range(PEERS)]
        for server in servers:
            stack.callback(server.start().stop)
        fleet = make_fleet(folder / "fleet", servers)
        self._peers = [str(word) for word in fleet.peers()]
        files = ("--policy", folder / "policy.yaml", "--routes", folder / "routes.yaml")
        issued = fleet.run("epoch", "issue", *files, *self._peers, *fleet.keys(Role.EPOCH, 1, 2))
        if issued.exit_code:
            raise click.ClickException(f"epoch issue has failed: {issued.output}")

    def cpu_s(self, title: str) -> float:
        """Run a command in this process, and return its CPU time."""
        words = COMMANDS[title].split()
        shutil.rmtree(self.folder / "report", ignore_errors=True)
        output = io.TextIOWrapper(io.BytesIO())
        with (
            contextlib.chdir(self.folder), contextlib.redirect_stdout(output),
            contextlib.redirect_stderr(output),
        ):  # fmt: skip
            gc.collect()  # the garbage of the previous command
            began_s = time.process_time()
            try:
                command_line.main(words + (self._peers if words[0] == "epoch" else []))
            except SystemExit as ended:
                if ended.code not in (terminal.OK, terminal.DIFFERENT):
                    output.seek(0)
                    raise click.ClickException(f"{title}: {output.read()[-500:]}") from None
            return time.process_time() - began_s


def _refusals(scratch: Path, progress: Progress, label: str) -> dict[str, float]:
    measured = {}
    for name, excess in EXCESSES.items():
        with tempfile.TemporaryDirectory(dir=scratch) as folder:
            seconds, peak_mb, printed = _process(excess.prepare(Path(folder)), Path(folder))
        if excess.message not in " ".join(printed.split()):
            raise click.ClickException(f"{name}: was not refused: {printed[-500:]}")
        progress.step(f"{label}: {seconds:.2f} s, {peak_mb:.0f} MB for {name}", REFUSAL_S)
        measured[name] = seconds, peak_mb
    return {
        "slowest refusal: CPU, ms": 1000 * max(seconds for seconds, _ in measured.values()),
        "largest refusal: peak memory, MB": max(peak_mb for _, peak_mb in measured.values()),
    }


def _process(words: Sequence[str], folder: Path) -> tuple[float, float, str]:
    """Return the CPU seconds, the peak memory in MB and the output of `epochgate` as a process.

    The memory is sampled, because the figure of wait(2) includes that of this process.
    """
    before, peak_kib = resource.getrusage(resource.RUSAGE_CHILDREN), 0
    with tempfile.TemporaryFile("w+") as output:
        with subprocess.Popen(
            [sys.executable, "-m", "sidecar", *words], cwd=folder, stdout=output, stderr=output,
            env={**os.environ, "PYTHONPATH": str(ROOT)},
        ) as child:  # fmt: skip
            resource.prlimit(child.pid, resource.RLIMIT_DATA, (MEMORY_MAX_BYTES, MEMORY_MAX_BYTES))
            while child.poll() is None:
                status = Path(f"/proc/{child.pid}/status").read_text()
                peak_kib = max([peak_kib, *map(int, re.findall(r"VmHWM:\s+(\d+) kB", status))])
                time.sleep(0.005)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        seconds = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
        output.seek(0)
        return seconds, peak_kib * 1024 / 1e6, output.read()
