"""The kinds of sinks. The reader, the reference and the JSON Schema take them from this table."""

from typing import Literal, NamedTuple

SinkKindName = Literal["redis", "http", "otlp", "otlp-traces", "stdout", "log-store"]

EVERY_SINK = ("name", "kind", "required", "maxLag", "timeout")
_SERVER = ("url", "username", "passwordFile", "caFile", "certFile", "keyFile")
_HTTP = (*_SERVER, "tokenFile", "headers")


class SinkKind(NamedTuple):
    """One kind.

    Attributes:
        keys: The keys that it permits in addition to `EVERY_SINK`.
        description: What it sends; empty if the name says that.
        sends_spans: Whether it sends spans, which need `traceparent` and replace no records.
    """

    keys: tuple[str, ...]
    description: str = ""
    sends_spans: bool = False


SINK_KINDS: dict[SinkKindName, SinkKind] = {
    "redis": SinkKind((*_SERVER, "maxLen"), "one stream for each log"),
    "http": SinkKind(_HTTP, "batches in the format of OPA decision logs"),
    "otlp": SinkKind(_HTTP, "OpenTelemetry logs over HTTP"),
    "otlp-traces": SinkKind(_HTTP, "one OpenTelemetry span for each request", sends_spans=True),
    "stdout": SinkKind(()),
    "log-store": SinkKind(_HTTP, "a copy that can be verified, in a log store"),
}


def describe_all() -> str:
    """Return the kinds with their descriptions, for the reference."""
    *most, last = (
        f"`{name}` ({kind.description})" if kind.description else f"`{name}`"
        for name, kind in SINK_KINDS.items()
    )
    return f"{', '.join(most)} or {last}"


def names_with(key: str) -> str:
    """Return the names of the kinds that permit a key, for the reference."""
    *most, last = (f"`{name}`" for name, kind in SINK_KINDS.items() if key in kind.keys)
    return f"{', '.join(most)} and {last}" if most else last
