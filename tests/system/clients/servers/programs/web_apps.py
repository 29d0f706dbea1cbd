"""A small OpenAI-compatible service, for uvicorn (`asgi`) and for gunicorn (`wsgi`).

A stream goes on until the server notices that its connection has closed.
"""

import asyncio
import itertools
import json
import time

PAUSE_S = 0.02
EVENT = b'data: {"choices":[{"index":0,"delta":{"content":"open"}}]}\n\n'
COMPLETION = b'{"choices":[{"index":0,"message":{"role":"assistant","content":"open"}}]}'
MODELS = b'{"object":"list","data":[{"id":"m","object":"model"}]}'


def answer(path):
    return MODELS if path == "/v1/models" else COMPLETION


def is_stream(body):
    return bool(body) and json.loads(body).get("stream", False)


def wsgi(environ, start_response):
    if not is_stream(environ["wsgi.input"].read()):
        start_response("200 OK", [("Content-Type", "application/json")])
        yield answer(environ["PATH_INFO"])
        return
    start_response("200 OK", [("Content-Type", "text/event-stream")])
    for event in itertools.repeat(EVENT):
        yield event
        time.sleep(PAUSE_S)


async def asgi(scope, receive, send):
    if scope["type"] == "websocket":
        await echo(receive, send)
    else:
        await respond(scope["path"], receive, send)


async def respond(path, receive, send):
    body, message = b"", {"more_body": True}
    while message.get("more_body"):
        message = await receive()
        body += message.get("body", b"")
    kind = b"text/event-stream" if is_stream(body) else b"application/json"
    await send({"type": "http.response.start", "status": 200, "headers": [(b"content-type", kind)]})
    if not is_stream(body):
        await send({"type": "http.response.body", "body": answer(path)})
        return
    disconnected = asyncio.ensure_future(receive())
    while not disconnected.done():
        await send({"type": "http.response.body", "body": EVENT, "more_body": True})
        await asyncio.wait([disconnected], timeout=PAUSE_S)


async def echo(receive, send):
    await receive()
    await send({"type": "websocket.accept"})
    while (message := await receive())["type"] == "websocket.receive":
        await send(message | {"type": "websocket.send"})
