"""A real sidecar that is halted, stopped or killed delivers nothing more to a busy service."""

import asyncio
import signal
import socket
from contextlib import closing, suppress

import pytest

from tests.support import builders
from tests.system.integration.harness import HOST, LIMIT_S

HELD_MAX = 16 * 1024  # what a receive buffer of 4 KiB holds at most
HEAD = b"POST /v1/files HTTP/1.1\r\nHost: m\r\ncontent-length: 1000000\r\n\r\n"


def largest_send_queue(port):
    """Return how many bytes wait at most in a socket that is connected to a port."""
    with open("/proc/net/tcp") as table:  # noqa: PTH123
        rows = [row.split() for row in table][1:]
    return max(int(row[4][:8], 16) for row in rows if row[2].endswith(f":{port:04X}"))


@pytest.mark.sidecar(drain={"timeout": "100ms"})
@pytest.mark.parametrize("number", [None, signal.SIGTERM, signal.SIGKILL])
async def test_an_upload_that_waits_in_the_kernel_is_discarded(world, number):
    loop = asyncio.get_running_loop()
    with socket.socket() as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        listener.bind((HOST, 0))
        listener.listen()
        listener.settimeout(0)
        port = listener.getsockname()[1]
        world.hand.put_epoch(routes=builders.routes_bytes(port))
        world.hand.pulse()
        world.hand.start()
        await world.sidecar.start()
        async with asyncio.timeout(LIMIT_S):
            while (await world.state())["state"] != "running":
                await asyncio.sleep(0.01)
            reader, writer = await asyncio.open_connection(HOST, world.sidecar.inbound)
            writer.write(HEAD + b"x" * 1_000_000)
            with closing((await loop.sock_accept(listener))[0]) as service, closing(writer):
                while largest_send_queue(port) < 2 * HELD_MAX:
                    await asyncio.sleep(0.01)
                if number is None:
                    world.hand.put_order(world.hand.order())
                    assert b"EG901" in await reader.readuntil(b"\r\n\r\n")
                    await world.state()  # the sidecar closes the socket in its next turn
                else:
                    await asyncio.to_thread(world.sidecar.end, number)
                received = 0
                with suppress(ConnectionResetError):
                    while data := await loop.sock_recv(service, 1 << 16):
                        received += len(data)
                writer.transport.abort()
    world.service.seen.extend(world.sidecar.permits())  # the other service got this request
    assert 0 < received <= HELD_MAX
