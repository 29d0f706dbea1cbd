"""Checks of the audit log: kill -9, changed and missing records, a full disk, another key."""

import asyncio
import contextlib
import json
import shutil
import signal
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from sidecar.core import canonical
from sidecar.deployment.conformance.check import covers, expect, settle
from sidecar.deployment.conformance.deployment import Deployment
from sidecar.deployment.conformance.gate import changed
from sidecar.deployment.conformance.symptoms import contained, until_contained, until_open
from sidecar.deployment.conformance.view import Answer, View
from sidecar.terminal import VERIFICATION_FAILED

LOAD_S = 0.4
CLIENTS = 8
STREAMS = 10
FILL = 130  # records, which make the journal the longest file that the process writes


@covers("6.5", "9.9")
async def killed_gate(deployment: Deployment) -> str:
    """Kill a sidecar under load: each request that reached the upstream is on record."""
    gate = deployment.there

    def expect_record(answer: Answer) -> None:
        assert gate.view.journal is not None
        written = b"".join(path.read_bytes() for path in _segments(gate.view.journal))
        expect(f'"{answer.decision_id}"'.encode() in written, "a response began without a record")

    # A single kill rarely falls between a request and a record that is written too late.
    for _ in range(STREAMS):
        await gate.view.stream(2, expect_record)
    async with asyncio.TaskGroup() as tasks:
        clients = [tasks.create_task(_load(gate.view)) for _ in range(CLIENTS)]
        await asyncio.sleep(LOAD_S)
        await gate.end(signal.SIGKILL)
        for client in clients:
            client.cancel()
    await gate.start()
    await until_open(gate.view)
    return f"{_count_recorded(deployment)} requests reached the service, each on record"


@covers("2.5", "4.5", "5.6", "6.1", "6.7", "8.5")
async def edited_log(deployment: Deployment) -> str:
    """Change a record, rewrite the chain, cut the log, and use another key: each is noticed."""
    gate = deployment.there
    await gate.end()
    assert gate.view.journal is not None
    await deployment.succeed("audit", "verify", str(gate.view.journal))
    for damage, spoil in (("edited", _edit), ("rewritten", _rewrite), ("cut", _cut)):
        with _copied(gate.view.journal, deployment.folder / damage) as copy:
            index = spoil(_segments(copy)[0])
            found = await _refused(deployment, damage, str(copy))
            expect(found == index, f"{damage}: audit verify names record {found}, not {index}")
    other = deployment.here.view.journal
    assert other is not None
    key = ("--key-file", str(other / "log.vkey"))
    await _refused(deployment, "under another key", str(gate.view.journal), *key)
    segment = _segments(gate.view.journal)[0]
    with changed(segment, segment.read_bytes().replace(b'"permit"', b'"Permit"', 1)):
        await gate.start()
        await settle(lambda: contained(gate.view, 7, "EG701", "EG701"), deployment.limit_s)
        await gate.end()
    await gate.start()
    await until_open(gate.view)
    return "an edit and a cut are located; a new chain and another key are refused; at start: EG701"


@covers("3.7", "4.5", "9.9", "9.10")
async def full_disk(deployment: Deployment) -> str:
    """Let the audit log fill its disk: requests are denied before they are forwarded."""
    gate = deployment.there
    async with gate.on_watched_disk() as disk:
        await until_open(gate.view)
        for _ in range(FILL):
            await gate.view.ask()
        await disk.fill(deployment.limit_s)
        denial = await until_contained(gate.view, 7, "EG702", "EG702")
        arrived = len(deployment.received_ids())
        for _ in range(20):
            expect((await gate.view.ask()).code == "EG702", "not denied for it any more")
        expect(len(deployment.received_ids()) == arrived, "a request reached the service")
        await gate.end(signal.SIGKILL)
    await until_open(gate.view)
    _count_recorded(deployment)
    await gate.end()
    await deployment.succeed("audit", "verify", str(gate.view.journal))
    await gate.start()
    await until_open(gate.view)
    return f"{denial}; nothing forwarded; open after a restart with room, and the log verifies"


def _count_recorded(deployment: Deployment) -> int:
    """Expect a permit on record for each request that reached the upstream; return their number."""
    arrived = Counter(deployment.received_ids())
    permits = {
        line["decision_id"]
        for gate in deployment.gates
        for line in gate.view.records("decision")
        if line["decision"] == "permit"
    }
    expect(arrived, "nothing reached the service")
    missing = arrived.keys() - permits
    expect(not missing, f"{len(missing)} requests reached the service without a record")
    expect(max(arrived.values()) == 1, "a permit was used twice")
    return arrived.total()


async def _refused(deployment: Deployment, damage: str, *arguments: str) -> int | None:
    """Expect that a log does not verify; return the number of the wrong record, if it is known."""
    done = await deployment.attempt("audit", "verify", *arguments, "-o", "json")
    expect(done.status == VERIFICATION_FAILED, f"{damage}: exit {done.status} {done.err}")
    index: int | None = json.loads(done.out)["fault"]["index"]
    return index


async def _load(view: View) -> None:
    while (await view.ask()).status:
        pass


def _segments(folder: Path) -> list[Path]:
    return sorted(folder.glob("*.jsonl"))


@contextlib.contextmanager
def _copied(folder: Path, to: Path) -> Iterator[Path]:
    shutil.copytree(folder, to)
    try:
        yield to
    finally:
        shutil.rmtree(to)


def _edit(segment: Path) -> int:
    """Change a synchronization record; return the number of the next one, whose link breaks."""
    lines = segment.read_bytes().splitlines(keepends=True)
    at = next(index for index, line in enumerate(lines) if b'"ok":true' in line)
    lines[at] = lines[at].replace(b'"ok":true', b'"ok":false', 1)
    segment.write_bytes(b"".join(lines))
    return at + 1


def _rewrite(segment: Path) -> int | None:
    """Change a record and repair all later links. The signed root shows this, but not where."""
    first = _edit(segment)
    lines = segment.read_bytes().splitlines()
    for at in range(first, len(lines)):
        link = {"prev": canonical.digest(lines[at - 1])}
        lines[at] = canonical.encode(json.loads(lines[at]) | link)
    segment.write_bytes(b"\n".join([*lines, b""]))
    return None


def _cut(segment: Path) -> int:
    """Remove the second half of the records, including checkpointed ones."""
    lines = segment.read_bytes().splitlines(keepends=True)
    segment.write_bytes(b"".join(lines[: len(lines) // 2]))
    return len(lines) // 2


CHECKS = (killed_gate, edited_log, full_disk)
