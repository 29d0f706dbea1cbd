"""A real gRPC server whose unary methods a test sets."""

import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from types import SimpleNamespace

import grpc

from sidecar.gate.proxy.grpc.protobuf_writer import bytes_field
from sidecar.runtime.config.sections import Address

METADATA = "/inference.GRPCInferenceService/ServerMetadata"
INFER = "/inference.GRPCInferenceService/ModelInfer"
TRITON = {METADATA: bytes_field(1, b"triton") + bytes_field(2, b"2.73.0"), INFER: b"tensors"}


class _Methods(grpc.GenericRpcHandler):
    def __init__(self, found):
        self._found = found

    def service(self, details):
        found = self._found
        answer = found.answers.get(details.method, found.answers.get("*"))

        def respond(message, context):
            found.seen.append((details.method, message, dict(details.invocation_metadata)))
            if found.barrier:
                found.barrier.wait()
            context.send_initial_metadata(found.headers)
            if isinstance(answer, grpc.StatusCode):
                context.abort(answer, "as the test wants")
            return answer

        return None if answer is None else grpc.unary_unary_rpc_method_handler(respond)


@contextmanager
def grpc_service(answers, headers=(), options=(), port=0):
    """Answer each method with a message or a status; `*` stands for all other methods."""
    found = SimpleNamespace(answers=dict(answers), seen=[], headers=headers, barrier=None)
    with ThreadPoolExecutor(4) as pool:
        server = grpc.server(pool, [_Methods(found)], options=options)
        found.address = Address("127.0.0.1", server.add_insecure_port(f"127.0.0.1:{port}"))
        server.start()
        try:
            yield found
        finally:
            server.stop(0).wait()


if __name__ == "__main__":
    missing = {"/inference.GRPCInferenceService/ModelReady": grpc.StatusCode.NOT_FOUND}
    with grpc_service(TRITON | missing, port=int(sys.argv[1])):
        print("Serving", flush=True)  # noqa: T201
        signal.pause()
