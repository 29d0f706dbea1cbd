"""Send requests as an agent that calls other agents would, for the Lineage Explorer."""

import asyncio
import itertools
from collections.abc import Mapping, Sequence

import aiohttp

from sidecar import randomness
from sidecar.cli.demo.client import Client, Stream


async def send_family(session: aiohttp.ClientSession, urls: Sequence[str]) -> str | None:
    """Send seven related requests to the sidecars in turn, and return the ID of the first decision.

    The policy denies one request, and another one is denied because this one is its parent.
    """
    gates = itertools.cycle(urls)
    trace = randomness.fresh_bytes(16).hex()

    def client(parent: Mapping[str, str]) -> Client:
        headers = {"traceparent": f"00-{trace}-{randomness.fresh_bytes(8).hex()}-01"}
        if token := parent.get("x-epochgate-token"):
            headers["parent-decision"] = token
        return Client(session, next(gates), headers)

    async def complete(parent: Mapping[str, str], tokens: int) -> Mapping[str, str]:
        stream = Stream()
        await client(parent).stream(tokens, stream)
        return stream.headers

    root = Stream()
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(client({}).stream(16, root))
        await root.first.wait()
        search = await complete(root.headers, 4)
        await client(search).ask("GET", "/v1/models")
        denied = await client(search).ask("DELETE", "/v1/models")
        await complete(denied.headers, 1)
        await complete(await complete(root.headers, 5), 3)
    return root.headers.get("x-epochgate-decision-id")
