"""Many large streams on one connection, of which most have to wait. Each of them must succeed.

Each case runs directly and through the gate, and both durations are printed.
"""

import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from urllib.parse import urlsplit

import grpc

from sidecar.deployment.local_fleet.processes import HOST
from sidecar.gate.proxy.grpc.protobuf_writer import bytes_field
from tests.system.clients.callers import PROGRAMS
from tests.system.clients.conversation import STEP_S
from tests.system.clients.entry import Row
from tests.system.clients.environments import Built
from tests.system.clients.http2.clients import GO
from tests.system.clients.http2.rows import POLICY

STALLS = Built("stalls-go", (*GO.sources[:2], PROGRAMS / "stalls_go/main.go"), GO.commands)
SERVICE, METHOD = "inference.GRPCInferenceService", "ModelStreamInfer"
PIECE = bytes_field(1, b"m") + bytes_field(7, bytes(256 << 10))
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}  # a program ends with its input
GO_CASES = (
    "grpc-uploads", "grpc-unread", "grpc-slow-links", "http-uploads", "http-slow-link",
    "http-slow-links",
)  # fmt: skip


def _call(channel, wanted, pieces=0):
    """Begin a call. The service in stalls_go/main.go answers with `wanted` messages."""
    order = bytes_field(1, b"m") + bytes_field(3, b"%03d" % wanted)
    method = channel.stream_stream(f"/{SERVICE}/{METHOD}")
    return method(iter([order, *[PIECE] * pieces]), timeout=STEP_S)


def _grpcio_uploads(address):
    with grpc.insecure_channel(address) as channel:
        calls = [_call(channel, 0, 96) for _ in range(24)]
        assert [list(call) for call in calls] == [[b"97"]] * 24


def _grpcio_unread(address):
    with grpc.insecure_channel(address, [("grpc.http2.bdp_probe", 0)]) as channel:
        calls = [_call(channel, 40) for _ in range(24)]
        time.sleep(2)  # these streams stall meanwhile
        assert len(list(_call(channel, 1))) == 1
        assert [sum(1 for _ in call) for call in calls] == [40] * 24


def _grpcio_slow_links(go, links, pieces, address):
    """Keep 100 calls open on each of some links that carry 10 MB a second."""

    def read_all(port):
        options = [("grpc.use_local_subchannel_pool", 1)]
        with grpc.insecure_channel(f"{HOST}:{port}", options) as channel:
            calls = [_call(channel, pieces) for _ in range(100)]
            with ThreadPoolExecutor(100) as readers:
                return set(readers.map(lambda call: sum(1 for _ in call), calls))

    with (
        subprocess.Popen([go / "client", "relay", address], **PIPES) as relay,
        ThreadPoolExecutor(links) as pool,
    ):
        ports = [int(relay.stdout.readline())] * links
        assert list(pool.map(read_all, ports)) == [{pieces}] * links


@contextmanager
def _grpcio_service():
    """Yield the port of a service that reads two uploads at a time, and 40 MB of each a second."""

    def count(requests, context):
        yield b"%d" % len([time.sleep(0.006) for _ in requests])

    methods = {METHOD: grpc.stream_stream_rpc_method_handler(count)}
    with ThreadPoolExecutor(2) as pool:
        server = grpc.server(pool, [grpc.method_handlers_generic_handler(SERVICE, methods)])
        port = server.add_insecure_port(f"{HOST}:0")
        server.start()
        try:
            yield port
        finally:
            server.stop(None).wait()


def _compare(name, case, port, url):
    seconds = []
    for address in (f"{HOST}:{port}", urlsplit(url).netloc):
        began = time.monotonic()
        case(address)
        seconds.append(time.monotonic() - began)
    direct, gated = seconds
    sys.stderr.write(f"{name}: {direct:.1f} s directly, {gated:.1f} s through the gate\n")


def run(fleet, folder, go):
    def with_go(name, address):
        subprocess.run([go / "client", name, address], check=True, timeout=STEP_S)

    with subprocess.Popen([go / "client", "serve"], **PIPES) as service:
        calls, requests = map(int, service.stdout.readline().split())
        url = fleet.serve(POLICY, requests, grpc=calls)
        for name in GO_CASES:
            port = calls if name.startswith("grpc") else requests
            _compare(f"Go, {name}", partial(with_go, name), port, url)
        _compare("grpcio, unread", _grpcio_unread, calls, url)
        _compare("grpcio, slow link", partial(_grpcio_slow_links, go, 1, 2), calls, url)
        _compare("grpcio, slow links", partial(_grpcio_slow_links, go, 4, 4), calls, url)
    with _grpcio_service() as port:
        _compare("grpcio, uploads", _grpcio_uploads, port, fleet.serve(POLICY, port))
    return Row(
        title="grpcio and Go with stalled streams", version=f"{grpc.__version__} (grpcio)",
        policy=POLICY, denied="", recovered=False,
        permitted="up to 100 large streams on one connection, of which most wait or are not read",
    )  # fmt: skip
