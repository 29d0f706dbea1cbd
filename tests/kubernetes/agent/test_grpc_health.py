"""Responses that the gRPC server of `test_prober.py` does not send."""

import io

import pytest

from sidecar.kubernetes.agent import grpc_health

SERVING = b"\0\0\0\0\2\x08\1"


def frame(kind, flags, payload, stream=1):
    return len(payload).to_bytes(3) + bytes((kind, flags)) + stream.to_bytes(4) + payload


TRAILERS = frame(1, 5, b"")


@pytest.mark.parametrize(
    ("response", "is_serving"),
    [
        (frame(0, 0, SERVING[:3]) + frame(0, 8, b"\2" + SERVING[3:] + b"\0\0") + TRAILERS, True),
        (frame(0, 0, SERVING, stream=3) + TRAILERS, False),
        (frame(3, 0, bytes(4)), False),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", False),
        (frame(0, 0, bytes(16_384)) * 2, False),
    ],
    ids=["split and padded", "other stream", "reset", "HTTP/1.1", "too long"],
)
def test_only_the_message_serving_is_a_success(response, is_serving):
    assert grpc_health.is_serving(io.BytesIO(response).read, [].append) is is_serving
