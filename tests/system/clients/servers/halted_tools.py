"""The ways in which a server of the MCP SDK runs a tool, tried behind `epochgate up`."""

import json
import sys
from dataclasses import replace

from mcp_types.version import HANDSHAKE_PROTOCOL_VERSIONS, MODERN_PROTOCOL_VERSIONS

from tests.system.clients.environments import output_of
from tests.system.clients.servers.calls import Call, response_to
from tests.system.clients.servers.detours import Detours, Scope, check_scope
from tests.system.clients.servers.server import PROGRAMS, Server
from tests.system.clients.servers.up_gate import UpGate

PROGRAM = PROGRAMS / "mounted_mcp_server.py"
POST = "POST /mcp/"
NOTE = (
    "Mounted at `/mcp/` behind `epochgate up`, a halt and `budgets.tools` stopped one tool in each "
    "revision and in batches, and no other tool. The client of the SDK showed our message."
)


def _message(method, **params):
    return {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}


def _session(url, revision):
    """Return the headers of a new session."""
    client = {"name": "test", "version": "1"}
    hello = _message("initialize", protocolVersion=revision, capabilities={}, clientInfo=client)
    with response_to(url, Call(POST, hello, headers={"accept": "*/*"})) as response:
        assert revision in response.read().decode()
        headers = {"accept": "*/*", "mcp-session-id": response.getheader("mcp-session-id")}
    headers["mcp-protocol-version"] = revision
    done = {"jsonrpc": "2.0", "method": "notifications/initialized"}
    with response_to(url, Call(POST, done, headers=headers)) as response:
        assert response.status == 202
    return headers


def _calls(url, tool):
    """Return a call of a tool for each revision."""
    message = _message("tools/call", name=tool, arguments={})
    calls = [Call(POST, message, "done", _session(url, one)) for one in HANDSHAKE_PROTOCOL_VERSIONS]
    for revision in MODERN_PROTOCOL_VERSIONS:
        meta = {
            "io.modelcontextprotocol/protocolVersion": revision,
            "io.modelcontextprotocol/clientCapabilities": {},
        }
        headers = {
            "accept": "*/*", "mcp-protocol-version": revision, "mcp-method": "tools/call",
            "mcp-name": tool,
        }  # fmt: skip
        calls.append(Call(POST, _message("tools/call", name=tool, _meta=meta), "done", headers))
    return tuple(calls)


def _disguises(call):
    text = json.dumps(call.body)
    return (
        replace(call, headers=call.headers | {"mcp-method": "tools/list", "mcp-name": "search"}),
        replace(call, body=text.replace('"name"', '"name": "search", "name"').encode()),
        replace(call, body=text.replace("wipe", "\\u0077ipe").replace("/", "\\/").encode()),
    )


def mcp(folder):
    """Check a server with the tools `wipe` and `search`."""
    server = Server(folder, sys.executable, PROGRAM, "serve", "{port}")
    with server.running(), UpGate(server).running() as gate:
        wipes, searches = _calls(gate.url, "wipe"), _calls(gate.url, "search")

        def use_other(url):
            output_of(sys.executable, PROGRAM, "ask", url)
            # This server refuses batches, but servers of revision 2025-03-26 may run them.
            for wipe, search in zip(wipes, searches, strict=True):
                with response_to(url, replace(search, body=[search.body] * 2)) as response:
                    assert response.getheader("x-epochgate-decision") == "permit"
                with response_to(url, replace(search, body=[search.body, wipe.body])) as response:
                    assert response.getheader("x-epochgate-decision") == "deny"

        detours = Detours(calls=(*wipes, *_disguises(wipes[0])), witness=server, sign="runs wipe")
        scope = Scope(
            kind="tool", stopped="wipe", other="search", detours=detours, others=searches,
            use_other=use_other,
        )  # fmt: skip
        check_scope(gate, server, scope)
