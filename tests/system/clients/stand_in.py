"""A service that answers in the protocols of the clients, always with the words "one two".

If a request contains the word "endless", the service sends the first piece of its response and
then waits, so that a halt always arrives in the middle of the response.
"""

import asyncio
import json
import threading
from contextlib import contextmanager

from aiohttp import web

from sidecar.deployment.local_fleet.processes import HOST

WORDS = ("one ", "two")
TEXT = "".join(WORDS)
EVENTS, LINES, JSON = "text/event-stream", "application/x-ndjson", "application/json"


def _event(data, name=""):
    return (f"event: {name}\n" if name else "") + f"data: {json.dumps(data)}\n\n"


def _openai(request, body):
    common = {"id": "c1", "created": 0, "model": "m", "system_fingerprint": ""}
    if not body.get("stream"):
        message = {"role": "assistant", "content": TEXT}
        choice = {"index": 0, "finish_reason": "stop", "message": message}
        return JSON, [json.dumps({**common, "object": "chat.completion", "choices": [choice]})]
    choices = [{"index": 0, "delta": {"role": "assistant", "content": word}} for word in WORDS]
    chunks = [{**common, "object": "chat.completion.chunk", "choices": [one]} for one in choices]
    return EVENTS, [*map(_event, chunks), "data: [DONE]\n\n"]


def _anthropic(request, body):
    usage = {"input_tokens": 1, "output_tokens": 2}
    message = {"id": "m1", "type": "message", "role": "assistant", "model": "m", "usage": usage}
    if not body.get("stream"):
        return JSON, [json.dumps({**message, "content": [{"type": "text", "text": TEXT}]})]

    def named(name, **fields):
        return _event({"type": name, **fields}, name)

    start = named("message_start", message={**message, "content": []})
    start += named("content_block_start", index=0, content_block={"type": "text", "text": ""})
    first, second = (
        named("content_block_delta", index=0, delta={"type": "text_delta", "text": word})
        for word in WORDS
    )
    end = named("content_block_stop", index=0) + named("message_stop")
    return EVENTS, [start + first, second, end]


def _ollama(request, body):
    def line(text):
        message = {"role": "assistant", "content": text}
        return json.dumps({"model": "m", "message": message, "done": text.endswith("two")}) + "\n"

    return (LINES, [*map(line, WORDS)]) if body.get("stream", True) else (JSON, [line(TEXT)])


def _tgi(request, body):
    if not (body.get("stream") or request.path == "/generate_stream"):
        answer = {"generated_text": TEXT}
        return JSON, [json.dumps([answer] if request.path == "/" else answer)]
    tokens = [{"id": 1, "text": word, "logprob": 0.0, "special": False} for word in WORDS]
    return EVENTS, [_event({"index": 0, "token": token}) for token in tokens]


def _open_inference(request, body):
    output = {"name": "text", "datatype": "BYTES", "shape": [1], "data": [TEXT]}
    text = json.dumps({"model_name": "m", "outputs": [output]})
    return JSON, [text[:20], text[20:]]


def _a2a(request, body):
    def result(**fields):
        return {"jsonrpc": "2.0", "id": body["id"], "result": fields}

    if body["method"] == "SendMessage":
        message = {"messageId": "m1", "role": "ROLE_AGENT", "parts": [{"text": TEXT}]}
        return JSON, [json.dumps(result(message=message))]
    artifacts = [{"artifactId": word, "parts": [{"text": word}]} for word in WORDS]
    updates = [{"taskId": "t1", "contextId": "c1", "artifact": one} for one in artifacts]
    return EVENTS, [_event(result(artifactUpdate=update)) for update in updates]


def _root(request, body):
    return (_a2a if "jsonrpc" in body else _tgi)(request, body)


ANSWERS = {
    "/v1/chat/completions": _openai,
    "/v1/messages": _anthropic,
    "/api/chat": _ollama,
    "/generate": _tgi,
    "/generate_stream": _tgi,
    "/v2/models/m/infer": _open_inference,
    "/": _root,
}


class StandIn:
    """The service.

    Attributes:
        port: Its port on the loopback.
        requests: Number of requests that have reached it.
        is_waiting: Is set when an endless response has begun.
    """

    def __init__(self):
        self.port = self.requests = 0
        self.is_waiting = threading.Event()

    async def answer(self, request):
        self.requests += 1
        text = await request.text()
        content_type, pieces = ANSWERS[request.path](request, json.loads(text))
        response = web.StreamResponse(headers={"Content-Type": content_type})
        if content_type == JSON:
            response.content_length = len("".join(pieces))
        await response.prepare(request)
        for piece in pieces:
            await response.write(piece.encode())
            if "endless" in text:
                self.is_waiting.set()
                await asyncio.Event().wait()
        return response

    async def health(self, request):
        return web.Response(text="ok")

    async def talk(self, request):
        self.requests += 1
        socket = web.WebSocketResponse()
        await socket.prepare(request)
        async for message in socket:
            for word in WORDS[:1] if message.data == "endless" else WORDS:
                await socket.send_str(word)
            if message.data == "endless":
                self.is_waiting.set()
        return socket


@contextmanager
def stand_in():
    """Run the service in a thread during the block."""
    service, app = StandIn(), web.Application()
    app.add_routes([web.post(path, service.answer) for path in ANSWERS])
    app.add_routes([web.get("/v1/realtime", service.talk), web.get("/health", service.health)])
    runner = web.AppRunner(app, access_log=None, handler_cancellation=True, shutdown_timeout=0.1)
    loop = asyncio.new_event_loop()
    loop.run_until_complete(runner.setup())
    loop.run_until_complete(web.TCPSite(runner, HOST, 0).start())
    service.port = runner.addresses[0][1]
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    try:
        yield service
    finally:
        asyncio.run_coroutine_threadsafe(runner.cleanup(), loop).result()
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()
