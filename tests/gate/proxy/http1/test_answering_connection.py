"""The end of a connection. `tests/gate/ext_authz/` tests the rest with real questions."""

import asyncio

from sidecar.gate.proxy.http1 import answering_connection


class OneAnswer(answering_connection.AnsweringConnection):
    """Answers the first bytes, and ends the connection."""

    def __init__(self, lost):
        super().__init__()
        self.lost = lost

    def connection_made(self, transport):
        self._transport = transport

    def connection_lost(self, error):
        super().connection_lost(error)
        self.lost.set()

    def _advance(self):
        self._transport.write(b"answer")
        self._end()


async def test_a_client_that_never_closes_after_its_last_answer_is_dropped(monkeypatch):
    monkeypatch.setattr(answering_connection, "LINGER_S", 0.01)
    lost, loop = asyncio.Event(), asyncio.get_running_loop()
    server = await loop.create_server(lambda: OneAnswer(lost), "127.0.0.1", 0)
    async with server, asyncio.timeout(5):
        reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
        writer.write(b"question")
        assert await reader.read() == b"answer"
        await lost.wait()
        writer.close()
