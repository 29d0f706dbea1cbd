"""Checks of what third parties can verify: receipts, proofs and copies of the audit log."""

import asyncio
import json
import shutil
from pathlib import Path
from typing import Any

from sidecar.audit.format import segments
from sidecar.core.log import checkpoint, merkle, note, tiles
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.merkle import Tree
from sidecar.core.peers import redis_keys
from sidecar.deployment.conformance.check import BrokenError, covers, expect, settle
from sidecar.deployment.conformance.deployment import DOMAIN, Deployment
from sidecar.deployment.conformance.symptoms import contained, until_open
from sidecar.deployment.conformance.view import View
from sidecar.terminal import VERIFICATION_FAILED

OK = 200


@covers("5.5", "5.6", "6.6", "8.4")
async def proved_decision(deployment: Deployment) -> str:
    """Prove the decision about a request to a third party; a changed letter is noticed."""
    view = deployment.view
    answer = await view.ask()
    decision, receipt = (
        answer.headers.get(f"x-epochgate-{of}", "") for of in ("decision-id", "receipt")
    )
    expect(
        answer.status == OK and decision and receipt, f"{answer} names {decision!r}, {receipt!r}"
    )
    assert view.journal is not None
    file, vkey = deployment.folder / "proof.json", str(view.journal / "log.vkey")
    verify = ("--key-file", vkey, "--trust", "trust/trust.json", "--receipt", receipt, "-o", "json")
    output = await settle(lambda: _proved(deployment, decision, file, verify), deployment.limit_s)
    result = json.loads(output)
    expect(result["result"] == "verified", f"proof verify: {result['result']}")
    expect(not result["unchecked"], f"proof verify did not check: {result['unchecked']}")
    raw = file.read_bytes()
    file.write_bytes(raw.replace(b"/v1/chat", b"/v1/chap", 1))
    done = await deployment.attempt("proof", "verify", str(file), "--key-file", vkey)
    expect(done.status == VERIFICATION_FAILED, f"changed: exit {done.status}: {done.out}")
    return "receipt, record, proof, cosigned checkpoint, trust, epoch and beat from one file"


@covers("2.5", "5.3", "5.6", "7.5", "9.10")
async def witnessed_log(deployment: Deployment) -> str:
    """Restore an older audit log and empty the peers: the witness still notices."""
    gate = deployment.there
    journal = gate.view.journal
    assert journal is not None
    older, newer = deployment.folder / "older", deployment.folder / "newer"
    await gate.end()
    await asyncio.to_thread(shutil.copytree, journal, older)
    await gate.start()
    await until_open(gate.view)
    size = (await gate.view.state()).get("audit", {}).get("size", 0)
    size = await settle(lambda: _cosigned_size(gate.view, size), deployment.limit_s)
    await gate.end()
    await asyncio.to_thread(shutil.copytree, journal, newer)
    try:
        await _forgotten(deployment, journal, older)
        await gate.start()
        denial = await settle(lambda: _contradicted(gate.view), deployment.limit_s)
        await gate.end()
    finally:
        await _forgotten(deployment, journal, newer)
    await gate.start()
    await until_open(gate.view)
    return f"{denial}: a witness had cosigned {size} records"


@covers("5.3", "8.5")
async def exported_log(deployment: Deployment) -> str:
    """Export the log twice as tiles: the entries give both signed roots."""
    view, journal = deployment.view, deployment.view.journal
    assert journal is not None
    copy, heads = deployment.folder / "export", list[Checkpoint]()

    async def grown() -> None:
        await view.ask()
        await deployment.succeed("audit", "export", str(journal), str(copy))
        heads.append(_signed(copy, journal / "log.vkey"))
        expect(heads[0].size < heads[-1].size, f"the log stays at {heads[0].size} records")

    await settle(grown, deployment.limit_s)
    roots = _roots(copy, heads[-1].size)
    for head in heads:
        expect(roots[head.size] == head.root, f"another root over {head.size} entries")
    return f"the entries give the signed roots over {heads[0].size} and {heads[-1].size} of them"


@covers("6.3")
async def copied_log(deployment: Deployment) -> str:
    """Compare the log with the copy that a sink makes: no record is missing or differs."""
    answer = await deployment.view.ask()
    decision = answer.headers.get("x-epochgate-decision-id", "")
    expect(answer.status == OK and decision, f"{answer} names no decision")
    copied: dict[int, bytes] = {}

    async def arrived() -> None:
        copied.update(await asyncio.to_thread(_copied, deployment))
        expect(any(decision.encode() in line for line in copied.values()), "it has not arrived")

    await settle(arrived, deployment.limit_s)
    assert deployment.view.journal is not None
    lines = list(segments.first_lines(deployment.view.journal, 0, max(copied) + 1))
    expect(sorted(copied) == list(range(min(copied), len(lines))), "there is a gap in the copy")
    for number, line in copied.items():
        expect(lines[number] == line, f"record {number} is another one in the copy")
    return f"{len(copied)} records are in a second place, byte for byte"


def _copied(deployment: Deployment) -> dict[int, bytes]:
    """Return the copied records by number; a record that was copied twice must be the same."""
    domain, journal = deployment.rogue.trust.domain, deployment.view.journal
    assert journal is not None
    log = note.parse_key((journal / "log.vkey").read_text().strip()).name
    entries: Any = deployment.peers[-1].client.xrange(redis_keys.audit_key(domain, log))
    copied: dict[int, bytes] = {}
    for _, fields in entries:
        number = int(fields[b"seq"])
        expect(copied.get(number, fields[b"line"]) == fields[b"line"], f"record {number} differs")
        copied[number] = fields[b"line"]
    return copied


async def _proved(
    deployment: Deployment, decision: str, file: Path, verify: tuple[str, ...]
) -> str:
    """Get a proof and verify it; return the output. It needs a cosigned checkpoint."""
    assert deployment.view.journal is not None
    await deployment.succeed(
        "proof", "get", str(deployment.view.journal), decision, "-O", str(file)
    )
    return await deployment.succeed("proof", "verify", str(file), *verify)


async def _cosigned_size(view: View, least: int) -> int:
    """Return how many records a witness has cosigned: at least `least`, and one or more."""
    audit = (await view.state()).get("audit", {})
    acked = int(audit.get("acked", 0))
    expect(acked >= max(least, 1), f"{acked} of {least} records are cosigned")
    return acked


async def _contradicted(view: View) -> str:
    """Wait for either reason: which one it is depends on how far the old log has grown since."""
    try:
        return await contained(view, 7, "EG707", "EG707")
    except BrokenError:
        return await contained(view, 7, "EG706", "EG706")


async def _forgotten(deployment: Deployment, journal: Path, copy: Path) -> None:
    """Replace a log by a copy, and delete what the peers know of its size."""
    await asyncio.to_thread(shutil.rmtree, journal)
    await asyncio.to_thread(copy.rename, journal)
    for peer in deployment.peers:
        peer.delete(redis_keys.heads_key(DOMAIN))


def _signed(copy: Path, vkey: Path) -> Checkpoint:
    key = note.parse_key(vkey.read_text().strip())
    raw = (copy / "checkpoint").read_bytes()
    return checkpoint.parse(note.open_note(raw, {key.name: key}))


def _roots(copy: Path, size: int) -> list[bytes]:
    """Read the entries as C2SP tlog-tiles specifies; return the root for each tree size."""
    tree = Tree()
    roots = [tree.root()]
    for number in range(-(-size // tiles.WIDTH)):
        width = min(tiles.WIDTH, size - number * tiles.WIDTH)
        path = tiles.path(tiles.ENTRIES, number, width)
        for entry in _entries((copy / path).read_bytes()):
            tree.append(merkle.leaf_hash(entry))
            roots.append(tree.root())
    expect(tree.size == size, f"{tree.size} entries, not {size}")
    return roots


def _entries(raw: bytes) -> list[bytes]:
    entries = []
    while raw:
        size = int.from_bytes(raw[:2], "big")
        entries.append(raw[2 : 2 + size])
        raw = raw[2 + size :]
    return entries


CHECKS = (witnessed_log, proved_decision, exported_log, copied_log)
