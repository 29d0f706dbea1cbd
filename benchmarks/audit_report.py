"""Measure `epochgate audit report` as a whole process, beside `audit verify` and `sha256sum`.

The logs are generated, with a signed epoch and a list of instances, so the report also replays each
decision under the signed policy. A tenth of the requests have a path that occurs only once.
"""

import json
import random
import re
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import ExitStack, closing
from pathlib import Path

import click

from benchmarks import figures, machine
from benchmarks.figures import Round
from sidecar.audit.format import checkpoints
from sidecar.authority.instances.day_list import ListedInstance, ListedLog
from sidecar.core import canonical
from sidecar.core.log.record import MODEL_ANNOTATION, EpochRef
from sidecar.core.reason import Reason
from tests.audit_report.builders import Authority
from tests.console.records import DENIED_SHARE, SERVICES, SUBJECTS, LogWriter
from tests.support.builders import DOMAIN, NOW

LOGS = 20
SPAN_MS = 12 * 3_600_000
MODELS = ("small", "large", "embed")
UNIQUE_PATH_SHARE = 0.1
MILLION = 1_000_000
EPOCHGATE = (sys.executable, "-m", "sidecar", "audit")


def run(rounds: int, records: int, folder: Path) -> dict[str, object]:
    """Write the logs once, and make and check a report once per round.

    Args:
        rounds: Number of rounds.
        records: Number of records, about half of them outcomes.
        folder: Folder for the result.

    Returns:
        The result.
    """
    before = machine.load()
    measured: list[Round] = []
    with tempfile.TemporaryDirectory() as scratch:
        click.echo(f"audit-report: writing {records:,} records", err=True)
        authority, requests = write_fleet(Path(scratch), records)
        for number in range(1, rounds + 1):
            click.echo(f"audit-report: round {number} of {rounds}", err=True)
            measured.append(_round(Path(scratch), authority, records, requests))
    return figures.save(
        "audit-report", folder, measured,
        versions=machine.versions(), load={"before": before, "after": machine.load()},
        options={"rounds": rounds, "records": records}, unit="as the figure says",
    )  # fmt: skip


def write_fleet(folder: Path, records: int) -> tuple[Authority, int]:
    """Write `logs` and `state` into a folder; return the authority and the number of requests."""
    authority, draw = Authority(folder / "state"), random.Random(0)
    epoch = authority.issue_epoch(at=0)
    signed = {
        "epoch": EpochRef(epoch.seq, epoch.sha256),
        "policy_sha": epoch.predicate.policy.sha256,
    }
    written = requests = 0
    with ExitStack() as stack:
        writers = [
            stack.enter_context(closing(LogWriter(folder / "logs", DOMAIN, service, number)))
            for number, service in zip(range(LOGS), SERVICES * LOGS, strict=False)
        ]
        while written < records:
            is_denied = draw.random() < DENIED_SHARE
            is_unique = draw.random() < UNIQUE_PATH_SHARE
            path = f"/v1/files/{requests}" if is_unique else "/v1/chat/completions"
            writers[requests % LOGS].decide(
                NOW + SPAN_MS * written // records, route=None if is_denied else "api",
                rule=None if is_denied else "chat", path=path,
                method="GET" if is_denied else "POST",
                reason=Reason.POLICY_DENY.code if is_denied else None,
                subject_h=canonical.digest(b"%d" % draw.randrange(SUBJECTS)),
                trace_id=f"{draw.getrandbits(128):032x}",
                annotations={MODEL_ANNOTATION: draw.choice(MODELS)}, **signed,
            )  # fmt: skip
            written, requests = written + (1 if is_denied else 2), requests + 1
    authority.log.write()
    authority.write_list(map(_listed, writers), [(0, SPAN_MS + 1000)])
    return authority, requests


def _listed(writer: LogWriter) -> ListedInstance:
    key = checkpoints.read_vkey(writer.folder)
    signed, end_ms = checkpoints.read(writer.folder, key), NOW + SPAN_MS + 1000
    log = ListedLog(origin=key.name, size=signed.size, root=signed.root.hex(), seen_ms=end_ms)
    return ListedInstance(
        instance=writer.instance, service=writer.instance.partition("-")[0], version="0.3.0",
        public=key.public.hex(), first_report_ms=NOW, last_report_ms=end_ms, logs=(log,),
    )  # fmt: skip


def _round(scratch: Path, authority: Authority, records: int, requests: int) -> Round:
    logs, report = scratch / "logs", scratch / "report"
    hashed_s, _, _ = _measure(["sha256sum", *sorted(logs.rglob("*.jsonl"))])
    verified_s, _, _ = _measure([*EPOCHGATE, "verify", logs, *authority.options])
    made_s, cpu_s, made_mb = _measure(
        [*EPOCHGATE, "report", logs, *authority.options, "-O", report]
    )
    content = json.loads((report / "report.json").read_bytes())
    counted, agree = (
        content["decisions"]["total"]["requests"],
        content["governed"]["replay"]["agree"],
    )
    assert counted == agree == requests, "all requests were counted and replayed"
    checked_s, _, checked_mb = _measure(
        [*EPOCHGATE, "report", "--verify", report, "--trust", authority.trust_file]
    )
    shutil.rmtree(report)
    return {
        "`audit report`: s per million records": made_s * MILLION / records,
        "`audit report`: CPU time, s per million records": cpu_s * MILLION / records,
        "`audit report`: peak memory, MB": made_mb,
        "ratio: time of `audit report` against `audit verify`": made_s / verified_s,
        "ratio: time of `audit report` against `sha256sum`": made_s / hashed_s,
        "`audit report --verify`: s per million records": checked_s * MILLION / records,
        "`audit report --verify`: peak memory, MB": checked_mb,
    }


def _measure(command: Sequence[object]) -> tuple[float, float, float]:
    """Return the seconds, the CPU seconds and the peak memory of a command, which must succeed.

    The memory is sampled, so the last 10 ms may be missing.
    """
    began, cpu_before_s, peak_kib = time.monotonic(), _children_cpu_s(), 0
    with subprocess.Popen(list(map(str, command)), stdout=subprocess.DEVNULL) as child:
        while child.poll() is None:
            match = re.search(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{child.pid}/status").read_text())
            peak_kib = max(peak_kib, int(match[1]) if match else 0)
            time.sleep(0.01)
    if child.returncode:
        raise click.ClickException(f"{command} has ended with the status {child.returncode}")
    return time.monotonic() - began, _children_cpu_s() - cpu_before_s, peak_kib * 1024 / MILLION


def _children_cpu_s() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime
