"""uvicorn, gunicorn and the server of the MCP SDK, from the development environment."""

import sys
from dataclasses import replace
from importlib.metadata import version

from tests.system.clients.servers import halted_tools
from tests.system.clients.servers.calls import Call, Calls
from tests.system.clients.servers.server import PROGRAMS, ScriptedServer, Server, check_server

CHAT = "POST /v1/chat/completions"
WEB_CALLS = Calls(
    permitted=(Call(CHAT, {"model": "m"}, "open"), Call("GET /v1/models")),
    forbidden=Call("POST /v1/load_lora_adapter", {}),
    stream=Call(CHAT, {"model": "m", "stream": True}, "open"),
    health="/health",
)
MCP_REVISION = "2026-07-28"


def uvicorn_server(folder):
    options = ("--app-dir", PROGRAMS, "--lifespan", "off", "--host", "127.0.0.1")
    return Server(
        folder, sys.executable, "-m", "uvicorn", "web_apps:asgi", *options, "--port", "{port}"
    )


def uvicorn(fleet, folder):
    with uvicorn_server(folder).running() as server:
        return check_server(
            fleet, server, WEB_CALLS, policy="openai", title="uvicorn", version=version("uvicorn")
        )


def gunicorn(fleet, folder):
    options = ("--pythonpath", PROGRAMS, "--workers", "1", "--bind", "127.0.0.1:{port}")
    # gunicorn must not free its worker by ending it.
    command = (sys.executable, "-m", "gunicorn", "web_apps:wsgi", *options, "--timeout", "0")
    with Server(folder, *command).running() as server:
        return check_server(
            fleet, server, WEB_CALLS, policy="openai", title="gunicorn",
            version=version("gunicorn"),
            note="It ran one synchronous worker, which was free again after the cut.",
        )  # fmt: skip


def _tool_call(name, arguments, expected):
    meta = {
        "io.modelcontextprotocol/protocolVersion": MCP_REVISION,
        "io.modelcontextprotocol/clientCapabilities": {},
        "progressToken": 1,
    }
    params = {"name": name, "arguments": arguments, "_meta": meta}
    headers = {
        "accept": "application/json, text/event-stream", "mcp-protocol-version": MCP_REVISION,
        "mcp-method": "tools/call", "mcp-name": name,
    }  # fmt: skip
    body = {"jsonrpc": "2.0", "id": 7, "method": "tools/call", "params": params}
    return Call("POST /mcp", body, expected, headers)


MCP_CALLS = Calls(
    permitted=(_tool_call("shout", {"text": "open"}, "OPEN"),),
    forbidden=Call("GET /sse"),
    stream=_tool_call("count", {}, "notifications/progress"),
)


def mcp_server(folder):
    return ScriptedServer(folder, sys.executable, "mcp_server.py")


def mcp(fleet, folder):
    with mcp_server(folder).running() as server:
        return check_server(
            fleet, server, MCP_CALLS, policy="mcp", title="server of the MCP SDK",
            version=version("mcp"),
        )  # fmt: skip


def mcp_with_halted_tools(fleet, folder):
    halted_tools.mcp(folder)
    return replace(mcp(fleet, folder), note=halted_tools.NOTE)
