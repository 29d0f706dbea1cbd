"""Requests to a real server, and how its responses are interpreted."""

from pathlib import Path

import pytest
from aiohttp import web

from sidecar.audit.sinks.exporter import RefusedError, SinkError, TooLargeError
from sidecar.audit.sinks.http_post import ANSWER_BYTES, HttpPost
from sidecar.gate.recording.sinks import in_thread
from tests.audit.sinks.parts import Receiver, settings


def post(receiver: Receiver, **changes: object) -> HttpPost:
    return HttpPost(
        settings("http", receiver.url, **changes), "application/json", in_thread("test")
    )


async def test_a_batch_is_compressed_and_sent_with_the_token(
    receiver: Receiver, tmp_path: Path
) -> None:
    token = tmp_path / "token"
    token.write_text("hunter2\n")
    made = post(receiver, token_file=token)
    receiver.body = b"thanks"
    assert await made.send(lambda: b"[1]") == b"thanks"
    await made.close()
    [request] = receiver.requests
    assert receiver.bodies == [b"[1]"]
    assert request.headers["Content-Encoding"] == "gzip"
    assert request.headers["Content-Type"] == "application/json"
    assert request.headers["Authorization"] == "Bearer hunter2"
    assert request.headers["User-Agent"].startswith("epochgate/")


@pytest.mark.parametrize(
    ("status", "retry", "kind", "wait_s"),
    [
        (408, None, SinkError, 0), (425, None, SinkError, 0), (429, "7", SinkError, 7),
        (500, None, SinkError, 0), (503, "120", SinkError, 120), (502, "soon", SinkError, 0),
        (503, "Wed, 21 Oct 2026 07:28:30 GMT", SinkError, 30), (413, None, TooLargeError, 0),
        (429, "Wed Oct 21 07:28:09 2026", SinkError, 9), (429, "604800", SinkError, 604800),
        (503, "Tue, 20 Oct 2026 07:28:00 GMT", SinkError, 0),
        (400, "5", RefusedError, 0), (401, None, RefusedError, 0), (404, None, RefusedError, 0),
        (307, None, RefusedError, 0), (304, None, RefusedError, 0),
    ],
)  # fmt: skip
async def test_only_a_2xx_status_acknowledges_a_batch(
    receiver: Receiver, status: int, retry: str | None, kind: type[SinkError], wait_s: float
) -> None:
    headers = {"Location": receiver.url} | ({} if retry is None else {"Retry-After": retry})
    headers["Date"] = "Wed, 21 Oct 2026 07:28:00 GMT"
    receiver.answers = [web.Response(status=status, headers=headers)]
    made = post(receiver)
    with pytest.raises(SinkError) as failed:
        await made.send(lambda: b"[]")
    await made.close()
    assert type(failed.value) is kind
    assert (str(failed.value), failed.value.wait_s) == (f"answered {status}", wait_s)
    assert len(receiver.requests) == 1, "redirections are not followed"


@pytest.mark.parametrize("status", [200, 202, 204])
async def test_every_2xx_status_acknowledges_a_batch(receiver: Receiver, status: int) -> None:
    receiver.answers = [web.Response(status=status)]
    made = post(receiver)
    assert await made.send(lambda: b"[]") == b""
    await made.close()


async def test_only_the_start_of_a_long_response_is_read(receiver: Receiver) -> None:
    receiver.body = b"x" * (3 * ANSWER_BYTES)
    made = post(receiver)
    assert len(await made.send(lambda: b"[]")) == ANSWER_BYTES
    receiver.body = b"ok"
    assert await made.send(lambda: b"[]") == b"ok", "what was left unread is not the next answer"
    await made.close()


async def test_the_error_for_a_receiver_without_tls_is_clear(receiver: Receiver) -> None:
    url = receiver.url.replace("http://", "https://")
    made = HttpPost(settings("http", url), "application/json", in_thread("test"))
    with pytest.raises(SinkError, match="TLS failed"):
        await made.send(lambda: b"[]")
    await made.close()


async def test_the_error_for_an_unusable_file_contains_its_name(tmp_path: Path) -> None:
    missing = settings("http", "https://h/", ca_file=tmp_path / "none")
    made = HttpPost(missing, "x", in_thread("test"))
    with pytest.raises(SinkError, match=r"caFile .*none: cannot be read: No such file"):
        await made.send(lambda: b"[]")
