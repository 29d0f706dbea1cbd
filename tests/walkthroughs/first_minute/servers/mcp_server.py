"""A server and a client of the official MCP SDK."""

import asyncio
import sys

from mcp import Client
from mcp.server import MCPServer
from mcp_types.version import LATEST_HANDSHAKE_VERSION, LATEST_PROTOCOL_VERSION


def shout(text: str) -> str:
    return text.upper()


def serve(port):
    server = MCPServer("example")
    server.add_tool(shout)
    server.run("streamable-http", host="127.0.0.1", port=int(port))


async def call_tool(url, mode):
    async with Client(f"{url}/mcp", mode=mode) as client:
        assert [tool.name for tool in (await client.list_tools()).tools] == ["shout"]
        assert (await client.call_tool("shout", {"text": "open"})).content[0].text == "OPEN"
        return client.protocol_version


def ask(url):
    # If the policy denied the newest revision, the client would silently use an older one.
    assert asyncio.run(call_tool(url, "auto")) == LATEST_PROTOCOL_VERSION
    assert asyncio.run(call_tool(url, "legacy")) == LATEST_HANDSHAKE_VERSION


if __name__ == "__main__":
    {"serve": serve, "ask": ask}[sys.argv[1]](*sys.argv[2:])
