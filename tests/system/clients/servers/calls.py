"""The four steps for a server: permitted, denied, cut in mid-stream, recovered.

The client is `http.client`, so that the test sees the bytes that an SDK would get.
"""

import http.client
import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from urllib.parse import urlsplit

RESPONSE_S = 120
HALTED = "EG901"


@dataclass(frozen=True)
class Call:
    """A request such as `POST /v1/completions`. The server's response contains `expected`."""

    line: str
    body: object = None
    expected: str = ""
    headers: dict = field(default_factory=dict)

    @property
    def path(self):
        return self.line.split()[1]


@dataclass(frozen=True, kw_only=True)
class Calls:
    """What is sent to a server.

    Attributes:
        permitted: The first one is repeated during the halt and after it.
        forbidden: A route of the server that the policy denies while the gate is open.
        stream: A call whose response lasts longer than a halt takes.
        health: A path that has to work during the halt.
    """

    permitted: tuple[Call, ...]
    forbidden: Call
    stream: Call | None
    health: str = ""


@contextmanager
def response_to(url, call):
    """Send a request, and yield the response as soon as its head has arrived."""
    with closing(http.client.HTTPConnection(urlsplit(url).netloc, timeout=RESPONSE_S)) as client:
        if call.body is None:
            client.request(*call.line.split(), headers=call.headers)
        else:
            headers = {"content-type": "application/json", **call.headers}
            body = call.body if isinstance(call.body, bytes) else json.dumps(call.body)
            client.request(*call.line.split(), body, headers)
        with client.getresponse() as response:
            yield response


def check_permitted(url, call):
    """Return the body of a response that has to come from the server."""
    with response_to(url, call) as response:
        body = response.read().decode()
    seen = f"{call.line}: {response.status} {body[:1000]}"
    assert response.status == 200, seen
    assert response.getheader("x-epochgate-decision") in ("permit", "exempt"), seen
    assert call.expected in body, seen
    return body


def check_denied(url, call, status, reason=None):
    with response_to(url, call) as response:
        body = response.read().decode()
    seen = f"{call}: {response.status} {body[:1000]}"
    code = response.getheader("x-epochgate-reason")
    assert (response.status, response.getheader("x-epochgate-origin")) == (status, "gate"), seen
    assert code == (reason or code), seen
    assert code in json.dumps(json.loads(body)["error"]), seen


def check_preflight(url, path):
    """Check that the server itself answers the question that a browser asks before a POST."""
    headers = {"origin": "https://chat.example.com", "access-control-request-method": "POST"}
    with response_to(url, Call(f"OPTIONS {path}", headers=headers)) as response:
        allowed = response.getheader("access-control-allow-origin")
        assert allowed in ("*", headers["origin"]), f"OPTIONS {path}: {response.status} {allowed}"


def _read_rest(response):
    """Return the rest of a body, and whether it ended as its framing requires."""
    pieces = []
    try:
        while piece := response.read1():
            pieces.append(piece)
    except (http.client.IncompleteRead, ConnectionResetError):
        return b"".join(pieces), False
    return b"".join(pieces), True


def check_cut(url, call, halt):
    """Call `halt` in the middle of a stream, and return what the client saw, for the page."""
    with response_to(url, call) as response, ThreadPoolExecutor(1) as pool:
        assert response.status == 200, f"{call.line}: {response.status} {response.read()}"
        start = b""
        while not start or call.expected.encode() not in start:
            piece = response.read1()
            assert piece, f"{call.line}: no {call.expected} in {start[:1000]}"
            start += piece
        halting = pool.submit(halt)  # the client goes on reading, as a real one would
        rest, is_complete = _read_rest(response)
        halting.result()
    assert not is_complete, f"{call.line}: the client cannot tell that the body was cut"
    # An SDK would fail at half an event, before it gets to our error.
    lines = (start + rest).decode().splitlines()
    values = [
        json.loads(one.removeprefix("data:")) for one in lines if one.startswith(("data:", "{"))
    ]
    if not values:
        return "incomplete body"
    assert HALTED in json.dumps(values[-1].get("error")), f"{call.line} ended with {values[-1]}"
    return f"last {'line' if lines[-1].startswith('{') else 'event'} has our message"


def check_steps(fleet, url, calls):
    """Go through the four steps, and return the fields of the `Row` that describe them."""
    for call in calls.permitted:
        check_permitted(url, call)
    check_denied(url, calls.forbidden, 403)
    try:
        cut = check_cut(url, calls.stream, fleet.halt) if calls.stream else fleet.halt()
        check_denied(url, calls.permitted[0], 503, HALTED)
        if calls.health:
            check_permitted(url, Call(f"GET {calls.health}"))
    finally:
        fleet.clear()
    check_permitted(url, calls.permitted[0])
    paths = dict.fromkeys(call.path.partition("?")[0] for call in calls.permitted)
    return {
        "permitted": ", ".join(f"`{path}`" for path in paths),
        "denied": f"403 for `{calls.forbidden.line}`, 503 during the halt",
        "cut": cut or "",
        "recovered": True,
    }
