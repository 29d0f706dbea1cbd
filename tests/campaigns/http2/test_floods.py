"""Under each flood of HTTP/2, a real sidecar needs limited memory and serves an honest client.

All connections go to a sidecar on the loopback that the test has started.
"""

import re
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from urllib.parse import urlsplit

import h2.connection
import h2.events
import pytest

from sidecar.deployment.local_fleet.processes import HOST
from sidecar.gate.proxy.http2 import frames
from tests.gate.proxy.http2 import raw_frames as raw
from tests.gate.proxy.http2.floods import FLOODS
from tests.gate.proxy.http2.raw_frames import KIB, MIB
from tests.system.clients.fleet import gate_fleet
from tests.system.clients.h2spec import plain_service

BUDGET_MIB = 16
GROWTH_MAX_MIB = 3 * BUDGET_MIB  # over all tests, because Python keeps memory that it has freed
LIMIT_S = 20
LARGE = raw.literals(raw.request_fields(method=b"GET", path=b"/large"))
WAIT = raw.literals(raw.request_fields(path=b"/wait"))


class Gate:
    def __init__(self, fleet, url):
        self.fleet, self.port = fleet, urlsplit(url).port
        self.first_mib = self.peak_mib()

    def peak_mib(self):
        status = Path(f"/proc/{self.fleet.gate.pid}/status").read_text()
        return int(re.search(r"VmHWM:\s+(\d+)", status)[1]) / 1024

    def connect(self):
        return socket.create_connection((HOST, self.port), LIMIT_S)


@pytest.fixture(scope="module")
def gate(tmp_path_factory):
    folder, limits = tmp_path_factory.mktemp("floods"), {"streamMemory": f"{BUDGET_MIB}MiB"}
    with (
        plain_service(folder).running() as service,
        gate_fleet(folder, {"limits": limits}) as fleet,
    ):
        yield Gate(fleet, fleet.serve("http", service.port))


def ask(connection, peer):
    """Return the status of one request."""
    number, status = peer.get_next_available_stream_id(), None
    peer.send_headers(number, raw.request_fields())
    peer.send_data(number, b"hello", end_stream=True)
    while True:
        connection.sendall(peer.data_to_send())
        received = connection.recv(64 * KIB)
        assert received, "the connection of the honest client was closed"
        for event in peer.receive_data(received):
            assert not isinstance(event, h2.events.StreamReset), event
            if isinstance(event, h2.events.ResponseReceived):
                status = dict(event.headers)[b":status"]
            elif isinstance(event, h2.events.DataReceived):
                peer.acknowledge_received_data(event.flow_controlled_length, number)
            elif isinstance(event, h2.events.StreamEnded):
                return status


@contextmanager
def withstood(gate):
    """Check that an honest client is served during the block and after it, and check the memory."""
    has_ended = threading.Event()

    def keep_asking():
        peer = h2.connection.H2Connection()
        peer.initiate_connection()
        with gate.connect() as connection:
            statuses = [ask(connection, peer)]
            while not has_ended.wait(0.02):
                statuses.append(ask(connection, peer))
            return {*statuses, ask(connection, peer)}

    with ThreadPoolExecutor(1) as pool:
        honest = pool.submit(keep_asking)
        try:
            yield
        finally:
            has_ended.set()
        assert honest.result() == {b"200"}
    print(f"grown by {gate.peak_mib() - gate.first_mib:.0f} MiB")  # noqa: T201
    assert gate.peak_mib() - gate.first_mib < GROWTH_MAX_MIB


def send_and_read_to_the_end(gate, sent):
    received = b""
    with gate.connect() as connection, suppress(ConnectionError):
        connection.sendall(raw.START + sent)
        while piece := connection.recv(MIB):  # a time-out fails the test
            received += piece
    return received


@pytest.mark.parametrize("name", FLOODS)
def test_a_flood_ends_only_its_own_connections(gate, name):
    steps = 20 if name in ("HPACK bomb", "large CONTINUATION", "long SETTINGS") else 3000
    sent = b"".join(map(FLOODS[name], range(steps)))
    with withstood(gate), ThreadPoolExecutor(4) as pool:
        answers = list(pool.map(lambda _: send_and_read_to_the_end(gate, sent), range(8)))
    codes = {code for one in answers for code in raw.codes(raw.split_frames(one)[0], frames.GOAWAY)}
    assert codes == {frames.ENHANCE_YOUR_CALM}


def _requests(encoded, count, *, end):
    return b"".join(raw.headers(2 * number + 1, encoded, end=end) for number in range(count))


# Each case has a number of connections, and what each of them sends before it falls silent.
# Without a budget, each case would make the sidecar hold more than GROWTH_MAX_MIB.
UNREAD = {
    "windows of zero": (
        20, raw.settings(frames.INITIAL_WINDOW_SIZE, 0) + _requests(LARGE, 25, end=True)
    ),
    "unread responses": (
        20,
        raw.settings(frames.INITIAL_WINDOW_SIZE, 1 << 30) + raw.window_update(0, 1 << 30)
        + _requests(LARGE, 25, end=True),
    ),
}  # fmt: skip
HOARDS = {
    "unfinished header blocks": (
        900,
        raw.frame(frames.HEADERS, 0, 1) + raw.frame(frames.CONTINUATION, 0, 1, bytes(16 * KIB)) * 4,
    ),
    "large heads": (
        80, _requests(WAIT + raw.literals([(b"a", b"b" * 30 * KIB)]), 25, end=True)
    ),
}  # fmt: skip


def _is_closed(connection):
    """Return whether the sidecar has ended its side, without reading from the connection."""
    established = 1
    return connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] != established


@pytest.mark.parametrize("name", HOARDS)
def test_connections_that_hoard_memory_are_ended(gate, name):
    count, sent = HOARDS[name]
    with ExitStack() as stack, withstood(gate):
        connections = []
        for _ in range(count):
            connections.append(stack.enter_context(gate.connect()))
            with suppress(ConnectionError):
                connections[-1].sendall(raw.START + sent)
        deadline = time.monotonic() + LIMIT_S
        while sum(map(_is_closed, connections)) < count // 2:
            assert time.monotonic() < deadline, "most connections are still open"
            time.sleep(0.05)  # a socket that is not read reports no event


@pytest.mark.parametrize("name", UNREAD)
def test_responses_that_are_not_read_wait_at_the_service(gate, name):
    count, sent = UNREAD[name]
    with ExitStack() as stack, withstood(gate):
        connections = [stack.enter_context(gate.connect()) for _ in range(count)]
        for connection in connections:
            connection.sendall(raw.START + sent)
        for connection in connections:  # the gate has begun the last response
            received = b""
            while not any(one[2] == 49 for one in raw.split_frames(received)[0]):
                piece = connection.recv(64 * KIB)
                assert piece, "the connection was closed"
                received += piece
        assert not any(map(_is_closed, connections))
