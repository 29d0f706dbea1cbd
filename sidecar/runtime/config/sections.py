"""The configuration as typed values: one frozen dataclass for each section.

* Each part of the program gets its own section, never the whole configuration.
* The numbers that the guarantee depends on (`quorum`, `ttl_ms`, `skew_ms`, `drift_ppm`) have no
  default here. They are those of the signed trust document, or more restrictive ones in the file.
* No setting opens the gate when the protocol closes it.

The text in `Annotated` describes a number to users, in the reference and in the JSON Schema.
"""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated, Literal
from urllib.parse import urlsplit

from sidecar.runtime.config.credential_files import SecretFile, ServerTls, TlsFiles, UpstreamTls
from sidecar.runtime.config.sink_kinds import SINK_KINDS, SinkKindName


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
    """Limits for one client. nginx permits 8k per line, Envoy 60 KiB and 100 fields."""

    target_bytes: Annotated[
        int, "Maximum length of the request target, which is the path and the query (`EG002`)."
    ] = 8192
    head_bytes: Annotated[
        int, "Maximum size of the request line and all headers together (`EG003`)."
    ] = 32 * 1024
    head_fields: Annotated[int, "Maximum number of header lines in a request (`EG003`)."] = 100
    field_name_bytes: Annotated[int, "Maximum length of a header name (`EG003`)."] = 256
    body_bytes: Annotated[int, "Maximum size of a request body (`EG004`). 0 means no limit."] = 0
    chunk_line_bytes: Annotated[
        int,
        "Maximum length of the line before each chunk of a request body, including chunk "
        "extensions (`EG001`).",
    ] = 64
    trailer_bytes: Annotated[
        int,
        "Maximum size of the trailers of a request (`EG003`). The sidecar does not forward "
        "trailers.",
    ] = 4096
    pipeline_depth: Annotated[
        int,
        "Maximum number of requests that a client can send on one connection before the sidecar "
        "has answered the first one. The sidecar reads further requests later.",
    ] = 16
    connections: Annotated[
        int,
        "Maximum number of open client connections. At the limit, the sidecar closes the "
        "connection that has been idle for the longest time, to make room for a new client. If no "
        "connection is idle, the new client is denied (`EG012`).",
    ] = 10_000
    buffer_bytes: Annotated[
        int,
        "Amount of response data that may wait for a slow client. At this limit, the sidecar "
        "stops reading from the upstream until the client has caught up.",
    ] = 256 * 1024
    response_head_bytes: Annotated[
        int, "Maximum size of the status line and the headers of an upstream response (`EG021`)."
    ] = 64 * 1024
    progress_bytes: Annotated[
        int,
        "Minimum amount of data that a slow client must send within `timeouts.body`, or read "
        "within `timeouts.unread`. 0 means that one byte is enough.",
    ] = 8 * 1024
    body_files_bytes: Annotated[
        int,
        "Maximum disk space in `state.dir` for large request bodies. The sidecar stores bodies "
        "only if the policy reads the name of the model from the request body. If there is not "
        "enough space for a body, the model is unknown.",
    ] = 1024 * 1024 * 1024
    streams: Annotated[
        int,
        "Maximum number of requests that a client can have open on one HTTP/2 connection. The "
        "sidecar announces this number, so clients wait or open another connection.",
    ] = 100
    stream_memory_bytes: Annotated[
        int,
        "Maximum memory that all HTTP/2 connections of one worker hold together. From half of "
        "it on, the windows of streams shrink. At the limit, the sidecar closes the connections "
        "that hold most.",
    ] = 64 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class Timeouts:
    """Time limits for clients and the upstream, in milliseconds. 0 means no limit."""

    head_ms: Annotated[
        int,
        "Maximum time from the first byte of a request to the end of its headers (`EG005`). It is "
        "also the time for a TLS handshake with a client or the upstream.",
    ] = 10_000
    body_ms: Annotated[
        int,
        "Time within which a client must send the next part of the request body (`EG005`). "
        "`limits.progress` sets the size of this part.",
    ] = 30_000
    idle_ms: Annotated[int, "Time after which the sidecar closes an idle client connection."] = (
        75_000
    )
    connect_ms: Annotated[int, "Maximum time to connect to the upstream (`EG020`)."] = 1_000
    response_ms: Annotated[
        int,
        "Maximum time from the end of the request to the first byte of the response (`EG022`). "
        "The default is long because models can take minutes.",
    ] = 600_000
    stream_ms: Annotated[
        int,
        "Maximum pause within a response. If the upstream pauses for longer, the sidecar ends the "
        "response early (`EG022`). It is also the idle time of a WebSocket.",
    ] = 300_000
    unread_ms: Annotated[
        int,
        "Time within which a slow client must read the next part of the response. "
        "`limits.progress` sets the size of this part. If the client does not read this amount in "
        "time, the sidecar closes the connection (`EG013`).",
    ] = 60_000
    total_ms: Annotated[
        int,
        "Maximum time from the request head to the last byte of the response. If the client is "
        "still sending its request at that time, the reason is `EG005`. Otherwise, the reason is "
        "`EG022`.",
    ] = 0
    linger_ms: Annotated[
        int,
        "How long the sidecar waits for the client before it closes a connection. During this "
        "time, it discards data from the client. An immediate close could prevent the client from "
        "reading the last response.",
    ] = 1_000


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
        body_dir: Folder for request bodies that wait for a decision and do not fit into memory;
            None: such bodies are not stored.
        body_reserve_bytes: Disk space that stored bodies leave free. The default is three segments
            of the audit log, which warns when there is room for less than two.
        authz_http: Where other proxies send authorization requests over HTTP, or None.
        authz_grpc: Where Envoy sends authorization requests over gRPC, or None.
        tls: The certificates of `inbound`, or None if it does not use TLS.
        upstream_tls: How upstreams are reached with TLS, or None if none is.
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
    upstream_keep_alive_ms: Annotated[
        int,
        "How long an idle connection to the upstream stays open for the next request of the same "
        "client. If the upstream closes idle connections earlier, the sidecar uses a shorter "
        "time. 0 closes the connection after each response.",
    ] = 4_000
    warm_connections: Annotated[
        int,
        "Number of connections to the upstream that the sidecar opens in advance. Keep 0 if the "
        "upstream limits its connections, or if each of its workers serves only one connection.",
    ] = 0
    body_dir: Path | None = None
    body_reserve_bytes: int = 3 * 64 * 1024 * 1024
    mirror: bool = False
    records_traceparent: bool = False
    authz_http: Address | UnixAddress | None = None
    authz_grpc: Address | UnixAddress | None = None
    tls: ServerTls | None = None
    upstream_tls: UpstreamTls | None = None

    @property
    def authz(self) -> dict[str, Address | UnixAddress]:
        """The addresses that are set in `listen.authz`, by protocol."""
        addresses = {"http": self.authz_http, "grpc": self.authz_grpc}
        return {protocol: where for protocol, where in addresses.items() if where is not None}


@dataclass(frozen=True, slots=True)
class PeerAddress:
    """The connection settings of one Redis peer.

    Attributes:
        id: Short name of this peer in metrics, logs and `epochgate status`.
        host: Host name or IP address.
        port: TCP port.
        db: Number of the logical database.
        username: ACL user, or None.
        password: The password; it is never printed.
        password_file: File that contains the password, or None.
        tls: Whether to connect with TLS and verify the server's certificate.
        ca_file: Certificates to trust for this peer, or None for those of the system.
        cert_file: Client certificate with its chain, or None.
        key_file: Private key of the client certificate, or None if `cert_file` contains it.
        forwarded_port: Port of 127.0.0.1 that a command has forwarded to the peer, or None.
    """

    id: str
    host: str
    port: int
    db: int = 0
    username: str | None = None
    password: str | None = field(default=None, repr=False)
    tls: bool = False
    ca_file: Path | None = None
    cert_file: Path | None = None
    key_file: Path | None = None
    password_file: Path | None = None
    forwarded_port: int | None = field(default=None, repr=False)

    @property
    def secret_file(self) -> SecretFile | None:
        """The file that contains the password, or None."""
        return (
            None if self.password_file is None else SecretFile("passwordFile", self.password_file)
        )

    @property
    def tls_files(self) -> TlsFiles | None:
        """The certificate files for TLS, or None if the connection does not use TLS."""
        return TlsFiles(self.ca_file, self.cert_file, self.key_file) if self.tls else None


@dataclass(frozen=True, slots=True)
class Sync:
    """How the sidecar reads its peers and calculates its lease.

    Attributes:
        peers: Independent servers. The trust document contains their number.
        freshness: What proves that a beat is fresh: the wall clock, a nonce in the sidecar's own
            reports (then the sidecar must be permitted to write them), or both.
    """

    peers: tuple[PeerAddress, ...]
    quorum: Annotated[
        int,
        "Number of peers that must agree before the sidecar gets a lease. The trust document sets "
        "a minimum.",
    ]
    ttl_ms: Annotated[
        int,
        "Maximum time for which the sidecar forwards requests after a beat was signed. The trust "
        "document sets a maximum.",
    ]
    skew_ms: Annotated[
        int,
        "Largest expected difference between the wall clocks of the sidecar and the authority. "
        "The trust document sets a minimum.",
    ]
    drift_ppm: Annotated[
        int,
        "Largest expected error in the speed of the boot-time clock (`CLOCK_BOOTTIME`), in parts "
        "per million. The trust document sets a minimum.",
    ]
    poll_ms: Annotated[
        int,
        "Pause before the sidecar asks all peers for halts again. It also reads their beats, "
        "unless the lease was just renewed and can wait for the next beat. A small random time is "
        "added.",
    ] = 250
    timeout_ms: Annotated[int, "Maximum time to wait for the reply of a peer."] = 300
    freshness: Literal["clock", "nonce", "both"] = "clock"
    step_ms: Annotated[
        int,
        "Largest permitted jump of the wall clock. Each `sync.poll`, the sidecar compares the "
        "wall clock with the boot-time clock (`CLOCK_BOOTTIME`). After a larger jump, the sidecar "
        "gives up its lease (`EG105`).",
    ] = 250


SINK_TIMEOUT_MS = 5_000


@dataclass(frozen=True, slots=True)
class SinkHeader:
    """A header that a sink sends with each request.

    Attributes:
        name: Name of the header.
        value: Its value, or None if a file contains it.
        value_file: File that contains the value, or None.
    """

    name: str
    value: str | None = None
    value_file: Path | None = None

    @property
    def secret_file(self) -> SecretFile | None:
        """The file that contains the value, or None."""
        return None if self.value_file is None else SecretFile("valueFile", self.value_file)


@dataclass(frozen=True, slots=True)
class Sink:
    """A system to which the audit log is copied in the background.

    Attributes:
        name: Short name for metrics, logs and the files that store the position in the log.
        kind: A key of `SINK_KINDS`, which says which of the other attributes it can have.
        url: Where records are sent; None for stdout.
        required: Whether the gate closes while the sink is more than max_lag_ms behind (EG703).
        max_lag_ms: How long a record may wait for a required sink; 0: without limit.
        timeout_ms: Maximum time to wait for a response; then the same records are sent again.
        username: Redis ACL user, or user for Basic authentication, or None.
        password_file: File that contains the password of this user, or None.
        token_file: File that contains the bearer token, or None.
        ca_file: Certificates to trust for this sink, or None for those of the system.
        cert_file: Client certificate with its chain, or None.
        key_file: Private key of the client certificate, or None if `cert_file` contains it.
        max_len: Approximate number of records that a Redis stream keeps; 0: all.
        headers: Further headers of each HTTP request.
    """

    name: str
    kind: SinkKindName
    url: str | None = None
    required: bool = False
    max_lag_ms: int = 0
    timeout_ms: int = SINK_TIMEOUT_MS
    username: str | None = None
    ca_file: Path | None = None
    cert_file: Path | None = None
    key_file: Path | None = None
    max_len: int = 0
    password_file: Path | None = None
    token_file: Path | None = None
    headers: tuple[SinkHeader, ...] = ()

    @property
    def copies_log(self) -> bool:
        """Whether the receiver gets the records themselves. Spans cannot replace them."""
        return not SINK_KINDS[self.kind].sends_spans

    @property
    def secret_file(self) -> SecretFile | None:
        """The file that contains the password or token, or None."""
        if self.password_file is not None:
            return SecretFile("passwordFile", self.password_file)
        return None if self.token_file is None else SecretFile("tokenFile", self.token_file)

    @property
    def tls_files(self) -> TlsFiles | None:
        """The certificate files for TLS, or None if the connection does not use TLS."""
        tls = urlsplit(self.url or "").scheme in ("rediss", "https")
        return TlsFiles(self.ca_file, self.cert_file, self.key_file) if tls else None


@dataclass(frozen=True, slots=True)
class WitnessAddress:
    """The base URL of a witness, and the files for TLS as in `Sink`."""

    url: str
    ca_file: Path | None = None
    cert_file: Path | None = None
    key_file: Path | None = None

    @property
    def tls_files(self) -> TlsFiles | None:
        """The certificate files for TLS, or None if the connection does not use TLS."""
        tls = urlsplit(self.url).scheme == "https"
        return TlsFiles(self.ca_file, self.cert_file, self.key_file) if tls else None


@dataclass(frozen=True, slots=True)
class Audit:
    """The audit log on the disk.

    Attributes:
        dir: Folder of the journal. Only one process writes to it.
        witnesses: Witnesses that are asked to cosign checkpoints. The trust document says whose
            cosignatures count.
        digest_key_file: Key for the digests that replace subjects and tenants in records: 64 hex
            digits, the same in all pods whose records are searched together. None: the key in the
            credentials of a pod, or else one that is generated in `state.dir`.
        when_full: `prune` deletes the oldest records near the budget even without a copy.
        sinks: Systems to which the log is copied.
        client_address: Whether records contain the address of the client.
        requested_model: Whether records contain the model that a request asks for.
    """

    dir: Path
    segment_bytes: Annotated[
        int, "Size at which the sidecar starts a new file of the audit log."
    ] = 64 * 1024 * 1024
    sync_period_ms: Annotated[int, "How often the sidecar flushes the audit log to the disk."] = 20
    unsynced_max_ms: Annotated[
        int,
        "Maximum time that a record may wait to be flushed. If a record waits for longer, the "
        "sidecar denies requests (`EG703`).",
    ] = 2_000
    checkpoint_period_ms: Annotated[
        int, "How often the sidecar signs a checkpoint of the audit log while new records arrive."
    ] = 1_000
    witnesses: tuple[WitnessAddress, ...] = ()
    digest_key_file: Path | None = None
    disk_budget_bytes: Annotated[
        int,
        "Maximum disk space of each audit log. From 75 %, the sidecar deletes the oldest records "
        "that its sinks have confirmed, unless `audit.retention` is 0. It logs a warning at 80 % "
        "and denies requests at 100 % (`EG708`). 0 means no limit.",
    ] = 0
    retention_ms: Annotated[
        int,
        "Age at which the sidecar deletes audit records. It deletes only whole files of the log. "
        "0 keeps all records, even at `audit.diskBudget`, unless `audit.whenFull` is `prune`.",
    ] = 0
    sinks: tuple[Sink, ...] = ()
    client_address: bool = False
    requested_model: bool = True
    when_full: str = "close"


@dataclass(frozen=True, slots=True)
class Drain:
    """What happens after SIGTERM."""

    delay_ms: Annotated[int, "How long the sidecar continues to accept requests after SIGTERM."] = (
        5_000
    )
    timeout_ms: Annotated[
        int,
        "Maximum time that the sidecar waits for running requests after `drain.delay`. During "
        "this time, it denies new requests (`EG904`).",
    ] = 25_000


PortRange = tuple[int, int]  # first and last port


@dataclass(frozen=True, slots=True)
class Intercept:
    """The rules of `epochgate intercept`. The sidecar itself does not read this section.

    Attributes:
        ports: Ports of the service that clients may reach only through the sidecar.
        exclude: Ports within `ports` that are not redirected.
        loopback: strict: connections by other users of this machine (or pod) are refused, too.
            standard: only connections from outside are redirected.
    """

    ports: tuple[PortRange, ...] = ()
    exclude: tuple[PortRange, ...] = ()
    uid: Annotated[
        int,
        "User ID of the sidecar. With `intercept.loopback: strict`, only this user can connect to "
        "the service directly.",
    ] = 17117
    loopback: str = "strict"


@dataclass(frozen=True, slots=True)
class MeasuredFile:
    """A file or folder of the service, such as model weights, and its name in epochs."""

    name: str
    path: Path


@dataclass(frozen=True, slots=True)
class Integrity:
    """What the sidecar measures and compares with the digests in an epoch.

    Attributes:
        files: Files and folders of the service.
        image_digest: Digest of the container image as the platform reports it, usually set through
            the environment.
    """

    period_ms: Annotated[
        int,
        "How often the sidecar reads each file again, even if the file seems unchanged. Large "
        "files are read less often. About every 2 s, the sidecar also checks the size, date and "
        "inode of each file. If one of them has changed, the sidecar reads the file again.",
    ] = 60_000
    max_age_ms: Annotated[
        int,
        "Maximum age of the digests, at least twice `integrity.period`. If the epoch requires "
        "digests and they exceed this age, the sidecar denies requests (`EG404`).",
    ] = 120_000
    files: tuple[MeasuredFile, ...] = ()
    image_digest: str | None = None


@dataclass(frozen=True, slots=True)
class SidecarConfig:
    """The complete configuration of a sidecar.

    Attributes:
        service: Name of the service in the scope of epochs.
        region: Name of the region in the scope of epochs.
        trust_file: The trust document that the sidecar starts with.
        state_dir: Folder for the instance key and the highest numbers seen; it must survive a
            restart.
        status: Address of the read-only status port: probes, metrics, state.
        fence_key_file: File to which the sidecar writes the key of the fence at each start, so that
            the service can read it. None: requests are not sealed.
        parent_key_file: Key of the tokens that name a parent decision: 64 hex digits, the same in
            all pods that call each other. A second line may contain another key whose tokens are
            accepted as well. None: policies that require parent decisions are refused.
        log_level: debug, info, warning or error.
    """

    service: str
    region: str
    trust_file: Path
    state_dir: Path
    status: Address
    sync: Sync
    proxy: Proxy
    audit: Audit
    drain: Drain = Drain()
    intercept: Intercept = Intercept()
    integrity: Integrity = Integrity()
    fence_key_file: Path | None = None
    parent_key_file: Path | None = None
    workers: Annotated[
        int,
        "Number of processes that handle requests. `auto` starts one process for each available "
        "CPU core. All limits apply to each process.",
    ] = 1  # 0 stands for `auto`
    log_level: str = "info"


@dataclass(frozen=True, slots=True)
class Beat:
    """How the authority signs and publishes beats."""

    ttl_ms: Annotated[int, "Time for which a beat is valid. The trust document sets a maximum."]
    interval_ms: Annotated[int, "Pause between two beats."] = 500
    publish_ms: Annotated[int, "Maximum time to wait until a peer has stored a beat."] = 100


@dataclass(frozen=True, slots=True)
class AuthorityConfig:
    """The complete configuration of an authority.

    Attributes:
        trust_file: The trust document.
        state_dir: Folder for the reserved sequence numbers and the last epoch.
        beat_key_file: The beat key of this replica.
        peers: Redis servers to publish to.
        status: Address of the read-only status port: probes, metrics, state.
        witness_key_file: Key that cosigns checkpoints of audit logs; None: this replica is no
            witness.
        log_key_file: Key that signs the governance log; None: this replica keeps none.
        public: Address at which witness and governance log can be reached; None: nowhere.
        tls: The files with which that port serves TLS, or None.
    """

    trust_file: Path
    state_dir: Path
    beat_key_file: Path
    peers: tuple[PeerAddress, ...]
    beat: Beat
    status: Address
    witness_key_file: Path | None = None
    log_key_file: Path | None = None
    public: Address | None = None
    log_level: str = "info"
    tls: ServerTls | None = None
