"""A service that notes each request exactly as it arrives, over HTTP/1.1 and over gRPC."""

import contextlib
import http.client
import socketserver
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import grpc
from wsproto import Connection, ConnectionType, events
from wsproto.utilities import generate_accept_token

from sidecar.deployment.local_fleet.processes import HOST

WAIT_S = 30
GRPC_SERVICE = "inference.Model"


@dataclass
class Arrival:
    method: str
    target: str
    headers: list[tuple[str, str]]
    body: bytes = b""

    def values(self, name):
        return [value for key, value in self.headers if key == name]


class Service:
    """Answers each request with status 200. `/v1/stream` ends when `may_finish` is set."""

    def __init__(self):
        self.arrivals = []
        self.has_chunk = threading.Event()
        self.may_finish = threading.Event()
        self._http = _Server((HOST, 0), _Handler)
        self._http.service = self
        self.port = self._http.server_address[1]
        self._pool = ThreadPoolExecutor(16)
        self._grpc = grpc.server(self._pool, [grpc.method_handlers_generic_handler(GRPC_SERVICE, {
            "Infer": grpc.unary_unary_rpc_method_handler(self._infer),
            "Unload": grpc.unary_unary_rpc_method_handler(self._infer),
            "Talk": grpc.stream_stream_rpc_method_handler(self._talk),
        })])  # fmt: skip
        self.grpc_port = self._grpc.add_insecure_port(f"{HOST}:0")

    def __enter__(self):
        threading.Thread(target=self._http.serve_forever, args=(0.05,), daemon=True).start()
        self._grpc.start()
        return self

    def __exit__(self, *_):
        self.may_finish.set()
        self._http.shutdown()
        self._http.server_close()
        self._grpc.stop(0).wait()
        self._pool.shutdown()

    def _infer(self, message, context):
        self.arrivals.append(Arrival("POST", "grpc", list(context.invocation_metadata())))
        return message.upper()

    def _talk(self, messages, context):
        self.arrivals.append(Arrival("POST", "grpc", list(context.invocation_metadata())))
        for message in messages:
            yield message.upper()


class _Server(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128


class _Handler(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True

    def handle(self):
        # A proxy may drop a request in the middle.
        with contextlib.suppress(OSError, ValueError, http.client.HTTPException):
            while line := self.rfile.readline():
                self._serve(line.decode("latin-1"), self.server.service)

    def _serve(self, line, service):
        method, _, rest = line.partition(" ")
        arrival = Arrival(method, rest.rpartition(" ")[0], [])
        service.arrivals.append(arrival)
        while header := self.rfile.readline().decode("latin-1").strip():
            name, _, value = header.partition(":")
            arrival.headers.append((name.lower(), value.strip()))
        if arrival.values("expect"):
            self.wfile.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        self._read_body(arrival, service)
        if arrival.values("upgrade") and arrival.values("sec-websocket-key"):
            self._echo(arrival.values("sec-websocket-key")[0])
        elif arrival.target == "/v1/stream":
            self.wfile.write(
                b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\n"
                b"transfer-encoding: chunked\r\n\r\n6\r\nfirst\n\r\n"
            )
            service.may_finish.wait(WAIT_S * 4)
            self.wfile.write(b"5\r\nlast\n\r\n0\r\n\r\n")
        else:
            body = b"" if method == "HEAD" else b"served"
            self.wfile.write(b"HTTP/1.1 200 OK\r\ncontent-length: 6\r\n\r\n" + body)

    def _read_body(self, arrival, service):
        if not arrival.values("transfer-encoding"):
            arrival.body = self.rfile.read(int("".join(arrival.values("content-length")) or 0))
            return
        while size := int(self.rfile.readline(), 16):
            arrival.body += self.rfile.read(size + 2)[:-2]
            service.has_chunk.set()
        self.rfile.readline()

    def _echo(self, key):
        self.wfile.write(
            b"HTTP/1.1 101 Switching Protocols\r\nupgrade: websocket\r\nconnection: upgrade\r\n"
            b"sec-websocket-accept: " + generate_accept_token(key.encode()) + b"\r\n\r\n"
        )
        frames = Connection(ConnectionType.SERVER)
        while data := self.rfile.read1(4096):
            frames.receive_data(data)
            for event in frames.events():
                if isinstance(event, events.TextMessage):
                    self.wfile.write(frames.send(events.TextMessage(event.data.upper())))
