"""The configuration sections of the proxy: addresses, limits and timeouts.

`sections.py` has the other sections and exports these as well.
"""

from dataclasses import dataclass
from pathlib import Path
from typing import Literal


@dataclass(frozen=True, slots=True)
class Address:
    """A TCP address: an IP address or host name, and a port (0: any free port)."""

    host: str
    port: int

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{host}:{self.port}"


@dataclass(frozen=True, slots=True)
class UnixAddress:
    """The path of a Unix socket to listen on."""

    path: Path

    def __str__(self) -> str:
        return f"unix:{self.path}"

    @property
    def beside(self) -> Path:
        """The temporary path at which the socket is created before it is renamed to `path`."""
        return self.path.with_name(self.path.name + ".new")


@dataclass(frozen=True, slots=True)
class Limits:
    """Limits for one client. nginx permits 8k per line, Envoy 60 KiB and 100 fields.

    Attributes:
        target_bytes: Maximum length of the request target, which is the path and the query
            (`EG002`).
        head_bytes: Maximum size of the request line and all headers together (`EG003`).
        head_fields: Maximum number of header lines in a request (`EG003`).
        field_name_bytes: Maximum length of a header name (`EG003`).
        body_bytes: Maximum size of a request body (`EG004`). 0 means no limit.
        chunk_line_bytes: Maximum length of the line before each chunk of a request body, including
            chunk extensions (`EG001`).
        trailer_bytes: Maximum size of the trailers of a request (`EG003`). The sidecar does not
            forward trailers.
        pipeline_depth: Maximum number of requests that a client can send on one connection before
            the sidecar has answered the first one. The sidecar reads further requests later.
        connections: Maximum number of open client connections. At the limit, the sidecar closes the
            connection that has been idle for the longest time, to make room for a new client. If no
            connection is idle, the new client is denied (`EG012`).
        buffer_bytes: Amount of response data that may wait for a slow client. At this limit,
            the sidecar stops reading from the upstream until the client has caught up.
        response_head_bytes: Maximum size of the status line and the headers of an upstream response
            (`EG021`).
        progress_bytes: Minimum amount of data that a slow client must send within `timeouts.body`,
            or read within `timeouts.unread`. 0 means that one byte is enough.
        body_files_bytes: Maximum disk space in `state.dir` for large request bodies. The sidecar
            stores bodies only if the policy reads the name of the model from the request body. If
            there is not enough space for a body, the model is unknown.
    """

    target_bytes: int = 8192
    head_bytes: int = 32 * 1024
    head_fields: int = 100
    field_name_bytes: int = 256
    body_bytes: int = 0
    chunk_line_bytes: int = 64
    trailer_bytes: int = 4096
    pipeline_depth: int = 16
    connections: int = 10_000
    buffer_bytes: int = 256 * 1024
    response_head_bytes: int = 64 * 1024
    progress_bytes: int = 8 * 1024
    body_files_bytes: int = 1024 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class Timeouts:
    """Time limits for clients and the upstream, in milliseconds. 0 means no limit.

    Attributes:
        head_ms: Maximum time from the first byte of a request to the end of its headers (`EG005`).
        body_ms: Time within which a client must send the next part of the request body (`EG005`).
            `limits.progress` sets the size of this part.
        idle_ms: Time after which the sidecar closes an idle client connection.
        connect_ms: Maximum time to connect to the upstream (`EG020`).
        response_ms: Maximum time from the end of the request to the first byte of the response
            (`EG022`). The default is long because models can take minutes.
        stream_ms: Maximum pause within a response. If the upstream pauses for longer, the sidecar
            ends the response early (`EG022`). It is also the idle time of a WebSocket.
        unread_ms: Time within which a slow client must read the next part of the response.
            `limits.progress` sets the size of this part. If the client does not read this
            amount in time, the sidecar closes the connection (`EG013`).
        total_ms: Maximum time from the request head to the last byte of the response. If the client
            is still sending its request at that time, the reason is `EG005`. Otherwise, the reason
            is `EG022`.
        linger_ms: How long the sidecar waits for the client before it closes a connection. During
            this time, it discards data from the client. An immediate close could prevent the client
            from reading the last response.
    """

    head_ms: int = 10_000
    body_ms: int = 30_000
    idle_ms: int = 75_000
    connect_ms: int = 1_000
    response_ms: int = 600_000
    stream_ms: int = 300_000
    unread_ms: int = 60_000
    total_ms: int = 0
    linger_ms: int = 1_000


@dataclass(frozen=True, slots=True)
class Proxy:
    """Settings of the data plane.

    Attributes:
        inbound: Where clients connect, or are redirected to; None if the sidecar only answers
            authorization requests.
        upstream: The only upstream that may be reached; None: any signed one. Requests whose signed
            route leads to another address are denied with `EG303`.
        transparent: Whether connections are redirected here by `epochgate intercept`. Then the port
            that a client asked for must be that of the signed upstream (`EG303`), and connections
            that were not redirected are denied (`EG306`).
        mirror: Whether the listener gets only copies of requests. Then nothing is forwarded.
        records_traceparent: Whether audit records contain the `traceparent` of the request, which
            a sink needs to make a span the child of the caller's span.
        pod_addresses: The IP addresses of the pod, if the sidecar was injected into one.
        pod_ports: Ports of the service on which the sidecar also listens, at `pod_addresses`. A
            request may only reach the port that its client connected to (`EG303`).
        half_close: Whether a client that has closed its sending side still gets its response.
            Otherwise its request to the upstream is cancelled.
        forwarded_for: What to do with the `X-Forwarded-For` header: leave it as the client sent it,
            append the address of the client, or replace the header by that address.
        upstream_keep_alive_ms: How long an idle connection to the upstream stays open for the next
            request of the same client. If the upstream closes idle connections earlier, the sidecar
            uses a shorter time. 0 closes the connection after each response.
        warm_connections: Number of connections to the upstream that the sidecar opens in advance.
            Keep 0 if the upstream limits its connections, or if each of its workers serves only one
            connection.
        body_dir: Folder for request bodies that wait for a decision and do not fit into memory;
            None: such bodies are not stored.
        body_reserve_bytes: Disk space that stored bodies leave free. The default is three segments
            of the audit log, which warns when there is room for less than two.
        authz_http: Where other proxies send authorization requests over HTTP, or None.
        authz_grpc: Where Envoy sends authorization requests over gRPC, or None.
    """

    inbound: Address | UnixAddress | None
    upstream: Address | None = None
    transparent: bool = False
    limits: Limits = Limits()
    timeouts: Timeouts = Timeouts()
    pod_addresses: tuple[str, ...] = ()
    pod_ports: tuple[int, ...] = ()
    half_close: bool = False
    forwarded_for: Literal["leave", "append", "replace"] = "leave"
    # uvicorn, Node and hypercorn close idle connections after 5 s.
    upstream_keep_alive_ms: int = 4_000
    warm_connections: int = 0
    body_dir: Path | None = None
    body_reserve_bytes: int = 3 * 64 * 1024 * 1024
    mirror: bool = False
    records_traceparent: bool = False
    authz_http: Address | UnixAddress | None = None
    authz_grpc: Address | UnixAddress | None = None

    @property
    def authz(self) -> dict[str, Address | UnixAddress]:
        """The addresses that are set in `listen.authz`, by protocol."""
        addresses = {"http": self.authz_http, "grpc": self.authz_grpc}
        return {protocol: where for protocol, where in addresses.items() if where is not None}
