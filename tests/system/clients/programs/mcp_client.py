"""The MCP SDK with one session for all steps. The second argument is its `mode`."""

import sys

import httpx2
from anyio.from_thread import start_blocking_portal
from mcp import Client
from mcp.client.streamable_http import streamable_http_client
from mcp_types.version import LATEST_HANDSHAKE_VERSION, LATEST_PROTOCOL_VERSION
from steps import URL, follow, say

MODE = sys.argv[2]
http = httpx2.AsyncClient(timeout=60, trust_env=False)


async def progressed(*_):
    say("piece")


async def call_tool(word):
    result = await client.call_tool("count", {"word": word}, progress_callback=progressed)
    return result.content[0].text


def from_a_foreign_page():
    http.headers["origin"] = "https://foreign.example"
    try:
        return portal.call(call_tool, "call")
    finally:
        del http.headers["origin"]


session = Client(streamable_http_client(f"{URL}/mcp", http_client=http), mode=MODE)
with start_blocking_portal() as portal, portal.wrap_async_context_manager(session) as client:
    # If the policy denied the newest revision, the client would silently use an older one.
    wanted = LATEST_HANDSHAKE_VERSION if MODE == "legacy" else LATEST_PROTOCOL_VERSION
    assert client.protocol_version == wanted, client.protocol_version
    follow(
        "mcp",
        call=lambda: portal.call(call_tool, "call"),
        stream=lambda word: [portal.call(call_tool, word)],
        forbidden=from_a_foreign_page,
    )
