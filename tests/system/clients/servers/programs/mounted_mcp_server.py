"""A server of the MCP SDK inside a Starlette application, which redirects /mcp to /mcp/."""

import asyncio
import sys

import uvicorn
from mcp import Client, MCPError
from mcp.server import MCPServer
from starlette.applications import Starlette
from starlette.routing import Mount


def wipe() -> str:
    print("runs wipe", flush=True)
    return "done"


def search() -> str:
    return "done"


def serve(port):
    server = MCPServer("example")
    server.add_tool(wipe)
    server.add_tool(search)
    routes = [Mount("/mcp", server.streamable_http_app(streamable_http_path="/"))]
    application = Starlette(routes=routes, lifespan=lambda _: server.session_manager.run())
    uvicorn.run(application, host="127.0.0.1", port=int(port))


async def call_tools(url, mode):
    async with Client(url, mode=mode) as client:
        assert len((await client.list_tools()).tools) == 2
        try:
            refusal = await client.call_tool("wipe", {})
        except MCPError as error:
            refusal = error.message
        assert "Denied by epochgate" in refusal, refusal
        assert (await client.call_tool("search", {})).content[0].text == "done"


def ask(url):
    """Check that the gate denies `wipe`, and nothing else."""
    for path in ("/mcp", "/mcp/"):
        for mode in ("auto", "legacy"):
            asyncio.run(call_tools(url + path, mode))


if __name__ == "__main__":
    {"serve": serve, "ask": ask}[sys.argv[1]](*sys.argv[2:])
