"""The programs that `make clients` runs with HTTP/2 and gRPC."""

from functools import partial

from tests.system.clients.callers import DEVELOPMENT
from tests.system.clients.entry import Entry
from tests.system.clients.http2 import clients, load, ml_server, proxies, stalls
from tests.system.clients.http2.rows import POLICY, row_of
from tests.system.clients.http2.scenario import MUTUAL_TLS, PLAIN, TLS, go_through, new_stage
from tests.system.clients.http2.service import running_service
from tests.system.clients.servers.installations import MLSERVER

GOAWAY = "It showed the frame GOAWAY during the drain."
ALL_TRANSPORTS = (PLAIN, TLS, MUTUAL_TLS)


def _run_client(client, transports, row, fleet, folder, environment=DEVELOPMENT):
    with running_service() as service, new_stage(fleet, folder) as stage:
        fleet.serve(POLICY, service.ports["model"], **service.ports)
        for transport in transports:
            talk = stage.add_client(client, environment, *stage.add_gates(transport))
        go_through(stage, service)
    return row_of(client, transports, version=talk.version, **row)


def _entry(name, run, *environments, is_large=False):
    return Entry(name=name, kind="http2", run=run, environments=environments, is_large=is_large)


def _client(name, client, transports, *environments, **row):
    return _entry(name, partial(_run_client, client, transports, row), *environments)


ENTRIES = (
    _client("grpcio", clients.GRPCIO, ALL_TRANSPORTS, title="grpcio"),
    _client("grpc-go", clients.GRPC_GO, ALL_TRANSPORTS, clients.GO, title="grpc-go"),
    _client(
        "tritonclient-grpc", clients.TRITON_CLIENT, (PLAIN,), clients.TRITON,
        title="`tritonclient.grpc`",
    ),
    _client("curl-http2", clients.CURL, ALL_TRANSPORTS, title="curl"),
    _client("nghttp", clients.NGHTTP, ALL_TRANSPORTS, title="nghttp", note=GOAWAY),
    _client("browser-http2", clients.CHROMIUM, (TLS,), title="Chromium, `fetch`"),
    _entry("mlserver-grpc", ml_server.run, MLSERVER, clients.TRITON, is_large=True),
    _entry("envoy-http2", proxies.envoy, clients.GO),
    _entry("haproxy-http2", proxies.haproxy, clients.GO),
    _entry("nginx-http2", proxies.nginx, clients.GO),
    _entry("grpc-load", load.run, clients.GO),
    _entry("stalls", stalls.run, stalls.STALLS),
)  # fmt: skip
