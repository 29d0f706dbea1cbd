"""A server and a client of the official MCP SDK."""

import asyncio
import itertools
import sys

from mcp import Client
from mcp.server import MCPServer
from mcp.server.mcpserver import Context
from mcp_types.version import LATEST_HANDSHAKE_VERSION, LATEST_PROTOCOL_VERSION


def shout(text: str) -> str:
    return text.upper()


async def count(context: Context) -> str:
    """Report progress until the call is cancelled."""
    for number in itertools.count(1):
        await context.report_progress(number)
        await asyncio.sleep(0.02)


def serve(port):
    server = MCPServer("example")
    server.add_tool(shout)
    server.add_tool(count)
    server.run("streamable-http", host="127.0.0.1", port=int(port))


async def call_tool(url, mode):
    async with Client(f"{url}/mcp", mode=mode) as client:
        assert [tool.name for tool in (await client.list_tools()).tools] == ["shout", "count"]
        assert (await client.call_tool("shout", {"text": "open"})).content[0].text == "OPEN"
        return client.protocol_version


def ask(url):
    # If the policy denied the newest revision, the client would silently use an older one.
    assert asyncio.run(call_tool(url, "auto")) == LATEST_PROTOCOL_VERSION
    assert asyncio.run(call_tool(url, "legacy")) == LATEST_HANDSHAKE_VERSION


if __name__ == "__main__":
    {"serve": serve, "ask": ask}[sys.argv[1]](*sys.argv[2:])
