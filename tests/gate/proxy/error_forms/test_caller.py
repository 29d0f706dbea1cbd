"""Denials and cut streams in the caller's protocol."""

import json

import pytest

from sidecar.core.decision.gate import Denial
from sidecar.core.reason import Reason
from sidecar.fence.protocols import FORMS
from sidecar.gate.proxy.error_forms.caller import caller_of_refused
from sidecar.gate.proxy.error_forms.failure import describe
from sidecar.gate.proxy.error_forms.forms import UNKNOWN_CALLER, Caller
from sidecar.gate.proxy.local_reply import encode_response
from tests.gate.proxy.streams import STREAM_HEAD, streaming
from tests.gate.proxy.test_local_reply import NOW, SEEN, split
from tests.gate.proxy.world import request, running

LINES_HEAD = b"HTTP/1.1 200 OK\r\nContent-Type: application/x-ndjson\r\n\r\n"
CALL = json.dumps({"params": {"id": 1, "text": "a" * 900}, "jsonrpc": "2.0", "id": 7}).encode()


@pytest.mark.parametrize("form", FORMS, ids=lambda form: form.name)
def test_no_form_changes_status_or_headers_or_lets_other_origins_read(form):
    failure = describe(Denial(Reason.POLICY_DENY, SEEN), NOW)
    (line, headers, body), (_, usual, _) = (
        split(encode_response(failure, caller, "ab-1", NOW, b"POST", keep_alive=True))
        for caller in (Caller(form), UNKNOWN_CALLER)
    )
    assert line == b"HTTP/1.1 403 Forbidden"
    assert headers[b"content-type"] == form.content_type
    assert not [name for name in headers if name.startswith(b"access-control")]
    changed = {name for name, _ in headers.items() ^ usual.items()}
    assert changed <= {b"content-type", b"content-length", b"x-error-message"}
    assert failure.text.encode() in body
    assert b"urn:epochgate:decision:ab-1" in body


async def test_denials_have_the_form_of_the_request():
    async with running() as world:
        world.hold()
        tgi = await world.ask(request(target="/generate?x=1", body=b"{}"))
        assert (tgi.status, tgi.reason) == (503, "EG801")
        assert json.loads(tgi.body)["error"].encode() == tgi.headers[b"x-error-message"]
        for headers in ("", "Connection: close\r\n"):
            mcp = await world.ask(request(target="/mcp", headers=headers, body=CALL))
            assert (mcp.status, json.loads(mcp.body)["id"]) == (503, 7)
        # This part of a body ends like an object with an ID. The gate does not wait for the rest.
        part = await world.ask(request(target="/mcp", body=b'{"params":{"a":1,"id":2}}')[:-1])
        assert (part.status, json.loads(part.body)["id"]) == (503, None)


async def test_a_refused_head_and_an_unreachable_upstream_have_the_form_of_the_request():
    async with running() as world:
        refused = await world.ask(request(target="/api/chat", headers="Expect: x\r\n"))
        assert "EG010" in json.loads(refused.body)["error"]
        await world.service.close()
        failed = await world.ask(request(target="/v2/models/a/infer"))
        assert json.loads(failed.body)["error"].startswith("The upstream failed: ")


@pytest.mark.parametrize(
    ("received", "name"),
    [
        (b"\r\nPOST http://a/api/chat?x HTTP/1.1\r\n", "Ollama"),
        (b"POST /x HTTP/1.1\r\nMcp-Session-Id: 1\r\n\r\n", "MCP"),
        (b"POST /x HTTP/1.1\r\n\r\nGET / HTTP/1.1\r\nMcp-Session-Id: 1\r\n\r\n", "other"),
        (b"\x16\x03\x01", "other"),
    ],
)
def test_the_form_of_a_refused_head_comes_from_that_head_alone(received, name):
    assert caller_of_refused(received).form.name == name


async def last_event(world, target, head=STREAM_HEAD, first=b"data: 1\n\n", body=b"{}"):
    """Return what a client gets after the gate has closed; b"" if the connection is reset."""
    world.open()
    client, _ = await streaming(world, head, first, request(target=target, body=body))
    assert await client.chunk() == first
    world.gate.publish(world.base)  # without a lease
    rest = await client.ended()
    assert not rest.endswith(b"0\r\n\r\n"), "the stream looks complete"
    return rest.partition(b"\r\n")[2][:-2]


async def test_the_last_event_for_openai_begins_with_the_error():
    async with running() as world:
        event = await last_event(world, "/v1/chat/completions")
        assert event.startswith(b'data: {"error":{"message":"Denied by epochgate: ')
        assert event.endswith(b"}\nevent: error\n\n")


@pytest.mark.parametrize("target", ["/v1/responses", "/responses", "/v1/responses/r?stream=true"])
async def test_a_stream_of_the_responses_api_ends_as_a_failed_response(target):
    async with running() as world:
        name, data = (await last_event(world, target)).removesuffix(b"\n\n").split(b"\n")
        denial = json.loads((await world.ask(request(target=target))).body)
    assert name == b"event: response.failed"
    assert data.startswith(b'data: {"type":"response.failed",')
    event = json.loads(data.removeprefix(b"data: "))
    assert event["response"]["status"] == "failed"
    assert event["response"]["error"] == event["error"] == denial["error"]
    assert event["error"]["code"] == event["reason"]
    assert denial["type"].startswith("urn:")


async def test_the_last_event_for_json_rpc_answers_the_request():
    async with running() as world:
        for target, start in (("/mcp", b"event: message\ndata: "), ("/agent", b"data: ")):
            event = await last_event(world, target, body=CALL)
            assert event.startswith(start + b'{"jsonrpc":"2.0","id":7,"error":')


async def test_only_a_readable_ollama_stream_ends_with_a_line():
    async with running() as world:
        line = await last_event(world, "/api/chat", LINES_HEAD, b"{}\n")
        assert (line.count(b"\n"), line[-1:]) == (1, b"\n")
        assert json.loads(line)["error"].startswith("Denied by epochgate: ")
        packed = LINES_HEAD.replace(b"\r\n\r\n", b"\r\nContent-Encoding: gzip\r\n\r\n")
        assert await last_event(world, "/api/chat", LINES_HEAD, b"{}\n{") == b""
        assert await last_event(world, "/api/chat", packed, b"{}\n") == b""
        assert await last_event(world, "/api/chat", b"HTTP/1.1 200 OK\r\n\r\n", b"{}\n") == b""
        assert await last_event(world, "/export", LINES_HEAD, b"{}\n") == b""


async def test_a_stream_whose_upstream_fails_ends_with_an_event():
    head = STREAM_HEAD.replace(b"\r\n\r\n", b"\r\nTransfer-Encoding: chunked\r\n\r\n")
    async with running() as world:
        client, _ = await streaming(world, head, b"8\r\ndata: 1\n\r\n")
        assert await client.chunk() == b"data: 1\n"
        world.service.writers[0].write(b"1\r\n\n\r\n")  # the end of the event arrives alone
        assert await client.chunk() == b"\n"
        world.service.writers[0].close()
        assert b'"code":"EG021"' in await client.chunk()
        assert await client.ended() == b""
