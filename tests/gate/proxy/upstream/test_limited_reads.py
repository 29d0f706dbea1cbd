"""A protocol gets all bytes and the end of its connection, in pieces of the present size."""

import asyncio
import socket

from sidecar.gate.proxy.upstream.limited_reads import LimitedReads


class Pieces(asyncio.Protocol):
    def __init__(self):
        self.pieces, self.lost = [], asyncio.Event()

    def data_received(self, data):
        self.pieces.append(data)

    def connection_lost(self, error):
        self.lost.set()


async def test_each_read_has_the_size_of_that_moment():
    ours, theirs = socket.socketpair()
    transport, protocol = await asyncio.get_running_loop().create_connection(Pieces, sock=ours)
    LimitedReads(transport, lambda: len(protocol.pieces) + 1)
    with theirs:
        theirs.sendall(b"abcdefg")
    await protocol.lost.wait()
    assert protocol.pieces == [b"a", b"bc", b"def", b"g"]
