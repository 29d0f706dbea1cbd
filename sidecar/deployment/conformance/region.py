"""A second region for the tested deployment, with three peers and an authority of its own."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Sequence
from typing import Any

from sidecar.deployment.conformance.deployment import Deployment
from sidecar.deployment.local_fleet import configuration, processes
from sidecar.deployment.local_fleet.peer import Peer
from sidecar.deployment.local_fleet.processes import Process

AUTHORITY = "authority-there"
# Kinds of Redis keys that all regions share. Beats, reports and proofs stay in their region.
SHARED = (b"trust", b"epoch", b"head", b"blob", b"halts")


@contextlib.asynccontextmanager
async def second_region(deployment: Deployment) -> AsyncIterator[Sequence[Peer]]:
    """Move the second sidecar to a new region during the block; yield the peers of the region."""
    folder, count = deployment.folder, len(deployment.peers)
    ports = enumerate(processes.free_ports(count), start=count + 1)
    peers = [Peer(number, port, folder) for number, port in ports]
    entries = [peer.entry for peer in peers]
    keys = {"keys": {"beat": "trust/keys/beat-3.key"}}
    spec = configuration.authority_spec(AUTHORITY, entries, deployment.timing, keys)
    deployment.write(AUTHORITY, "AuthorityConfig", spec)
    command = processes.epochgate("run", "authority", "--config", folder / f"{AUTHORITY}.yaml")
    authority = Process(AUTHORITY, command, folder / f"{AUTHORITY}.log")
    with processes.ending(*peers, authority), contextlib.ExitStack() as clients:
        for peer in peers:
            clients.callback(peer.client.close)
            await asyncio.to_thread(peer.start)
            _copy_shared(deployment.peers[0], peer)
        authority.start()
        async with deployment.there.replaced({"sync": {"peers": entries}}):
            yield peers


def _copy_shared(source: Peer, target: Peer) -> None:
    for key in source.client.scan_iter():
        if key.split(b":")[2] in SHARED:
            value: Any = source.client.dump(key)
            target.client.restore(key, 0, value)
