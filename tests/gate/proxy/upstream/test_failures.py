"""Operators learn where and how an upstream failed; clients learn only whether to retry."""

import asyncio
from dataclasses import replace

import pytest

from sidecar.core.reason import Reason
from sidecar.gate.proxy.upstream import failures
from tests.gate.proxy.world import Received, Response, World, made_routes, request, running

OK = b"HTTP/1.1 200 OK\r\n"
CHUNKED = b"Transfer-Encoding: chunked\r\n"
INVALID = {
    "101 header lines; limits.headFields permits 100": OK + b"a: b\r\n" * 101,
    "larger than limits.responseHead": OK + b"a: " + b"b" * 70_000 + b"\r\n",
    "with Transfer-Encoding": OK + CHUNKED + b"Content-Length: 1\r\n",
    "Content-Length": OK + b"Content-Length: 1\r\nContent-Length: 1\r\n",
    "other than a single `chunked`": OK + b"Transfer-Encoding: gzip\r\n",
    "longer than limits.fieldName": OK + b"a" * 300 + b": b\r\n",
    "a control character": OK + b"a: \x00\r\n",
    "a header line is invalid": OK + b"a b\r\n",
    "status is not from 100 to 599": b"HTTP/1.1 600 No\r\n",
    "speaks TLS": b"\x15\x03\x01\x00\x02\x02\x46",
    "speaks HTTP/2": b"\x00\x00\x12\x04\x00",
    "does not begin with HTTP/1": b"SSH-2.0",
    "the chunked body is invalid: chunk size": OK + CHUNKED + b"\r\nxyz",
}
CLOSED = {"without a response": b"", "before the end of the response head": OK}


def answers(world: World, data: bytes, *, closes: bool = False) -> None:
    async def answer(_: Received, writer: asyncio.StreamWriter) -> None:
        writer.write(data)
        if closes:
            writer.close()

    world.service.answer = answer


def reported(world: World) -> str:
    """Return the problem, after checking that log and audit log got it with the address."""
    ((reason, problem, decision_id),) = world.observer.upstream_failures
    ((kind, detail),) = world.recorder.changes
    assert (kind, detail["decision_id"], detail["reason"]) == (
        "lifecycle",
        decision_id,
        reason.code,
    )
    assert detail["upstream-address"] == problem.address == f"127.0.0.1:{world.service.port}"
    assert detail["denial-problem"] == problem.detail
    return problem.detail


def is_retryable(response: Response) -> bool:
    assert b"127.0.0.1" not in response.body
    should = response.headers[b"x-should-retry"] == b"true"
    assert (b"retry-after" in response.headers) is should
    assert (b'"retryable":true' in response.body) is should
    return should


async def test_each_invalid_response_is_named_and_is_not_retryable() -> None:
    async with running() as world:
        for named, data in INVALID.items():
            answers(world, data + b"\r\n")
            response = await world.ask(request())
            assert (response.reason, is_retryable(response)) == ("EG021", False)
            assert named in reported(world)
            world.observer.upstream_failures.clear()
            world.recorder.changes.clear()


@pytest.mark.parametrize("named", CLOSED)
async def test_a_closed_connection_is_named_and_is_retryable(named: str) -> None:
    async with running() as world:
        answers(world, CLOSED[named], closes=True)
        assert is_retryable(await world.ask(request()))
        assert reported(world) == f"the upstream closed the connection {named}"


async def test_a_response_that_breaks_off_is_named() -> None:
    async with running() as world:
        answers(world, OK + b"Content-Length: 9\r\n\r\nabc", closes=True)
        (await world.connect()).send(request())
        await world.until(lambda: bool(world.recorder.outcomes))
        assert reported(world).endswith("before the end of the response body")


@pytest.mark.parametrize(("method", "key"), [("GET", "response"), ("POST", "total")])
async def test_a_timeout_names_its_limit_and_is_retryable_only_without_work(
    method: str, key: str
) -> None:
    async with running(**{f"{key}_ms": 1000}) as world:
        answers(world, b"")
        client = await world.connect()
        client.send(request(method))
        await world.until(lambda: bool(world.service.received))
        world.clock.move(1000)
        assert is_retryable(await client.response()) is (method == "GET")
        assert reported(world).endswith(f"timeouts.{key} (1000 ms)")


async def test_an_unreachable_upstream_is_named_in_the_denial_for_the_record() -> None:
    async with running() as world:
        await world.service.close()
        assert is_retryable(await world.ask(request()))
        ((reason, problem, _),) = world.observer.upstream_failures
        assert reason is Reason.UPSTREAM_UNREACHABLE
        assert problem.address == f"127.0.0.1:{world.service.port}"
        assert "refused" in problem.detail
        assert world.recorder.decisions[0][0].problem == problem
        assert not world.recorder.changes


def test_a_timeout_of_connecting_names_its_limit() -> None:
    assert "timeouts.connect (5 ms)" in failures.connect_error_text(TimeoutError(), 5)


async def test_a_request_that_is_cut_because_its_route_moved_is_retryable() -> None:
    async with running() as world:
        answers(world, b"")
        client = await world.connect()
        client.send(request())
        await world.until(lambda: bool(world.service.received))
        world.gate.publish(replace(world.gate.snapshot, routes=made_routes(1)))
        response = await client.response()
        assert (response.reason, is_retryable(response)) == ("EG302", True)
