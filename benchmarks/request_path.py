"""Send requests through the whole data plane in one process, without a network.

`python -m benchmarks.request_path COUNT permit|deny [POLICY]` sends COUNT requests over one kept
connection and exits. POLICY is a file with the canonical bytes of a policy. `instructions.py`
counts the processor's instructions meanwhile, for earlier releases too, so without POLICY this file
uses only what the first release has. Connections are objects in memory; parser, decision, journal
and metrics are those of a sidecar.
"""

import asyncio
import socket
import sys
import tempfile
from pathlib import Path

from benchmarks import decide, request
from sidecar.core.decision.gate import Gate
from sidecar.gate.proxy.server import Server
from sidecar.runtime.config import sections
from sidecar.runtime.host import clock

ANSWER = b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: %d\r\n\r\n%b" % (
    len(request.ANSWER),
    request.ANSWER.encode(),
)
SETTLE = 100  # requests; then the records are removed, as a sequencer would do


class Wire(asyncio.Transport):
    """One end of a connection; written bytes are passed on in the same turn of the event loop.

    Args:
        written: Called with the bytes.
    """

    def __init__(self, written):
        super().__init__()
        self._written = written
        self._sock, self._peer = socket.socketpair()
        self._sock.setblocking(False)  # noqa: FBT003 (its one argument)

    def write(self, data):
        self._written(data)

    def get_extra_info(self, name, default=None):
        return {"socket": self._sock, "peername": (request.HOST, 1)}.get(name, default)

    def get_write_buffer_size(self):
        return 0

    def set_write_buffer_limits(self, high=None, low=None):
        pass

    def is_closing(self):
        return False

    def pause_reading(self):
        pass

    def resume_reading(self):
        pass

    def abort(self):
        self._sock.close()
        self._peer.close()

    close = abort


class Loop(asyncio.SelectorEventLoop):
    """Stores the protocol for clients, and connects to an upstream that responds at once."""

    made = None

    async def create_server(self, made, *arguments, **named):
        self.made = made
        return await super().create_server(made, *arguments, **named)

    async def create_connection(self, made, *_, **__):
        protocol = made()
        wire = Wire(lambda _: self.call_soon(protocol.data_received, ANSWER))
        protocol.connection_made(wire)
        return wire, protocol


async def ask(count, raw, folder, snapshot):
    """Send `count` requests, each after the response to the previous one."""
    loop = asyncio.get_running_loop()
    parts = decide._Path(folder, snapshot)  # noqa: SLF001 (as released)
    recorder, observer, journal = parts._recorder, parts._observer, parts._journal  # noqa: SLF001
    gate = Gate()
    settings = sections.Proxy(inbound=sections.Address(request.HOST, 0))
    server = Server(settings, gate, clock.now, recorder, observer)
    gate.publish(snapshot)
    await server.start()
    answered = asyncio.Event()
    client = loop.made()
    client.connection_made(Wire(lambda data: data.startswith(b"HTTP/1.1 ") and answered.set()))
    for number in range(count):
        client.data_received(raw)
        await answered.wait()
        answered.clear()
        if number % SETTLE == 0:
            journal.unsequenced.clear()
    client.connection_lost(None)
    await server.close()


def main():
    count, kind = int(sys.argv[1]), sys.argv[2]
    denied = f"GET /v1/models HTTP/1.1\r\nhost: {request.HOST}\r\naccept: */*\r\n\r\n"
    raw = {"permit": request.wire(), "deny": denied.encode()}[kind]
    policy = Path(sys.argv[3]).read_bytes() if sys.argv[3:] else None
    snapshot = decide.snapshot_with(policy) if policy else decide.snapshot(decide.SHOWN_RULES)
    with tempfile.TemporaryDirectory() as scratch, asyncio.Runner(loop_factory=Loop) as runner:
        runner.run(ask(count, raw, Path(scratch) / "log", snapshot))
        if policy:
            with next(Path(scratch).glob("log/*.jsonl")).open("rb") as journal:
                records = journal.read(8192)
            assert b'"decision":"%b"' % kind.encode() in records
            assert (b'"requested-model":"m"' in records) == snapshot.policy.sources.reads_model


if __name__ == "__main__":
    main()
