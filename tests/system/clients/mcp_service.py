"""A server of the MCP SDK, with one tool that behaves like the service of stand_in.py."""

import asyncio
import socket
import threading
from contextlib import contextmanager

import uvicorn
from mcp.server import MCPServer
from mcp.server.mcpserver import Context

from sidecar.deployment.local_fleet.processes import HOST
from tests.system.clients.stand_in import TEXT, StandIn


@contextmanager
def mcp_service():
    """Run the server in a thread during the block. `requests` counts the calls of the tool."""
    service, tools = StandIn(), MCPServer("example", log_level="CRITICAL")

    @tools.tool()
    async def count(word: str, context: Context) -> str:
        service.requests += 1
        await context.report_progress(1)
        if word == "endless":
            service.is_waiting.set()
            await asyncio.Event().wait()
        return TEXT

    config = uvicorn.Config(
        tools.streamable_http_app(), log_config=None, ws="none", timeout_graceful_shutdown=1
    )
    server = uvicorn.Server(config)
    with socket.create_server((HOST, 0)) as listener:
        service.port = listener.getsockname()[1]
        thread = threading.Thread(target=server.run, args=([listener],))
        thread.start()
        try:
            yield service
        finally:
            server.should_exit = True
            thread.join()
