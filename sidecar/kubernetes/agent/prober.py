"""Sends one probe to the service, and judges the response as the kubelet does.

A status from 200 to 399 is a success, redirects within the service are followed, and certificates
are not verified. The body of a response is not read.

Source: kubernetes.io/docs/concepts/configuration/liveness-readiness-startup-probes/
"""

import re
import socket
from typing import NamedTuple

from sidecar.kubernetes.agent import grpc_health
from sidecar.kubernetes.agent.probe_list import Probe
from sidecar.runtime.host import clock, pod_network
from sidecar.runtime.host.pod_network import PodNetwork

OK, NOT_REACHABLE, NOT_SERVING, TIMED_OUT = 200, 502, 503, 504

_FAILURE_MIN = 400
_REDIRECTS = (301, 302, 303, 307, 308)
_REDIRECTS_MAX = 9
_HEAD_MAX_BYTES = 64 * 1024
_NS_PER_S = 1_000_000_000
_STATUS = re.compile(r"HTTP/1\.[01] ([1-5][0-9][0-9])\b")
_LOCATION = re.compile(r"\nlocation:[ \t]*(\S+)", re.IGNORECASE)
_END_OF_HEAD = re.compile(rb"\r?\n\r?\n")
_NOT_IN_TARGET = re.compile(rb"[^!-~]")


class Result(NamedTuple):
    """The status that the kubelet gets, and the cause of a failure for the log."""

    status: int
    why: str = ""


def run(probe: Probe, pod: PodNetwork) -> Result:
    """Send the probe, and wait for its result."""
    deadline = clock.now().boot + probe.timeout_s * _NS_PER_S if probe.timeout_s else None
    try:
        if probe.protocol in ("http", "https"):
            return _get(probe, pod, deadline)
        with _connect(probe, pod, deadline) as sock:
            if probe.protocol == "grpc":
                return _check_health(_Connection(sock, deadline), probe, pod)
            return Result(OK)
    except TimeoutError:
        return Result(TIMED_OUT, f"port {probe.port} did not answer within {probe.timeout_s}s")
    except OSError as error:
        return Result(NOT_REACHABLE, f"port {probe.port}: {error.strerror or error}")


class _Connection:
    """A connection whose reads and writes share one deadline."""

    def __init__(self, sock: socket.socket, deadline: int | None) -> None:
        self._socket = sock
        self._deadline = deadline
        self._received = b""

    def send(self, data: bytes) -> None:
        self._socket.settimeout(_seconds_until(self._deadline))
        self._socket.sendall(data)

    def receive(self, size: int) -> bytes:
        while len(self._received) < size:
            self._receive_more()
        data, self._received = self._received[:size], self._received[size:]
        return data

    def receive_head(self) -> str:
        while (end := _END_OF_HEAD.search(self._received)) is None:
            if len(self._received) > _HEAD_MAX_BYTES:
                raise OSError("the headers of the response are too long")
            self._receive_more()
        return self.receive(end.end()).decode("latin-1")

    def _receive_more(self) -> None:
        self._socket.settimeout(_seconds_until(self._deadline))
        data = self._socket.recv(16_384)
        if not data:
            raise OSError("the service closed the connection without a response")
        self._received += data


def _seconds_until(deadline: int | None) -> float | None:
    if deadline is None:
        return None
    left_ns = deadline - clock.now().boot
    if left_ns <= 0:
        raise TimeoutError
    return left_ns / _NS_PER_S


def _connect(probe: Probe, pod: PodNetwork, deadline: int | None) -> socket.socket:
    # In port mode, the gate listens at the address of the pod. A probe must not end there.
    others = () if probe.port in pod.ports else pod.addresses[:1]
    errors = []
    for address in ("127.0.0.1", "::1", *others):
        try:
            sock = socket.socket(pod_network.family(address), socket.SOCK_STREAM)
        except OSError as error:
            errors.append(error)
            continue
        try:
            sock.settimeout(_seconds_until(deadline))
            sock.connect((address, probe.port))
        except OSError as error:
            sock.close()
            errors.append(error)
        else:
            return sock
    raise errors[0]


def _authority(probe: Probe, pod: PodNetwork) -> str:
    """Return the host and port that the kubelet would have named."""
    address = pod.addresses[0] if pod.addresses else "127.0.0.1"
    return f"[{address}]:{probe.port}" if ":" in address else f"{address}:{probe.port}"


def _check_health(connection: _Connection, probe: Probe, pod: PodNetwork) -> Result:
    connection.send(grpc_health.request(_authority(probe, pod), probe.path[1:]))
    if grpc_health.is_serving(connection.receive, connection.send):
        return Result(OK)
    return Result(NOT_SERVING, f"port {probe.port}: the gRPC health check did not return SERVING")


def _get(probe: Probe, pod: PodNetwork, deadline: int | None) -> Result:
    origin = f"{probe.protocol}://{_authority(probe, pod)}"
    for _ in range(1 + _REDIRECTS_MAX):
        status, head = _exchange(probe, pod, deadline)
        if status >= _FAILURE_MIN:
            return Result(status, f"port {probe.port} answered with status {status}")
        location = _LOCATION.search(head) if status in _REDIRECTS else None
        if location is None:
            return Result(OK)
        from urllib.parse import urljoin  # noqa: PLC0415 (few services redirect probes)

        try:
            url = urljoin(origin + probe.path, location[1])
        except ValueError:
            raise OSError("the service redirects the probe to an invalid address") from None
        if not url.startswith(origin + "/"):
            return Result(OK)
        probe = probe._replace(path=url.removeprefix(origin))
    raise OSError("the service redirects the probe too often")


def _exchange(probe: Probe, pod: PodNetwork, deadline: int | None) -> tuple[int, str]:
    """Send a GET request, and return the status and the head of the response."""
    sock = _connect(probe, pod, deadline)
    with _start_tls(sock, deadline) if probe.protocol == "https" else sock as stream:
        connection = _Connection(stream, deadline)
        connection.send(_request(probe, pod))
        while True:
            head = connection.receive_head()
            found = _STATUS.match(head)
            if found is None:
                raise OSError("the response is not HTTP/1.1")
            if int(found[1]) >= OK:
                return int(found[1]), head


def _request(probe: Probe, pod: PodNetwork) -> bytes:
    own = {name.lower() for name, _ in probe.headers}
    # Some services recognise probes by the start of this User-Agent.
    usual = {"Host": _authority(probe, pod), "User-Agent": "kube-probe/epochgate", "Accept": "*/*"}
    headers = [(name, value) for name, value in usual.items() if name.lower() not in own]
    headers += [
        (name, value)
        for name, value in probe.headers
        # With these, the service would wait for a body. The kubelet does not send them either.
        if name.lower() not in ("content-length", "transfer-encoding")
        # Kubernetes removes these two headers if a probe gives them an empty value.
        and (value or name.lower() not in ("accept", "user-agent"))
    ]
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers)
    path = probe.path.partition("#")[0].encode(errors="replace")
    target = _NOT_IN_TARGET.sub(lambda found: b"%%%02X" % found[0][0], path)
    return b"GET %s HTTP/1.1\r\n%sConnection: close\r\n\r\n" % (
        target,
        lines.encode(errors="replace"),
    )


def _start_tls(sock: socket.socket, deadline: int | None) -> socket.socket:
    import ssl  # noqa: PLC0415 (OpenSSL needs several megabytes, and few services use it here)

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    with sock:
        sock.settimeout(_seconds_until(deadline))
        return context.wrap_socket(sock)
