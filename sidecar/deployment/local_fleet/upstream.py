"""A small OpenAI-compatible upstream for local fleets, with invented completions.

It runs as a process of its own and prints the port on which it listens. It appends the decision ID
of each request to a file, so that the received requests can be compared with the audit log.
It speaks either HTTP/1.1 or HTTP/2, without or with TLS.
"""

import argparse
import asyncio
import json
import os
import ssl
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from aiohttp import web

if TYPE_CHECKING:
    from sidecar.gate.proxy.http2.fields import Head

SENTENCE = "The gate is open only while the authority vouches for what runs here ."
WORDS = SENTENCE.split()
SEEN: web.AppKey[int] = web.AppKey("seen", int)
TOKEN_S = 0.02
HOST = "127.0.0.1"
ID_HEADER = "x-epochgate-decision-id"
COMPLETIONS = ("/v1/chat/completions", "/v1/completions")
MODELS = {"object": "list", "data": [{"id": "demo", "object": "model"}]}


def chunk(text: str | None) -> bytes:
    """Return a server-sent event of a chat completion; None ends the completion."""
    delta = {} if text is None else {"content": text}
    choice = {"index": 0, "delta": delta, "finish_reason": "stop" if text is None else None}
    body = {"id": "demo", "object": "chat.completion.chunk", "model": "demo", "choices": [choice]}
    return b"data: " + json.dumps(body).encode() + b"\n\n"


async def words(count: int, pause_s: float = TOKEN_S) -> AsyncIterator[str]:
    """Yield a number of words, with a pause after each."""
    for index in range(count):
        yield WORDS[index % len(WORDS)] + " "
        await asyncio.sleep(pause_s)


def completion(body: dict[str, Any]) -> dict[str, Any]:
    """Return the response to a request for a completion that is not streamed."""
    count = _count(body)
    text = " ".join(WORDS[index % len(WORDS)] for index in range(min(count, len(WORDS))))
    message = {"role": "assistant", "content": text}
    choice = {"index": 0, "message": message, "finish_reason": "stop"}
    usage = {"prompt_tokens": 1, "completion_tokens": count, "total_tokens": count + 1}
    return {
        "id": "demo",
        "object": "chat.completion",
        "created": 0,
        "model": "demo",
        "choices": [choice],
        "usage": usage,
    }


async def events(body: dict[str, Any]) -> AsyncIterator[bytes]:
    """Yield a streamed completion. The field `token_s` slows it down for human readers."""
    async for word in words(_count(body), float(body.get("token_s", TOKEN_S))):
        yield chunk(word)
    yield chunk(text=None) + b"data: [DONE]\n\n"


def _count(body: dict[str, Any]) -> int:
    return min(int(body.get("max_tokens", len(WORDS))), 10_000)


async def completions(request: web.Request) -> web.StreamResponse:
    """Respond to POST /v1/chat/completions and /v1/completions, at once or as a stream."""
    note(request)
    body = await request.json()
    if not body.get("stream"):
        return web.json_response(completion(body))
    response = web.StreamResponse(headers={"Content-Type": "text/event-stream"})
    await response.prepare(request)
    async for event in events(body):
        await response.write(event)
    return response


async def models(request: web.Request) -> web.Response:
    """Respond to GET /v1/models."""
    note(request)
    return web.json_response(MODELS)


async def health(_request: web.Request) -> web.Response:
    """Respond to GET /health, which the gate exempts."""
    return web.Response(text="ok\n")


def note(request: web.Request) -> None:
    """Record that a request arrived, before anything is sent back."""
    line = request.headers.get(ID_HEADER, "none") + "\n"
    os.write(request.app[SEEN], line.encode())


def respond_over_http2(head: "Head", raw: bytes) -> tuple[int, str, AsyncIterator[bytes]]:
    """Return status, content type and pieces of the same responses as over HTTP/1.1."""

    async def whole(text: str) -> AsyncIterator[bytes]:
        yield text.encode()

    path = head.target.partition(b"?")[0].decode("latin-1")
    if head.method == b"POST" and path in COMPLETIONS:
        body = json.loads(raw)
        if body.get("stream"):
            return 200, "text/event-stream", events(body)
        return 200, "application/json", whole(json.dumps(completion(body)))
    if path == "/v1/models":
        return 200, "application/json", whole(json.dumps(MODELS))
    if path == "/health":
        return 200, "text/plain", whole("ok\n")
    return 404, "text/plain", whole("not found\n")


def main() -> None:
    """Listen on a loopback port until the process is ended."""
    parser = argparse.ArgumentParser(description="An OpenAI-compatible upstream for local fleets.")
    parser.add_argument("--seen", type=Path, required=True)
    parser.add_argument("--port", type=int, default=0)
    parser.add_argument("--http2", action="store_true")
    parser.add_argument("--tls", nargs=2, metavar=("CERT", "KEY"))
    asyncio.run(serve(parser.parse_args()))


async def serve(options: argparse.Namespace) -> None:
    """Bind a port, print it, and serve."""
    seen = os.open(options.seen, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    context = None
    if options.tls:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*options.tls)
        context.set_alpn_protocols(["h2" if options.http2 else "http/1.1"])
    port = await (_listen_http2 if options.http2 else _listen)(seen, options.port, context)
    sys.stdout.write(f"{port}\n")
    sys.stdout.flush()
    await asyncio.Event().wait()


async def _listen(seen: int, port: int, context: ssl.SSLContext | None) -> int:
    app = web.Application()
    app[SEEN] = seen
    for path in COMPLETIONS:
        app.router.add_post(path, completions)
    app.router.add_get("/v1/models", models)
    app.router.add_get("/health", health)
    runner = web.AppRunner(app, access_log=None, handler_cancellation=True)
    await runner.setup()
    await web.TCPSite(runner, HOST, port, ssl_context=context).start()
    return int(runner.addresses[0][1])


async def _listen_http2(seen: int, port: int, context: ssl.SSLContext | None) -> int:
    # Most fleets do not need the frame layer, and start faster without it.
    from sidecar.deployment.local_fleet.http2_server import Http2Connection  # noqa: PLC0415

    def note_head(head: "Head") -> None:
        if head.target != b"/health":
            headers = dict((*head.plain, *head.removed))
            os.write(seen, headers.get(ID_HEADER.encode(), b"none") + b"\n")

    server = await asyncio.get_running_loop().create_server(
        lambda: cast("asyncio.Protocol", Http2Connection(note_head, respond_over_http2)),
        HOST,
        port,
        ssl=context,
    )
    return int(server.sockets[0].getsockname()[1])


if __name__ == "__main__":
    main()
