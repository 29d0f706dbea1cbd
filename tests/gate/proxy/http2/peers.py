"""A client and a service that speak HTTP/2 with the library h2, around the proxy of a `World`."""

import asyncio
import socket
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace

from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.exceptions import ProtocolError
from h2.settings import SettingCodes

from sidecar.core import canonical
from sidecar.core.rules import routes
from tests.gate.proxy.world import running

GRPC = (("content-type", "application/grpc"), ("te", "trailers"))


@dataclass
class Message:
    """What has arrived on one stream."""

    peer: "Peer"
    id: int
    headers: dict = field(default_factory=dict)
    interims: list = field(default_factory=list)
    body: bytearray = field(default_factory=bytearray)
    trailers: dict = field(default_factory=dict)
    ended: bool = False
    reset: int | None = None

    @property
    def is_over(self):
        return self.ended or self.reset is not None or self.peer.is_closed

    def send(self, data, *, end=False):
        """Send payload as the windows permit."""
        waiting = bytes(self.peer.unsent.get(self.id, (b"",))[0])
        self.peer.unsent[self.id] = (waiting + data, end)
        self.peer.flush()

    def send_headers(self, headers, *, end=False):
        self.peer.h2.send_headers(self.id, headers, end_stream=end)
        self.peer.flush()

    def answer(self, body=b"ok"):
        self.send_headers([(":status", "200")])
        self.send(body, end=True)

    def cancel(self, code=8):
        self.peer.h2.reset_stream(self.id, code)
        self.peer.flush()


class Peer(asyncio.Protocol):
    """One side of a connection. With `gives_window` off, it takes only its first window."""

    def __init__(self, *, is_client, settings=(), on_request=None):
        config = H2Configuration(is_client, "latin-1", validate_outbound_headers=False)
        self.h2 = H2Connection(config)
        self.h2.local_settings.update(settings)
        self.h2.local_settings.acknowledge()
        self.on_request, self.authority = on_request, "a"
        self.streams = {}
        self.unsent = {}
        self.withheld = []
        self.gives_window = True
        self.is_corked = self.is_closed = False
        self.go_aways = []

    def connection_made(self, transport):
        self.transport = transport
        self.h2.initiate_connection()
        self.h2.increment_flow_control_window(2**30)
        self.flush()

    def connection_lost(self, error):
        self.is_closed = True

    def data_received(self, data):
        for event in self.h2.receive_data(data):
            self.take(event)
        self.flush()

    def take(self, event):
        stream = self.streams.get(getattr(event, "stream_id", 0))
        match event:
            case events.RequestReceived():
                stream = self.streams[event.stream_id] = Message(self, event.stream_id)
                stream.headers = dict(event.headers)
                self.on_request(stream)
            case events.InformationalResponseReceived():
                stream.interims.append(dict(event.headers)[":status"])
            case events.ResponseReceived():
                stream.headers = dict(event.headers)
            case events.DataReceived():
                stream.body += event.data
                self.withheld.append((event.flow_controlled_length, event.stream_id))
            case events.TrailersReceived():
                stream.trailers = dict(event.headers)
            case events.StreamEnded():
                stream.ended = True
            case events.StreamReset() if stream is not None:
                stream.reset = event.error_code
            case events.ConnectionTerminated():
                self.go_aways.append(event.error_code)
                # h2 would refuse all further frames, although running streams may go on.
                self.h2.state_machine.state = type(self.h2.state_machine.state).CLIENT_OPEN

    def flush(self):
        while self.gives_window and self.withheld:
            self.h2.acknowledge_received_data(*self.withheld.pop())
        for stream_id in list(self.unsent):
            data, end = self.unsent.pop(stream_id)
            with suppress(ProtocolError):  # the stream was reset
                self.send_data(stream_id, memoryview(data), end=end)
        if not self.is_corked and not self.transport.is_closing():
            self.transport.write(self.h2.data_to_send())

    def send_data(self, stream_id, data, *, end):
        while data and (size := min(self.h2.local_flow_control_window(stream_id), 16384)) > 0:
            self.h2.send_data(stream_id, bytes(data[:size]))
            data = data[size:]
        if data:
            self.unsent[stream_id] = (data, end)
        elif end:
            self.h2.end_stream(stream_id)

    def request(self, path="/v1/chat", headers=(), body=b"", *, method="POST", end=True):
        """Begin a request, and return its response as far as it has arrived."""
        stream_id = self.h2.get_next_available_stream_id()
        stream = self.streams[stream_id] = Message(self, stream_id)
        start = [(":method", method), (":scheme", "http"), (":path", path)]
        start.append((":authority", self.authority))
        self.h2.send_headers(stream_id, [*start, *headers], end_stream=end and not body)
        if body:
            self.unsent[stream_id] = (body, end)
        self.flush()
        return stream


class Http2Service:
    """An upstream that keeps all requests. Tests answer them."""

    def __init__(self):
        self.requests = []
        self.peers = []
        self.settings = {}
        self.is_corked = False  # whether a new connection withholds even its settings

    async def start(self, tls=None):
        sock = socket.create_server(("127.0.0.1", 0))
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.port = sock.getsockname()[1]
        self.server = await asyncio.get_running_loop().create_server(
            self.accept, sock=sock, ssl=tls
        )

    def accept(self):
        peer = Peer(is_client=False, settings=self.settings, on_request=self.requests.append)
        peer.is_corked = self.is_corked
        self.peers.append(peer)
        return peer

    def open_windows(self):
        """Let the gate send without limit on later connections, so that it fills the socket."""
        self.settings[SettingCodes.INITIAL_WINDOW_SIZE] = 2**30


def route_to(world, port, **upstream):
    """Send all requests to a port."""
    body = routes.RouteTableBody(
        type=routes.TYPE,
        name="r",
        upstreams={"local": routes.UpstreamBody(host="127.0.0.1", port=port, **upstream)},
        routes=(routes.RouteBody(name="all", paths=("/**",), upstream="local"),),
        exempt=(routes.ExemptBody(target="/health", upstream="local"),),
    )
    world.base = replace(world.base, routes=routes.parse(canonical.dump(body)))
    world.open()


@asynccontextmanager
async def running_http2(*, service=True, **changes):
    """Yield a world and a client. With `service`, `world.http2` is the only upstream."""
    async with running(**changes) as world:
        world.http2 = Http2Service()
        await world.http2.start(changes.get("service_tls"))
        if service:
            world.lossy = True
            route_to(world, world.http2.port, protocol="http2")
        loop = asyncio.get_running_loop()
        _, client = await loop.create_connection(lambda: Peer(is_client=True), *world.where)
        try:
            yield world, client
        finally:
            world.http2.server.close()
            for peer in (client, *world.http2.peers):
                if hasattr(peer, "transport"):  # not after a failed TLS handshake
                    peer.transport.abort()
    assert len(world.http2.requests) <= sum(end.sent for end in world.recorder.outcomes) + sum(
        one.headers[":path"] == "/health" for one in world.http2.requests
    )
    assert world.server._connections.stream_count == 0
    assert world.server._context.http2_memory.used_bytes == 0


async def received(world, count=1):
    """Wait until the HTTP/2 service has `count` requests, and return the last one."""
    await world.until(lambda: len(world.http2.requests) >= count)
    return world.http2.requests[count - 1]


async def over(world, stream):
    """Wait until a stream has ended in any way, and return it."""
    await world.until(lambda: stream.is_over)
    return stream
