"""Checks of the governance log: it contains every signed object, and changes are noticed."""

import json
import shutil

from sidecar.deployment.conformance.check import covers, expect
from sidecar.deployment.conformance.deployment import Deployment
from sidecar.terminal import VERIFICATION_FAILED

ENTRIES = "tile/entries"


@covers("1.4", "6.2")
async def governance_log(deployment: Deployment) -> str:
    """Find everything that the newest beat names in the public log; a changed entry is noticed."""
    newest = deployment.newest_beat()
    expect(newest, "no beat")
    assert newest is not None
    source = ("--url", deployment.public_url, "--config", "authority.yaml", "-o", "json")
    entries = json.loads(await deployment.succeed("governance", "log", *source))["entries"]
    names = [(entry["type"], json.dumps(entry["sha256"])) for entry in entries]
    expect(len(set(names)) == len(names), "something is in it twice")
    for kind, sha256 in (("trust", newest.trust.sha256), ("epoch", newest.epoch.sha256)):
        expect((kind, json.dumps(sha256)) in names, f"{kind} {sha256[:16]} is not in it")
    orders = sum(kind in ("halt", "clear") for kind, _ in names)
    expect(orders >= newest.halts.seq, f"{orders} orders in it, {newest.halts.seq} in the beat")
    return f"{len(names)} entries, each once; {orders} orders; {await _edited(deployment)}"


async def _edited(deployment: Deployment) -> str:
    """Change one letter in a copy of the public files, and verify the copy."""
    copy = deployment.folder / "governance-copy"
    shutil.copytree(deployment.folder / "authority" / "governance" / "tiles", copy)
    try:
        # A bundle of entries exists in several sizes; the size of the log decides which is read.
        for path in (path for path in (copy / ENTRIES).rglob("*") if path.is_file()):
            path.write_bytes(path.read_bytes().replace(b'"number":1', b'"number":7', 1))
        options = ("--dir", str(copy), "--config", "authority.yaml")
        done = await deployment.attempt("governance", "verify", *options)
    finally:
        shutil.rmtree(copy)
    expect(done.status == VERIFICATION_FAILED, f"edited, and verify ends with {done.status}")
    return "one changed letter is found"


CHECKS = (governance_log,)
