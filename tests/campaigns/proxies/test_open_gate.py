"""While the gate is open, each proxy forwards exactly the requests that the policy permits."""

import json
import ssl
from contextlib import closing

import grpc
import httpx2
import pytest

from sidecar.deployment.local_fleet.processes import HOST
from tests.campaigns.proxies import clients
from tests.campaigns.proxies.clients import CHAT, GrpcClient, WebSocket
from tests.campaigns.proxies.odd_requests import ADMIN, FORGED, MIB, odd_requests
from tests.campaigns.proxies.service import WAIT_S
from tests.campaigns.proxies.setting import ENVOYS, PROXIES
from tests.support import tls

each_proxy = pytest.mark.parametrize("kind", PROXIES)
each_envoy = pytest.mark.parametrize("kind", ENVOYS)


def test_each_request_is_on_record_with_the_id_that_the_service_gets(setting, shipped, arrivals):
    denials = [proxy.send("GET", ADMIN) for proxy in shipped.values()]
    assert [proxy.send().body for proxy in shipped.values()] == [b"served"] * len(PROXIES)
    records = setting.decisions()
    ids = [one for arrival in arrivals for one in arrival.values("x-epochgate-decision-id")]
    assert len(set(ids)) == len(PROXIES)
    assert {(records[one]["decision"], records[one]["rule"]) for one in ids} == {("permit", "post")}
    ids = [denial.headers["x-epochgate-decision-id"] for denial in denials]
    assert {(records[one]["decision"], records[one]["rule"]) for one in ids} == {("deny", "admin")}


@pytest.mark.parametrize("kind", [kind for kind in PROXIES if kind != "traefik"])
def test_the_client_gets_the_decision_id_but_not_the_fence(shipped, arrivals, kind):
    headers = shipped[kind].send().headers
    assert [headers["x-epochgate-decision-id"]] == arrivals[0].values("x-epochgate-decision-id")
    assert not {"x-epochgate-fence", "x-epochgate-not-after"} & set(headers)
    assert not [value for value in headers.values() if "{" in value]  # a placeholder of Caddy
    assert "x-epochgate-observed" not in headers


@each_proxy
def test_a_client_cannot_remove_the_headers_of_the_gate(shipped, arrivals, kind):
    assert shipped[kind].send(headers=["Connection: X-Epochgate-Epoch"]).status == 200
    assert arrivals[0].values("x-epochgate-epoch") == ["1"]


@each_proxy
def test_a_denied_client_learns_the_reason(shipped, arrivals, kind):
    answer = shipped[kind].send("POST", "/v1/other.html")
    assert (answer.status, answer.headers["x-epochgate-reason"]) == (403, "EG204")
    assert answer.headers["content-type"] == "application/problem+json"
    assert json.loads(answer.body)["error"]["code"] == "EG204"
    assert arrivals == []


@each_proxy
def test_the_service_gets_the_target_as_the_client_wrote_it(shipped, arrivals, kind):
    targets = ["/v1/models/a%2Fb", "/v1/models?a=%2F..//b&c"]
    assert [shipped[kind].send("GET", target).status for target in targets] == [200, 200]
    assert [arrival.target for arrival in arrivals] == targets
    assert arrivals[0].values("host") == ["model.example"]


@each_proxy
def test_the_service_gets_no_header_that_the_client_has_forged(shipped, arrivals, kind):
    assert shipped[kind].send(headers=FORGED).status == 200
    for name in ("X-Epochgate-Other", "X-Epochgate-Observed", "X_Epochgate_Epoch"):
        assert shipped[kind].send(headers=[f"{name}: forged"]).status in (200, 403)
    assert arrivals[0].values("x-epochgate-epoch") == ["1"]
    forged = {line.partition(": ")[2] for line in FORGED}
    received = [header for arrival in arrivals for header in arrival.headers]
    assert [header for header in received if any(one in header[1] for one in forged)] == []


@each_proxy
@pytest.mark.parametrize("proxies", ["shipped", "failing_open"])
def test_no_odd_request_gets_around_the_policy(request, setting, proxies, kind):
    proxy, arrivals = request.getfixturevalue(proxies)[kind], setting.service.arrivals
    passed = {}
    for name, raw in odd_requests(ADMIN).items():
        arrivals.clear()
        status = clients.send(proxy.port, raw).status
        if arrivals:
            passed[name] = (status, arrivals[0].target)
    assert passed == {}


@each_proxy
def test_a_large_body_arrives_whole(shipped, arrivals, kind):
    body = bytes(range(256)) * (5 * MIB // 256)
    assert shipped[kind].send(body=body, headers=["Expect: 100-continue"]).status == 200
    assert [arrival.body == body for arrival in arrivals] == [True]


@each_proxy
def test_a_request_body_is_forwarded_before_its_end(setting, shipped, kind):
    setting.service.has_chunk.clear()
    head = clients.message(headers=["Transfer-Encoding: chunked"], body=b"")
    with clients.connect(shipped[kind].port) as connection:
        connection.sendall(head + b"5\r\nfirst\r\n")
        assert setting.service.has_chunk.wait(WAIT_S)
        connection.sendall(b"0\r\n\r\n")
        with clients.response_of(connection) as response:
            assert response.read() == b"served"


@each_proxy
def test_a_websocket_needs_a_permit(shipped, arrivals, kind):
    for target in (ADMIN, "/v1/models", "/health"):  # the last two are open to ordinary requests
        with closing(WebSocket(shipped[kind].port, target)) as denied:
            assert (denied.status, arrivals) == (403, [])
    with closing(WebSocket(shipped[kind].port)) as permitted:
        assert [permitted.say("one"), permitted.say("two")] == ["ONE", "TWO"]


@each_proxy
@pytest.mark.parametrize("offers", [["h2c"], ["h2c, websocket"], ["h2c", "websocket"]])
def test_the_service_gets_no_offer_of_a_tunnel_for_further_requests(
    shipped, arrivals, kind, offers
):
    lines = ["Connection: Upgrade", *(f"Upgrade: {offer}" for offer in offers)]
    assert shipped[kind].send("GET", "/v1/models", lines).status in (200, 400, 403)
    assert [one for one in arrivals if "h2c" in "".join(one.values("upgrade"))] == []


@each_envoy
def test_a_grpc_call_needs_a_permit(shipped, arrivals, kind):
    with closing(GrpcClient(shipped[kind].port)) as client:
        for method, metadata in (("Unload", ()), ("Infer", [("tenant", "banned")])):
            with pytest.raises(grpc.RpcError) as denial:
                client.call(method, metadata)
            assert denial.value.code() is grpc.StatusCode.PERMISSION_DENIED
            assert "EG204" in denial.value.details()
        assert arrivals == []
        assert client.call(metadata=[("x-epochgate-epoch", "7")]) == b"HELLO"
    assert arrivals[0].values("x-epochgate-epoch") == ["1"]


def test_http_2_and_tls_work_through_caddy(setting, arrivals, tmp_path):
    ca = tls.Authority(tmp_path)
    cert, key = ca.issue("proxy")
    edits = {"caddy": {"# tls cert.pem key.pem": f"tls {cert} {key}"}}
    url = f"https://{HOST}:{setting.start_proxies(edits)['caddy'].port}"
    context = ssl.create_default_context(cafile=ca.file)
    with httpx2.Client(http2=True, verify=context, trust_env=False, timeout=WAIT_S) as client:
        permitted, denied = client.post(url + CHAT, content=b"{}"), client.get(url + ADMIN)
    assert (permitted.http_version, permitted.text) == ("HTTP/2", "served")
    assert (denied.status_code, denied.json()["reason"]) == (403, "EG204")
    assert [arrival.target for arrival in arrivals] == [CHAT]
