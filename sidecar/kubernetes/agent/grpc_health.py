"""Makes and reads the bytes of one call of `grpc.health.v1.Health/Check`.

One call with a response of a few bytes needs neither flow control nor a decoder for headers. The
gRPC library would need more memory than the rest of the agent.

Source: RFC 9113; RFC 7541; github.com/grpc/grpc, doc/PROTOCOL-HTTP2.md and doc/health-checking.md.
"""

from collections.abc import Callable

_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_DATA, _HEADERS, _RST_STREAM, _SETTINGS = 0, 1, 3, 4
_END_STREAM = _ACK = 1
_END_HEADERS, _PADDED = 4, 8
_STREAM = 1
_FRAME_HEAD_BYTES = 9
_FRAME_MAX_BYTES = 16_384
_SHORT_TEXT_MAX = 126
# Not compressed, two bytes long: field 1 (status) has the value 1 (SERVING).
_SERVING = b"\0\0\0\0\2\x08\1"


def request(authority: str, service: str) -> bytes:
    """Return all bytes that the client sends first."""
    headers = {
        ":method": "POST",
        ":scheme": "http",
        ":path": "/grpc.health.v1.Health/Check",
        ":authority": authority,
        "content-type": "application/grpc",
        "te": "trailers",
    }
    fields = b"".join(b"\0" + _text(name) + _text(value) for name, value in headers.items())
    name = service.encode()
    message = b"\x0a" + _varint(len(name)) + name if name else b""
    return (
        _PREFACE
        + _frame(_SETTINGS, 0, 0, b"")
        + _frame(_HEADERS, _END_HEADERS, _STREAM, fields)
        + _frame(_DATA, _END_STREAM, _STREAM, b"\0" + len(message).to_bytes(4) + message)
    )


def is_serving(receive: Callable[[int], bytes], send: Callable[[bytes], object]) -> bool:
    """Read the response, and return whether its status is SERVING.

    Args:
        receive: Returns exactly this number of bytes, or raises an error.
        send: Sends bytes to the server.
    """
    body = b""
    while len(body) <= _FRAME_MAX_BYTES:
        head = receive(_FRAME_HEAD_BYTES)
        length, kind, flags = int.from_bytes(head[:3]), head[3], head[4]
        if length > _FRAME_MAX_BYTES:
            break
        payload = receive(length)
        if kind == _SETTINGS and not flags & _ACK:
            send(_frame(_SETTINGS, _ACK, 0, b""))
        if int.from_bytes(head[5:]) != _STREAM:
            continue
        if kind == _DATA:
            body += payload[1 : length - payload[0]] if flags & _PADDED and payload else payload
        if kind == _RST_STREAM or (kind in (_DATA, _HEADERS) and flags & _END_STREAM):
            return body == _SERVING
    return False


def _frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3) + bytes((kind, flags)) + stream.to_bytes(4) + payload


def _text(text: str) -> bytes:
    assert len(text) <= _SHORT_TEXT_MAX
    return bytes((len(text),)) + text.encode()


def _varint(number: int) -> bytes:
    rest, low = divmod(number, 128)
    return bytes((low | 128,)) + _varint(rest) if rest else bytes((low,))
