"""Single probes against real servers."""

import asyncio
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from aiohttp import web

from sidecar.kubernetes.agent import prober
from sidecar.kubernetes.agent.probe_list import Probe
from sidecar.runtime.host.pod_network import PodNetwork
from tests.support.tls import Authority

POD = PodNetwork("redirect", ("127.0.0.2",))


async def status(protocol, port, path="/", headers=(), pod=POD, timeout_s=30):
    probe = Probe(protocol, port, path, timeout_s, headers)
    return (await asyncio.to_thread(prober.run, probe, pod)).status


@pytest.fixture
async def serve():
    """Return a function that starts a service, and returns its port and the requests it got."""
    requests = []

    async def answer(request):
        requests.append(request)
        headers = {"Location": request.query["to"]} if "to" in request.query else {}
        return web.Response(status=int(request.query.get("status", 200)), headers=headers)

    runner = web.ServerRunner(web.Server(answer, access_log=None))
    await runner.setup()

    async def start(host="127.0.0.1", context=None):
        await web.TCPSite(runner, host, 0, ssl_context=context).start()
        return runner.addresses[-1][1], requests

    yield start
    await runner.cleanup()


@pytest.mark.parametrize(
    ("path", "wanted"),
    [
        ("/?status=204", 200),
        ("/?status=399", 200),
        ("/?status=400", 400),
        ("/?status=503", 503),
        ("/?status=307&to=/next?status=503", 503),
        ("/?status=302&to=http://127.0.0.1:1/", 200),  # another server is not asked
        ("/?status=302&to=%23again", 502),
    ],
)
async def test_a_response_is_judged_as_the_kubelet_judges_it(serve, path, wanted):
    port, _ = await serve()
    assert await status("http", port, path) == wanted


async def test_a_probe_has_its_headers_and_never_a_body(serve):
    port, requests = await serve()
    headers = (("Authorization", "Bearer x"), ("Accept", "text/plain"), ("Content-Length", "5"))
    assert await status("http", port, "/a b/ü", headers) == 200
    [request] = requests
    assert (request.method, request.raw_path) == ("GET", "/a%20b/%C3%BC")
    assert dict(request.headers) == {
        "Host": f"127.0.0.2:{port}",
        "User-Agent": "kube-probe/epochgate",
        "Authorization": "Bearer x",
        "Accept": "text/plain",
        "Connection": "close",
    }


async def test_an_empty_value_removes_a_default_header(serve):
    port, requests = await serve()
    assert (
        await status("http", port, headers=(("Accept", ""), ("User-Agent", ""), ("X", ""))) == 200
    )
    assert sorted(requests[0].headers) == ["Connection", "Host", "X"]


async def test_https_does_not_verify_the_certificate(serve, tmp_path):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*Authority(tmp_path).issue("model", "model.example"))
    port, _ = await serve(context=context)
    assert await status("https", port) == 200
    assert await status("https", port, "/?status=500") == 500
    assert await status("http", port) == 502


async def test_the_address_of_the_pod_is_probed_unless_the_gate_listens_there(serve):
    port, _ = await serve("127.0.0.2")
    for protocol in ("http", "tcp"):
        assert await status(protocol, port) == 200
        assert await status(protocol, port, pod=POD._replace(mode="port", ports=(port,))) == 502


async def test_a_silent_service_times_out():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = silent.getsockname()[1]
        probes = (status(protocol, port, timeout_s=1) for protocol in ("http", "https", "grpc"))
        assert await asyncio.gather(*probes) == [504, 504, 504]


async def test_grpc_succeeds_only_for_a_service_that_is_serving():
    long_name = "m" * 200
    statuses = {b"": 1, b"\n\7loading": 2, b"\n\xc8\1" + long_name.encode(): 1}

    def check(request, context):
        if request not in statuses:
            context.abort(grpc.StatusCode.NOT_FOUND, "unknown service")
        return bytes((8, statuses[request]))

    methods = {"Check": grpc.unary_unary_rpc_method_handler(check)}
    with ThreadPoolExecutor(1) as threads:
        health = grpc.method_handlers_generic_handler("grpc.health.v1.Health", methods)
        server = grpc.server(threads, [health])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        try:
            names = ("", long_name, "loading", "unknown")
            assert [await status("grpc", port, f"/{x}") for x in names] == [200, 200, 503, 503]
        finally:
            server.stop(0).wait()
