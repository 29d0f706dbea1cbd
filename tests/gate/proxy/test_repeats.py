"""Requests on an idle connection that the upstream closes at the same moment."""

import asyncio
import os
import socket
from collections.abc import Callable

import pytest

from sidecar.core.reason import Reason
from tests.gate.proxy.kept import served_client, upstream_socket
from tests.gate.proxy.world import HOUR_MS, OK, Received, World, decision_id, request, running

GET, HEAD = request("GET"), request("HEAD")
POST = request(body=b"{}")


def close_late(world: World) -> None:
    """Close the connection on the upstream's side, too late for the check before the write."""
    with upstream_socket(world) as service:
        service.shutdown(socket.SHUT_RDWR)


def close_before_write(world: World) -> None:
    """Close the connection so that not even the first byte can be written."""
    [upstream] = [one._upstream for one in world.server._connections if one._upstream]
    shown = upstream._transport.get_extra_info("socket")
    with socket.socket(fileno=os.dup(shown.fileno())) as sock:
        sock.shutdown(socket.SHUT_RDWR)


def run_before_write(world: World, deed: Callable[[World], None]) -> None:
    """Run an action once, between the check of the connection and the write."""

    def once() -> None:
        world.recorder.before = lambda: None
        deed(world)

    world.recorder.before = once


@pytest.mark.parametrize(
    ("deed", "data"), [(close_late, GET), (close_before_write, GET), (close_before_write, POST)]
)
async def test_a_resent_request_keeps_its_decision(
    deed: Callable[[World], None], data: bytes
) -> None:
    async with running() as world:
        client, _ = await served_client(world)
        run_before_write(world, deed)
        client.send(data)
        assert (await client.response()).status == 200
        assert world.service.connections == 2
        assert world.recorder.permits == 2
        assert [end.kind for end in world.recorder.outcomes] == ["permit", "permit"]
        ids = [received.value(b"x-epochgate-decision-id") for received in world.service.received]
        assert ids == [decision_id(0).encode(), decision_id(1).encode()]


async def test_the_rest_of_a_body_is_sent_on_the_new_connection() -> None:
    async with running() as world:
        client, _ = await served_client(world)
        run_before_write(world, close_before_write)
        data = request(body=b"0123456789")
        client.send(data[:-5])
        await world.until(lambda: world.recorder.permits == 2)
        client.send(data[-5:])
        assert (await client.response()).status == 200
        assert world.service.received[-1].body == b"0123456789"


async def test_a_request_that_may_have_had_an_effect_is_not_resent() -> None:
    async with running() as world:
        world.lossy = True
        client, _ = await served_client(world)
        run_before_write(world, close_late)
        client.send(POST)
        response = await client.response()
        assert (response.status, response.reason) == (502, "EG021")
        assert world.service.connections == 1
        assert world.recorder.outcomes[-1].kind == "error"


async def test_a_request_whose_response_has_begun_is_not_resent() -> None:
    async with running() as world:
        client, _ = await served_client(world)

        async def answer(received: Received, writer: asyncio.StreamWriter) -> None:
            writer.write(OK[:10])
            writer.close()

        world.service.answer = answer
        client.send(GET)
        assert (await client.response()).reason == "EG021"
        assert len(world.service.received) == 2


async def test_a_request_is_not_resent_if_a_new_connection_closes_without_a_response() -> None:
    """The connection was not idle, so the request itself may have made the upstream close it."""
    async with running() as world:

        async def answer(received: Received, writer: asyncio.StreamWriter) -> None:
            writer.close()

        world.service.answer = answer
        assert (await world.ask(GET)).reason == "EG021"
        assert len(world.service.received) == 1


async def test_a_request_is_not_resent_after_the_gate_has_closed() -> None:
    async with running() as world:
        world.lossy = True
        client, _ = await served_client(world)

        def closes(world: World) -> None:
            close_before_write(world)
            asyncio.get_running_loop().call_soon(world.hold)  # while the next connection is opened

        run_before_write(world, closes)
        client.send(POST)
        response = await client.response()
        assert (response.status, response.reason) == (503, "EG801")
        assert len(world.service.received) == 1
        [_, end] = world.recorder.outcomes
        assert (end.kind, end.reason, end.sent) == ("abort", Reason.QUORUM_LOST, False)


async def test_a_late_second_attempt_is_detected() -> None:
    async with running() as world:
        client, _ = await served_client(world)

        def closes(world: World) -> None:
            close_late(world)
            # The clock is read twice around the first write, once each when its connection ends and
            # when another one is requested, opened and used, and once before the second write.
            world.clock.jumps_ms.extend([0] * 7 + [HOUR_MS])

        run_before_write(world, closes)
        client.send(GET)
        response = await client.response()
        assert (response.status, response.reason) == (503, "EG102")
        end = world.recorder.outcomes[-1]
        assert (end.kind, end.reason, end.sent) == ("late", Reason.LEASE_EXPIRED, True)


async def test_an_unreachable_upstream_leaves_one_decision_with_one_outcome() -> None:
    async with running() as world:
        world.lossy = True
        client, _ = await served_client(world)

        def stops(world: World) -> None:
            close_before_write(world)
            world.service._server.close()

        run_before_write(world, stops)
        client.send(POST)
        response = await client.response()
        assert (response.status, response.reason) == (502, "EG020")
        assert world.recorder.denials == []
        assert world.recorder.outcomes[-1][1:] == ("error", Reason.UPSTREAM_UNREACHABLE, False, 502)
