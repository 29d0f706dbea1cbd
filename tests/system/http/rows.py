"""The rows of the catalogue, and functions to write them."""

from dataclasses import dataclass

HOST = "Host: a"
SERVICE = "service"  # stands for the address of the upstream
LAST = "0\r\n\r\n"
CODED = "Transfer-Encoding: chunked"


@dataclass(frozen=True, slots=True)
class Sent:
    """A request as the upstream has to receive it, without the headers that the sidecar adds.

    Attributes:
        head: Request line and headers, each with its CRLF.
        body: The payload, without framing.
    """

    head: bytes
    body: bytes = b""


@dataclass(frozen=True, slots=True)
class Row:
    """An input of a client, and its effect.

    Attributes:
        id: Its permanent number.
        what: A description.
        data: The bytes.
        answers: The status of each response; local replies with their reason code.
        closes: Whether the connection closes after the last response.
        sent: The requests that reach the upstream; none for a refused input.
        in_body: Whether the fault is in a body. Bodies are relayed as they arrive, so the upstream
    may have got the beginning of the request. It never gets a complete one.
        in_turns: The same, even if the input arrives in one piece, because its many lines are read
    in several turns.
    """

    id: str
    what: str
    data: bytes
    answers: tuple[str, ...]
    closes: bool
    sent: tuple[Sent, ...] = ()
    in_body: bool = False
    in_turns: bool = False


def refused(name: str, what: str, data: bytes, answer: str, *, in_body: bool = False) -> Row:
    """Return a row for an input that must not reach the upstream."""
    return Row(name, what, data, (answer,), closes=True, in_body=in_body)


def forwarded(
    name: str,
    what: str,
    data: bytes,
    *sent: Sent,
    closes: bool = False,
    then: tuple[str, ...] = (),
) -> Row:
    """Return a row for an input that is served. `then` are local replies after the response."""
    return Row(name, what, data, ("200",) * len(sent) + then, closes or bool(then), sent)


def lines(*text: str) -> bytes:
    """Return header lines with their CRLF. Each character is one byte."""
    return "".join(line + "\r\n" for line in text).encode("latin-1")


def get(*fields: str, line: str = "GET /v1/x HTTP/1.1", host: str = HOST) -> bytes:
    """Return a request without a body."""
    return lines(line, *([host] if host else []), *fields, "")


def post(*fields: str, body: str = "", line: str = "POST /v1/x HTTP/1.1") -> bytes:
    """Return a request whose framing headers are among `fields`."""
    return lines(line, HOST, *fields, "") + body.encode("latin-1")


def chunks(body: str) -> bytes:
    """Return a request with this chunked body and its framing headers."""
    return post(CODED, body=body)


def sent(line: str, *fields: str, body: bytes = b"") -> Sent:
    """Return the request that the upstream gets: names in lower case, and `host: a` first."""
    return Sent(lines(f"{line} HTTP/1.1", "host: a", *fields), body)


def chunked(body: bytes) -> Sent:
    """Return a row for a valid chunked body."""
    return sent("POST /v1/x", "transfer-encoding: chunked", body=body)
