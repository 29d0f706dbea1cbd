"""The texts of `epochgate explain` for group 0, in which the client or the upstream is at fault."""

from typing import NamedTuple


class Advice(NamedTuple):
    """The meaning of a reason code, and the first thing that an operator should do."""

    means: str
    check: str


_CLIENT = "Log the request in the client, or send it to the sidecar with `curl -v`."
_FIND = "The log line `upstream_failed` and the audit log name the address and the problem."

# fmt: off
EXCHANGE_ADVICE: dict[str, Advice] = {
    "EG001": Advice(
        "The request violates a rule of HTTP/1.1. The sidecar refuses such requests, because the "
        "upstream could interpret them differently.",
        _CLIENT),
    "EG002": Advice(
        "The request target (path and query) is longer than the limit `limits.target`.",
        "If the client sends data in the query, move the data to the request body."),
    "EG003": Advice(
        "The request line, the headers or the trailers are too large. The limits are "
        "`limits.head`, `limits.headFields`, `limits.fieldName` and `limits.trailer`.",
        "Look for large cookies or tokens. If the client needs them, raise the limit."),
    "EG004": Advice(
        "The request body is larger than the limit `limits.body`.",
        "Check whether the client needs to send such a large body. If it does, raise "
        "`limits.body`, or set it to 0 for no limit."),
    "EG005": Advice(
        "The client sent the request too slowly. The limits are `timeouts.head` for the request "
        "line and the headers, `timeouts.body` for each part of the body, and `timeouts.total` for "
        "the request and the response together.",
        "Check the network between the client and the sidecar. Look for clients that stop in the "
        "middle of a request."),
    "EG006": Advice(
        "The sidecar never forwards CONNECT and TRACE requests. No setting changes this.",
        "Change the client so that it uses a different method."),
    "EG007": Advice(
        "The sidecar does not know this HTTP method, so it does not forward the request.",
        _CLIENT),
    "EG008": Advice(
        "The sidecar accepts only HTTP/1.0 and HTTP/1.1. On a Unix socket, it accepts only "
        "HTTP/1.1.",
        _CLIENT),
    "EG009": Advice(
        "The `Transfer-Encoding` header contains a coding other than `chunked`.",
        "Check the client, and each proxy between the client and the sidecar. The header for "
        "compressed bodies is `Content-Encoding`."),
    "EG010": Advice(
        "The `Expect` header contains a value other than `100-continue`.",
        _CLIENT),
    "EG011": Advice(
        "The client asked for a WebSocket, and the policy permits the path only for ordinary "
        "requests. Or the handshake has another version than 13, or offers other protocols as "
        "well. Offers of other protocols alone are ignored.",
        "To permit the WebSocket, add a permit rule with `methods: [GET]`, the path, and "
        "`headers: [{name: upgrade, value: websocket}]`. The sidecar does not read its messages."),
    "EG012": Advice(
        "The number of client connections has reached the limit `limits.connections`. All "
        "connections were in use, so the sidecar could not close an idle connection to make room.",
        "Look at the metric `epochgate_downstream_connections`. Check whether clients open a new "
        "connection for each request."),
    "EG013": Advice(
        "The client read the response too slowly. The sidecar closed the connection, so the client "
        "received only a part of the response. `limits.progress` and `timeouts.unread` set the "
        "minimum speed.",
        "Look for clients that stop reading. If a client pauses on purpose, raise "
        "`timeouts.unread`."),
    "EG020": Advice(
        "The sidecar could not connect to the upstream within `timeouts.connect`.",
        "Check that the service runs and listens on the address in the signed route table. "
        + _FIND),
    "EG021": Advice(
        "The upstream sent a response that is not valid HTTP/1.1, or closed the connection before "
        "the response was complete.",
        "Read the logs of the service, and send a request directly to its port with `curl -v`. "
        + _FIND),
    "EG022": Advice(
        "The upstream responded too slowly. The limits are `timeouts.response` for the start of "
        "the response, `timeouts.stream` for a pause within the response, and `timeouts.total` for "
        "the request and the response together.",
        "Check the load and the queue length of the service. For slow models, raise the timeout. "
        + _FIND),
}
# fmt: on
