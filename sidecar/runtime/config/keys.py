"""All configuration keys, with units and ranges, for the reader, the reference and the JSON Schema.

Keys with a number take their default and description from their attribute in `sections.py`.
"""

import dataclasses
from collections.abc import Mapping
from typing import get_args

from sidecar.runtime.config import sections, sink_kinds, tls_keys
from sidecar.runtime.config.field import FORWARDED_FOR, FRESHNESS, LOOPBACK, WHEN_FULL, Field, Unit
from sidecar.runtime.config.roles.console import CONSOLE, CONSOLE_FIELDS
from sidecar.runtime.config.roles.log_store import LOG_STORE, LOG_STORE_FIELDS

_SECOND = 1000
_MINUTE = 60 * _SECOND
_HOUR = 60 * _MINUTE
_KIB = 1024
_MIB = 1024 * _KIB
_GIB = 1024 * _MIB

_TLS = (
    Field(
        "caFile",
        Unit.FILE,
        "PEM file with CA certificates. Default: the certificates of the system.",
    ),
    Field("certFile", Unit.FILE, "PEM file with the client certificate and its chain."),
    Field(
        "keyFile",
        Unit.FILE,
        "PEM file with the private key of the client. Default: the key is in `certFile`.",
    ),
)

PEER: tuple[Field, ...] = (
    Field(
        "id",
        Unit.NAME,
        "Short name of this peer in metrics, logs and `epochgate status`.",
        required=True,
    ),
    Field(
        "url",
        Unit.URL,
        "Address: `redis://[user@]host[:port][/db]`, or `rediss://...` for TLS.",
        required=True,
    ),
    Field("username", Unit.TEXT, "Redis ACL user. It can also be part of `url`."),
    Field("passwordFile", Unit.FILE, "File that contains only the password of the Redis user."),
    *_TLS,
)

MEASURED: tuple[Field, ...] = (
    Field(
        "name",
        Unit.NAME,
        "Name of this file or folder in epochs. An epoch lists the digest under this name.",
        required=True,
    ),
    Field(
        "path",
        Unit.FILE,
        "Path of the file or folder. The digest of a folder includes all files in it.",
        required=True,
    ),
)

WITNESS: tuple[Field, ...] = (
    Field("url", Unit.HTTP, "Base URL of the witness: `http://host[:port][/path]`.", required=True),
    *_TLS,
)

HEADER: tuple[Field, ...] = (
    Field("name", Unit.TEXT, "Name of the header, such as `X-Scope-OrgID`.", required=True),
    Field(
        "value",
        Unit.TEXT,
        "Its value, which must not be a secret: `config show` prints it, and the audit log "
        "records it.",
    ),
    Field("valueFile", Unit.FILE, "File that contains only the value. Use it for secrets."),
)

SINK: tuple[Field, ...] = (
    Field("name", Unit.NAME, "Short name of this sink in metrics and logs.", required=True),
    Field(
        "kind",
        Unit.SINK_KIND,
        f"Type of the sink: {sink_kinds.describe_all()}.",
        required=True,
    ),
    Field(
        "url",
        Unit.TEXT,
        "Address of the receiver: `redis://...` or `rediss://...` for `redis`, "
        f"`http(s)://host/path` for {sink_kinds.names_with('headers')}.",
    ),
    Field(
        "required",
        Unit.FLAG,
        "With `true`, the sidecar denies requests (`EG703`) if this sink is more than `maxLag` "
        "behind.",
    ),
    Field(
        "maxLag",
        Unit.DURATION,
        "Maximum time that a record may wait for this sink, if `required` is set.",
        _SECOND,
        24 * _HOUR,
    ),
    Field(
        "timeout",
        Unit.DURATION,
        "Maximum time to wait for a response of the sink. Default: 5s.",
        100,
        5 * _MINUTE,
    ),
    Field(
        "username",
        Unit.TEXT,
        "For `redis`: ACL user, which can also be part of `url`. For the kinds that use HTTP: user "
        "for Basic authentication.",
    ),
    Field("passwordFile", Unit.FILE, "File that contains only the password of the user."),
    Field(
        "tokenFile",
        Unit.FILE,
        f"For {sink_kinds.names_with('tokenFile')}: file that contains only the bearer token.",
    ),
    Field("headers", Unit.HEADERS, "For the kinds that use HTTP: further headers of each request."),
    *_TLS,
    Field(
        "maxLen",
        Unit.COUNT,
        "For `redis`: approximate maximum number of records in each stream. Default: no limit.",
        1,
        2**53,
    ),
)


API_VERSION = "epochgate.io/v1alpha1"
SIDECAR = "SidecarConfig"
AUTHORITY = "AuthorityConfig"

PEERS_MAX = 15  # the limit of a trust document
PORTS_MAX = 64  # ports, ranges or other single values in one list
WITNESSES_MAX = 15  # a checkpoint has at most 16 signatures, one of them by the log itself
FILES_MAX = 16  # all digests must fit into a report; a folder counts as one file
WORKERS_MAX = 64
SINK_HEADERS_MAX = 16
SINKS_MAX = 8  # each sink reads the whole log


def _number(section: type, path: str, unit: Unit, low: int, high: int) -> Field:
    field = Field(path, unit, "", low, high)
    known = {item.name: item for item in dataclasses.fields(section)}[field.attribute]
    from_trust = known.default is dataclasses.MISSING
    return dataclasses.replace(
        field,
        about=get_args(known.type)[1],
        default=None if from_trust else known.default,
        from_trust=from_trust,
    )


def _numbers(
    section: type, prefix: str, unit: Unit, bounds: Mapping[str, tuple[int, int]]
) -> tuple[Field, ...]:
    return tuple(
        _number(section, f"{prefix}.{key}", unit, low, high) for key, (low, high) in bounds.items()
    )


def _list(path: str, about: str) -> Field:
    return Field(path, Unit.PORTS, about, default=(), is_list=True)


NAME = Field("name", Unit.NAME, "Name of this configuration, for people.", default="default")

# Keys whose value is a list of objects: the keys of an object, and the limits of the list's length.
TABLES: Mapping[Unit, tuple[tuple[Field, ...], int, int]] = {
    Unit.PEERS: (PEER, 1, PEERS_MAX),
    Unit.FILES: (MEASURED, 0, FILES_MAX),
    Unit.WITNESSES: (WITNESS, 0, WITNESSES_MAX),
    Unit.SINKS: (SINK, 0, SINKS_MAX),
    Unit.HEADERS: (HEADER, 0, SINK_HEADERS_MAX),
}

_TRUST = Field(
    "trust.file",
    Unit.FILE,
    "File with the trust document. The process reads newer versions of the document from the "
    "peers.",
    required=True,
)
_STATUS = "Address of the read-only status port for probes, metrics and `epochgate status`."
_LEVEL = Field(
    "log.level",
    Unit.LEVEL,
    "Lowest level of the log lines that are written: `debug`, `info`, `warning` or `error`.",
    default="info",
)

SIDECAR_FIELDS: tuple[Field, ...] = (
    Field(
        "service",
        Unit.NAME,
        "Name of this service. An epoch can be limited to certain services.",
        required=True,
    ),
    Field(
        "region",
        Unit.NAME,
        "Region of this sidecar. An epoch can be limited to certain regions.",
        required=True,
    ),
    _TRUST,
    Field(
        "state.dir",
        Unit.FILE,
        "Folder that must survive a restart. It contains the key of this sidecar, the number of "
        "the newest epoch, and the number of the newest beat from each authority. The "
        "sidecar creates the folder if it is missing.",
        required=True,
    ),
    Field(
        "listen.inbound",
        Unit.LISTEN,
        "Address on which the sidecar accepts requests: `host:port` or `unix:PATH`. It is required "
        "unless `listen.authz` is set.",
    ),
    Field(
        "listen.authz.http",
        Unit.LISTEN,
        "Address on which the sidecar answers authorization requests of Envoy, nginx, Traefik or "
        "Caddy over HTTP: `host:port` or `unix:PATH`.",
    ),
    Field(
        "listen.authz.grpc",
        Unit.LISTEN,
        "Address on which the sidecar answers authorization requests of Envoy over gRPC: "
        "`host:port` or `unix:PATH`. It needs the extra `extauthz` and `workers: 1`.",
    ),
    Field(
        "listen.upstream",
        Unit.ADDRESS,
        "Address of the only permitted upstream. A request is denied if its signed route leads to "
        "any other address (`EG303`). Default: all upstreams in the route table are permitted.",
    ),
    Field(
        "listen.transparent",
        Unit.FLAG,
        "Set this to `true` if `epochgate intercept` redirects connections to the sidecar. The "
        "sidecar then forwards a request only to the port that the client connected to.",
        default=False,
    ),
    Field(
        "listen.mirror",
        Unit.FLAG,
        "Set this to `true` if the sidecar gets only copies of requests, for a trial. It then "
        "decides and records as usual, but forwards nothing (`EG908`).",
        default=False,
    ),
    Field(
        "listen.halfClose",
        Unit.FLAG,
        "Whether a client still gets its response after it has closed its sending side (TCP "
        "half-close). By default, the sidecar cancels the request, as nginx does.",
        default=False,
    ),
    Field(
        "listen.forwardedFor",
        Unit.FORWARDED_FOR,
        "How the sidecar changes the `X-Forwarded-For` header: `leave` does not change it, "
        "`append` adds the address of the client, and `replace` keeps only the address of the "
        "client.",
        default=FORWARDED_FOR[0],
    ),
    Field("listen.status", Unit.ADDRESS, _STATUS, default=sections.Address("127.0.0.1", 17011)),
    *tls_keys.SIDECAR_FIELDS,
    Field(
        "sync.peers",
        Unit.PEERS,
        "Redis servers from which the sidecar reads epochs and beats. The trust document says how "
        "many servers there must be.",
        required=True,
    ),
    _number(sections.Sync, "sync.quorum", Unit.COUNT, 1, PEERS_MAX),
    *_numbers(
        sections.Sync, "sync", Unit.DURATION, {"ttl": (100, 24 * _HOUR), "skew": (0, _MINUTE)}
    ),
    _number(sections.Sync, "sync.drift", Unit.PPM, 0, 100_000),
    *_numbers(
        sections.Sync,
        "sync",
        Unit.DURATION,
        {"poll": (10, _MINUTE), "timeout": (10, _MINUTE), "step": (10, _MINUTE)},
    ),
    Field(
        "sync.freshness",
        Unit.FRESHNESS,
        "How the sidecar checks that a beat is fresh. With `clock`, it compares the date of the "
        "beat with its wall clock. With `nonce`, the beat must acknowledge a recent report of "
        "this sidecar, and wall clocks do not matter. With `both`, both conditions must be met.",
        default=FRESHNESS[0],
    ),
    *_numbers(
        sections.Limits,
        "limits",
        Unit.SIZE,
        {
            "target": (64, _MIB),
            "head": (_KIB, _MIB),
            "fieldName": (16, 8 * _KIB),
            "body": (0, 1024 * _GIB),
            "chunkLine": (16, 8 * _KIB),
            "trailer": (0, _MIB),
            "buffer": (4 * _KIB, 64 * _MIB),
            "responseHead": (_KIB, _MIB),
            "progress": (0, _MIB),
            "bodyFiles": (0, 1024 * _GIB),
            "streamMemory": (4 * _MIB, 64 * _GIB),
        },
    ),
    *_numbers(
        sections.Limits,
        "limits",
        Unit.COUNT,
        {
            "headFields": (1, 1000),
            "pipelineDepth": (1, 1000),
            "connections": (1, 1_000_000),
            "streams": (1, 10_000),
        },
    ),
    *_numbers(
        sections.Timeouts,
        "timeouts",
        Unit.DURATION,
        {
            "head": (0, _HOUR),
            "body": (0, _HOUR),
            "idle": (0, 24 * _HOUR),
            "connect": (0, _MINUTE),
            "response": (0, 24 * _HOUR),
            "stream": (0, 24 * _HOUR),
            "unread": (0, _HOUR),
            "total": (0, 24 * _HOUR),
            "linger": (0, _MINUTE),
        },
    ),
    _number(sections.Proxy, "warmConnections", Unit.COUNT, 0, 1000),
    _number(sections.Proxy, "upstreamKeepAlive", Unit.DURATION, 0, 24 * _HOUR),
    Field("audit.dir", Unit.FILE, "Folder for the audit log. Default: `audit` in `state.dir`."),
    _number(sections.Audit, "audit.segmentSize", Unit.SIZE, 64 * _KIB, 16 * _GIB),
    *_numbers(
        sections.Audit,
        "audit",
        Unit.DURATION,
        {
            "syncPeriod": (1, 10 * _SECOND),
            "unsyncedMax": (1, _MINUTE),
            "checkpointPeriod": (10, _HOUR),
            "retention": (0, 100 * 365 * 24 * _HOUR),
        },
    ),
    Field(
        "audit.witnesses",
        Unit.WITNESSES,
        "Servers that cosign the checkpoints of the audit log. A cosignature counts only if the "
        "trust document gives the role `witness` to its key.",
        default=(),
    ),
    Field(
        "audit.digestKeyFile",
        Unit.FILE,
        "File with a key of 64 hex digits. Audit records contain digests instead of the names of "
        "callers and tenants. The sidecar calculates these digests with this key. Use the same "
        "key in all pods whose records you search together. Default: "
        "`/etc/epochgate/credentials/digest-key` if this file exists, as in the pods of the Helm "
        "chart, or else a key generated in `state.dir`.",
    ),
    _number(sections.Audit, "audit.diskBudget", Unit.SIZE, 0, 1024 * 1024 * _GIB),
    Field(
        "audit.whenFull",
        Unit.WHEN_FULL,
        "What happens near `audit.diskBudget` if no sink has confirmed the oldest records: `close` "
        "keeps them, and the gate closes at the budget (`EG708`). `prune` deletes them whatever "
        "their age, unless a required sink or a witness still needs them.",
        default=WHEN_FULL[0],
    ),
    Field(
        "audit.clientAddress",
        Unit.FLAG,
        "Whether audit records contain the address of the client.",
        default=False,
    ),
    Field(
        "audit.requestedModel",
        Unit.FLAG,
        "Whether audit records contain the model that a request asks for, if the sidecar knows it.",
        default=True,
    ),
    Field(
        "audit.sinks",
        Unit.SINKS,
        "Systems to which the sidecar copies the audit log. Each record arrives at least once, "
        "and the order is kept.",
        default=(),
    ),
    _number(sections.Drain, "drain.delay", Unit.DURATION, 0, 10 * _MINUTE),
    _number(sections.Drain, "drain.timeout", Unit.DURATION, 0, _HOUR),
    Field(
        "fence.keyFile",
        Unit.FILE,
        "File to which the sidecar writes a new key at each start. The sidecar signs permitted "
        "requests with this key. The service reads the key and can then refuse late requests.",
    ),
    Field(
        "parent.keyFile",
        Unit.FILE,
        "File with the key for parent decisions: 64 hex digits, the same in all pods that call "
        "each other. While you replace the key, the file contains the old and the new key, one "
        "per line. The sidecar creates tokens with the first key, and accepts tokens of both keys.",
    ),
    _list(
        "intercept.ports", "Ports of the service that clients can reach only through the sidecar."
    ),
    _list(
        "intercept.exclude",
        "Ports that are not redirected although `intercept.ports` includes them.",
    ),
    _number(sections.Intercept, "intercept.uid", Unit.COUNT, 0, 2**32 - 2),
    Field(
        "intercept.loopback",
        Unit.LOOPBACK,
        "Whether the service also accepts direct connections from the same pod (or machine). With "
        "`strict`, only the user `intercept.uid` can open such connections. With `standard`, all "
        "users can open them.",
        default=LOOPBACK[0],
    ),
    *_numbers(
        sections.Integrity,
        "integrity",
        Unit.DURATION,
        {"period": (_SECOND, 24 * _HOUR), "maxAge": (5 * _SECOND, 48 * _HOUR)},
    ),
    Field(
        "integrity.files",
        Unit.FILES,
        "Files and folders of the service, such as model weights. An epoch can require that they "
        "have certain digests.",
        default=(),
    ),
    Field(
        "integrity.imageDigest",
        Unit.TEXT,
        "Digest of the container image, as reported by the platform. It is usually set with the "
        "environment variable `EPOCHGATE_INTEGRITY__IMAGE_DIGEST`, from an annotation of the pod.",
    ),
    _number(sections.SidecarConfig, "workers", Unit.WORKERS, 1, WORKERS_MAX),
    _LEVEL,
)

AUTHORITY_FIELDS: tuple[Field, ...] = (
    _TRUST,
    Field(
        "state.dir",
        Unit.FILE,
        "Folder in which the authority stores the last epoch and the numbers of its beats. The "
        "authority creates the folder if it is missing.",
        required=True,
    ),
    Field(
        "keys.beat",
        Unit.FILE,
        "File with the key that signs the beats of this authority.",
        required=True,
    ),
    Field(
        "peers",
        Unit.PEERS,
        "Redis servers to which the authority publishes beats. The trust document says how many "
        "servers there must be.",
        required=True,
    ),
    *_numbers(
        sections.Beat,
        "beat",
        Unit.DURATION,
        {"ttl": (100, 24 * _HOUR), "interval": (10, _HOUR), "publish": (1, _MINUTE)},
    ),
    Field(
        "keys.witness",
        Unit.FILE,
        "File with the key that cosigns checkpoints of audit logs. If this key is set, "
        "`listen.public` is required.",
    ),
    Field(
        "keys.log",
        Unit.FILE,
        "File with the key that signs the governance log of this authority. Default: no "
        "governance log.",
    ),
    Field("listen.status", Unit.ADDRESS, _STATUS, default=sections.Address("127.0.0.1", 17012)),
    Field(
        "listen.public",
        Unit.ADDRESS,
        "Address of the public port, which serves the witness and the governance log.",
    ),
    *tls_keys.server_fields("listen.public"),
    _LEVEL,
)

KINDS: Mapping[str, tuple[Field, ...]] = {
    SIDECAR: SIDECAR_FIELDS,
    AUTHORITY: AUTHORITY_FIELDS,
    LOG_STORE: LOG_STORE_FIELDS,
    CONSOLE: CONSOLE_FIELDS,
}
