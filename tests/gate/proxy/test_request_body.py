"""Request bodies: reading and timeouts."""

import asyncio
import threading
from pathlib import Path

import pytest

from sidecar.core.instant import BootNs, Now, WallMs
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request import sources
from sidecar.core.request.head import Header, RequestHead
from sidecar.core.request.source_body import ModelBody
from sidecar.gate.proxy.downstream import DownstreamConnection
from sidecar.gate.proxy.http1.body_decoder import BodyLimits, choose_decoder
from sidecar.gate.proxy.http1.request_parser import ParsedRequest
from sidecar.gate.proxy.request_body import TURN_BYTES, RequestBody
from sidecar.gate.proxy.request_body_files import QUEUE_BYTES, BodyFiles, NoSpace
from tests.support.compiled import replaces_a_method

pytestmark = replaces_a_method

BOUNDS = BodyLimits(64, 4096)
HEAD = RequestHead(b"POST", b"/x", b"/x", ((b"content-type", b"application/json"),))
GOOD = b'{"model":"m"}'


class Received:
    """The side of a client that takes its body as a connection of HTTP/1.1 does."""

    take_body = DownstreamConnection.take_body
    refuse_body = DownstreamConnection.refuse_body

    def __init__(self, buffer: bytes, *, eof: bool = False) -> None:
        self.buffer = buffer
        self.eof = eof
        self.body_done = False
        self.interims = []
        self.resumed = asyncio.Event()
        self._body = self._upstream = None

    def of(self, body: RequestBody) -> "Received":
        request = body._request
        self._body = self._body or choose_decoder(request.length, BOUNDS, chunked=request.chunked)
        return self

    def resume_body(self) -> None:
        self.resumed.set()

    def send_interim(self, head) -> None:
        self.interims.append(head.status)


def intake(
    length: int | None = None, *, expects: bool = False, head: RequestHead = HEAD
) -> RequestBody:
    request = ParsedRequest(
        head, 1, length, chunked=length is None, keep_alive=True, expects=expects, trace=None
    )
    return RequestBody(request)


def take(body: RequestBody, received: Received) -> bytes:
    return body.read(received.of(body))


def reading(max_bytes=100):
    return sources.Sources(ModelBody(max_bytes=max_bytes))


def read(body, received, max_bytes=100, files=None):
    found = body.read_invocation(received.of(body), reading(max_bytes), files)
    return found and b"".join(found.models)


def at(boot: int) -> Now:
    return Now(BootNs(boot), WallMs(0))


def test_bytes_of_the_next_request_stay_in_the_buffer() -> None:
    body, received = intake(3), Received(b"abcGET /")
    assert (take(body, received), body.done, received.buffer) == (b"abc", True, b"GET /")
    assert (take(body, received), received.buffer) == (b"", b"GET /")


def test_a_chunked_body_loses_its_framing() -> None:
    body, received = intake(), Received(b"1;a=b\r\na\r\n2\r\nbc\r\n")
    assert (take(body, received), body.done) == (b"abc", False)
    received.buffer = b"0\r\nt: x\r\n\r\nGET"
    assert (take(body, received), body.done, received.buffer) == (b"", True, b"GET")


@pytest.mark.parametrize("length", [4, None])
def test_a_body_that_ends_too_early_is_an_error(length: int | None) -> None:
    with pytest.raises(ProtocolError) as caught:
        take(intake(length), Received(b"1\r\n", eof=True))
    assert caught.value.reason is Reason.REQUEST_MALFORMED


def test_a_discarded_body_is_done_only_if_it_was_complete() -> None:
    def dropped(body: RequestBody, received: Received) -> bool:
        body.discard(received.of(body))
        return received.body_done

    assert dropped(intake(3), Received(b"abcd"))
    assert not dropped(intake(3), Received(b"ab"))
    assert not dropped(intake(), Received(b"no size\r\n"))
    failed = Received(b"abc")
    failed.refuse_body()
    assert not dropped(intake(3), failed)


def test_the_body_timeout_restarts_after_enough_bytes_not_after_each() -> None:
    body = intake(1000)
    assert body.client_wait_start(at(5), 100, restart=False) == 5
    take(body, Received(b"a" * 99))
    assert body.client_wait_start(at(6), 100, restart=False) == 5
    assert body.client_wait_start(at(7), 100, restart=True) == 7
    take(body, Received(b"a" * 100))
    assert body.client_wait_start(at(8), 100, restart=False) == 8
    body.stop_client_wait()
    assert body.client_wait_start(at(9), 100, restart=False) == 9


def test_buffered_bytes_are_returned_once_before_the_rest() -> None:
    body, received = intake(len(GOOD)), Received(GOOD[:5])
    assert (read(body, received), body.preread_limit) == (None, 100)
    received.buffer = GOOD[5:] + b"GET /"
    assert (read(body, received), body.preread_limit, body.done) == (b"m", 0, True)
    assert (take(body, received), received.buffer) == (GOOD, b"GET /")
    assert take(body, received) == b""


def test_a_body_over_the_buffer_limit_has_no_model_but_stays_complete() -> None:
    body, received = intake(), Received(b"d\r\n" + GOOD + b"\r\n")
    assert read(body, received, 13) is None
    received.buffer = b"1\r\n \r\n"
    assert (read(body, received, 13), body.preread_limit, body.done) == (b"", 0, False)
    received.buffer = b"1\r\nx\r\n0\r\n\r\n"
    assert take(body, received) == GOOD + b" x"


def test_a_body_with_a_too_large_length_is_not_buffered() -> None:
    body, received = intake(14, expects=True), Received(b"")
    assert (read(body, received, 13), body.preread_limit, received.interims) == (b"", 0, [])


def test_100_continue_is_sent_once_and_only_for_an_incomplete_body() -> None:
    body, received = intake(13, expects=True), Received(b"")
    assert read(body, received) is None
    assert read(body, received) is None
    assert received.interims == [100]
    body, received = intake(13, expects=True), Received(GOOD)
    assert (read(body, received), received.interims) == (b"m", [])


def test_a_request_without_a_body_is_done_at_once() -> None:
    assert intake(0).done
    assert not intake(1).done
    assert not intake().done


# Bodies in files.

LARGE = b'{"a":"' + b"x" * 3 * QUEUE_BYTES + b'","model":"m"}'


async def resumed(received: Received) -> None:
    async with asyncio.timeout(10):
        await received.resumed.wait()
    received.resumed.clear()


async def read_large(body: RequestBody, received: Received, files: BodyFiles) -> bytes:
    while (found := read(body, received, 100, files)) is None:
        if body.paused:
            await resumed(received)
    return found


@pytest.mark.parametrize("chunked", [False, True])
async def test_a_body_from_a_file_is_returned_whole(tmp_path: Path, chunked: object) -> None:
    raw = b"%x\r\n%b\r\n0\r\n\r\n" % (len(LARGE), LARGE) if chunked else LARGE
    body, received = intake(None if chunked else len(LARGE)), Received(raw + b"GET /")
    files = BodyFiles(tmp_path, 2**30, 0)
    assert await read_large(body, received, files) == b"m"
    assert (body.done, body.paused, body.preread_limit) == (True, False, 0)
    taken = take(body, received)
    while body.paused:
        if not body.has_buffered_body:
            await resumed(received)
        taken += take(body, received)
    assert taken == LARGE
    assert (take(body, received), received.buffer, files.taken_bytes) == (b"", b"GET /", 0)


async def test_one_turn_searches_a_limited_part_of_the_body() -> None:
    """Otherwise a large body would delay all other requests."""
    body, received = intake(len(LARGE)), Received(LARGE)
    read(body, received, len(LARGE))
    assert len(received.buffer) == len(LARGE) - TURN_BYTES


async def test_a_client_is_paused_while_the_disk_is_slow(tmp_path: Path) -> None:
    body, received = intake(len(LARGE)), Received(LARGE)
    files, go_on = BodyFiles(tmp_path, 2**30, 0), threading.Event()
    files.run(go_on.wait, lambda _: None)
    try:
        while not body.paused:
            assert read(body, received, 100, files) is None
        left = len(received.buffer)
        assert read(body, received, 100, files) is None
        assert len(received.buffer) == left > 0
        assert not received.resumed.is_set()
    finally:
        go_on.set()
    await resumed(received)
    assert not body.paused
    body.close()
    assert (body.done, body.preread_limit, files.taken_bytes) == (True, 0, 0)


async def test_a_discarded_body_frees_its_file(tmp_path: Path) -> None:
    body, received = intake(len(LARGE) + 1), Received(LARGE)
    files = BodyFiles(tmp_path, 2**30, 0)
    while received.buffer:
        assert read(body, received, 100, files) is None
        if body.paused:
            await resumed(received)
    assert files.taken_bytes > 0
    body.discard(received)
    assert files.taken_bytes == 0


@pytest.mark.parametrize(
    ("headers", "sent", "problem"),
    [
        ((), GOOD, sources.WRONG_TYPE),
        ((*HEAD.headers, (b"content-encoding", b"br")), GOOD, sources.COMPRESSED),
        (
            HEAD.headers,
            b'{"model": 12}',
            'the "model" of the body is not a string of visible ASCII characters',
        ),
        (HEAD.headers, GOOD + b" " * 100, NoSpace.MEMORY.value),
    ],
    ids=["type", "encoded", "value", "memory"],
)
async def test_the_result_tells_why_the_model_is_unknown(
    headers: tuple[Header, ...], sent: bytes, problem: str
) -> None:
    head = RequestHead(b"POST", b"/x", b"/x", headers)
    body = intake(len(sent), head=head)
    found = body.read_invocation(Received(sent).of(body), reading())
    assert (found.models, found.model_problem) == ((), problem)
