"""The keys of the entries in lists: peers, measured files, witnesses, audit sinks and headers."""

from sidecar.runtime.config.field import Field, Unit

_SECOND = 1000
_MINUTE = 60 * _SECOND
_HOUR = 60 * _MINUTE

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
        "Type of the sink: `redis` (one stream for each log), `http` (batches in the format of "
        "OPA decision logs), `otlp` (OpenTelemetry logs over HTTP), `otlp-traces` (one "
        "OpenTelemetry span for each request), `stdout` or `log-store` (a copy that can be "
        "verified, in a log store).",
        required=True,
    ),
    Field(
        "url",
        Unit.TEXT,
        "Address of the receiver: `redis://...` or `rediss://...` for `redis`, "
        "`http(s)://host/path` for `http`, `otlp`, `otlp-traces` and `log-store`.",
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
        "For `http`, `otlp`, `otlp-traces` and `log-store`: file that contains only the bearer "
        "token.",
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
