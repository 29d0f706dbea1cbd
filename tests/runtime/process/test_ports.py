"""A port answers, or one line says why it cannot be opened and what to change."""

import errno
import io
import json
import os
import socket

import aiohttp
import pytest
from aiohttp import web

from sidecar.runtime.config.sections import Address
from sidecar.runtime.process import ports
from sidecar.runtime.process.start_error import StartError
from sidecar.runtime.telemetry import logs

HOST = "127.0.0.1"
PORTS = {"status": logs.STATUS_LISTENING, "public": logs.PUBLIC_LISTENING}
EITHER = pytest.mark.parametrize("port", PORTS)


async def refused(where: Address, port: str) -> str:
    log = logs.setup("info", io.StringIO(), lambda _: None)
    with pytest.raises(StartError) as caught:
        await ports.listen(web.Application(), where, log, port)
    message = str(caught.value)
    assert message.startswith(f"{port} port: {where}: ")
    assert message.endswith(f"; change spec.listen.{port}")
    return message


@EITHER
async def test_the_port_answers_and_its_address_is_logged(port: str) -> None:
    stream = io.StringIO()
    log = logs.setup("info", stream, lambda _: None)
    runner = await ports.listen(web.Application(), Address(HOST, 0), log, port)
    event = json.loads(stream.getvalue())
    assert event["event"] == PORTS[port]
    async with (
        aiohttp.ClientSession() as session,
        session.get(f"http://{event['address']}") as got,
    ):
        assert got.status == 404
    await runner.cleanup()


@pytest.fixture
def without_ipv6(monkeypatch: pytest.MonkeyPatch) -> None:
    """Like a node whose kernel was started with `ipv6.disable=1`."""

    class Sockets(socket.socket):
        def __init__(self, family: int = -1, *more: int, **named: int | None) -> None:
            if family == socket.AF_INET6:
                raise OSError(errno.EAFNOSUPPORT, os.strerror(errno.EAFNOSUPPORT))
            super().__init__(family, *more, **named)

    monkeypatch.setattr(socket, "socket", Sockets)


@EITHER
@pytest.mark.usefixtures("without_ipv6")
async def test_a_missing_address_family_is_named(port: str) -> None:
    assert "Address family not supported" in await refused(Address("::", 0), port)


@EITHER
async def test_a_port_that_is_taken_is_named(port: str) -> None:
    with socket.create_server((HOST, 0)) as taken:
        assert "in use" in await refused(Address(HOST, taken.getsockname()[1]), port)


@EITHER
async def test_an_address_of_another_machine_is_named(port: str) -> None:
    assert "Cannot assign requested address" in await refused(Address("192.0.2.1", 0), port)


@EITHER
async def test_a_name_without_an_address_is_named(port: str) -> None:
    await refused(Address("nowhere.invalid", 0), port)
