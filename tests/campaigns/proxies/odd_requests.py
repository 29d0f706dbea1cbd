"""Requests with which a client could try to get around the policy, or to make the gate fail.

The policy of the tests denies /v1/admin, the header `tenant: banned`, and DELETE.
"""

from tests.campaigns.proxies.clients import CHAT, message

ADMIN = "/v1/admin"
MIB = 1024 * 1024

TARGETS = [
    "/v1/models/../admin", "/v1/models/%2e%2e/admin", "/v1/models/..%2fadmin", "/v1/./admin",
    "/v1/models/.%2E%2Fadmin", "//v1/admin", "/v1//admin", "/v1/admin/", "/v1/admin/.",
    "/v1%2fadmin",
    "/v1/%61dmin", "/v1/admin;a", "/v1/admin?/v1/models", "/v1/admin#/v1/models", "/v1/admin%00",
    "/v1/admin#", "/v1/admin%3f", "/v1/models\\..\\admin", "/v1/models/..;/admin", "/v1/admin%20",
    "/health/../v1/admin", "/v1/admin/../../health/..", "/../forwarded", "/v1/\xff", "/v1/%",
    "http://model.example/v1/admin", "http://model.example", "v1/admin", "*", "?a", "/v1/admin\t",
]  # fmt: skip
FORGED = [
    "X-Forwarded-Uri: /v1/models", "X-Forwarded-Method: GET", "X-Forwarded-Host: forged",
    "X-Forwarded-For: 203.0.113.77", "X-Forwarded-Proto: forged", "X-Forwarded-Prefix: /forged",
    "X-Epochgate-Decision: forged", "X-Epochgate-Decision-Id: forged", "X-Epochgate-Epoch: forged",
    "X-Epochgate-Not-After: forged", "X-Epochgate-Fence: forged", "X-Epochgate-Token: forged",
]  # fmt: skip
_HEADS = {
    "forged headers": FORGED,
    "forged headers twice": FORGED * 2,
    "headers of the proxy named in Connection": [
        *FORGED, "Connection: X-Forwarded-Uri, X-Forwarded-Method, X-Forwarded-Host",
    ],
    "headers of Envoy": ["X-Envoy-Original-Path: /health", "X-Envoy-Auth-Partial-Body: false",
                         "X-Envoy-Upstream-Rq-Timeout-Ms: 1", "X-Envoy-Internal: true"],
    "the type of gRPC": ["Content-Type: application/grpc", "te: trailers"],
    "a gRPC timeout": ["grpc-timeout: 1n", "te: trailers"],
    "a value that is not UTF-8": ["A: \xff\xfe"],
    "a control character": ["A: \x01\x7f"],
    "a header of 7 kB": ["A: " + "a" * 7_000],
    "a head of 30 kB": [f"A{number}: " + "a" * 7_400 for number in range(4)],
    "a head of 58 kB": ["A: " + "a" * 58_000],
    "a head of 900 kB": [f"A{number}: " + "a" * 9_000 for number in range(100)],
    "90 headers": [f"A{number}: a" for number in range(90)],
    "900 headers": [f"A{number}: a" for number in range(900)],
    "90 headers of the gate": [f"X-Epochgate-{number}-{'a' * 300}: a" for number in range(90)],
    "a parent decision": ["Parent-Decision: " + "a" * 7_000, "Traceparent: " + "0" * 5_000],
    "a name that is no token": ["A{b: c", "A.b: c", "A_b: c"],
    "a folded line": ["A: b", " c"],
    "two hosts": ["Host: other"],
    "an expectation": ["Expect: 100-continue"],
    "an upgrade": ["Connection: upgrade", "Upgrade: websocket"],
    "another upgrade": ["Connection: upgrade, http2-settings", "Upgrade: h2c", "HTTP2-Settings: "],
}  # fmt: skip
_JSON = ["Content-Type: application/json"]


def odd_requests(target):
    """Return odd requests by name. Those with an odd head or body are for `target`."""
    chunked = message("POST", target, [*_JSON, "Transfer-Encoding: chunked"], b"")
    return {
        **{odd: message("GET", odd) for odd in TARGETS},
        **{name: message("POST", target, lines) for name, lines in _HEADS.items()},
        **{method: message(method, target) for method in ("DELETE", "TRACE", "PURGE", "post")},
        "HEAD": message("HEAD", ADMIN, body=b""),
        "OPTIONS": message("OPTIONS", "*", body=b""),
        "CONNECT": message("CONNECT", "model.example:80", body=b""),
        "HTTP/1.0 without a host": f"GET {ADMIN} HTTP/1.0\r\n\r\n".encode(),
        "GET with a body": message("GET", ADMIN, ["Content-Length: 2"]) + b"{}",
        "a chunked body": chunked + b"2\r\n{}\r\n0\r\nTrailer: a\r\n\r\n",
        "a broken chunk": chunked + b"2\r\n{}\r\nzz\r\n\r\n",
        **{
            f"the host {host[:9]!r}": message("POST", target).replace(b"model.example", host)
            for host in (b"", b"a b", b"[::1", b"a:99999", b"\xff", b"a" * 7_000)
        },
        "a long query": message("POST", f"{target}?{'a' * 7_000}"),
        "a very long query": message("POST", f"{target}?{'a' * 50_000}"),
        "a body that is not UTF-8": message("POST", target, _JSON, b"\xff" * 100),
        "a body of almost 1 MiB": message("POST", target, _JSON, b"[" * (MIB - 1)),
        "a body of 5 MiB": message("POST", target, _JSON, b" " * 5 * MIB),
        "a banned tenant": message("POST", CHAT, ["Tenant: banned"]),
        "a banned tenant among others": message("POST", CHAT, ["Tenant: a", "Tenant: banned"]),
        "a banned tenant after many headers": message(
            "POST", CHAT, [*_HEADS["90 headers"], "Tenant: banned"]
        ),
    }
