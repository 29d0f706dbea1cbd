import asyncio
import base64
import json
import logging

import pytest

from sidecar.kubernetes.injector import webhook
from sidecar.kubernetes.injector.injection import inject
from sidecar.kubernetes.injector.metrics import InjectorMetrics
from sidecar.runtime.host import clock
from sidecar.runtime.telemetry.logs import Log
from tests.kubernetes.injector.process import review
from tests.kubernetes.injector.samples import PODS, TEMPLATE, patched, pod


@pytest.fixture
def metrics():
    return InjectorMetrics()


@pytest.fixture
async def client(aiohttp_client, metrics):
    log = Log(logging.getLogger("injector under test"))
    return await aiohttp_client(webhook.Webhook(TEMPLATE, metrics, log, clock.now).application())


def counts(metrics):
    return {result: count for (result,), count in metrics.reviews.values.items() if count}


async def ask(client, question, mode="redirect"):
    answer = await (await client.post(f"/inject/{mode}", json=question)).json()
    assert (answer["apiVersion"], answer["kind"]) == ("admission.k8s.io/v1", "AdmissionReview")
    assert answer["response"].pop("uid") == question["request"]["uid"]
    return answer["response"]


@pytest.mark.parametrize("mode", ["redirect", "port"])
async def test_the_patch_gives_the_injected_pod_and_a_second_call_has_none(client, metrics, mode):
    for sample in PODS.values():
        response = await ask(client, review(sample), mode)
        made = patched(sample, json.loads(base64.b64decode(response["patch"])))
        assert made == inject(sample, mode, TEMPLATE)
        assert await ask(client, review(made), mode) == {"allowed": True}
    assert counts(metrics) == {"injected": len(PODS), "unchanged": len(PODS)}


@pytest.mark.parametrize(
    ("sample", "why"), [(pod(hostNetwork=True), "Remove hostNetwork"), (None, "not valid")]
)
async def test_a_refusal_has_the_reason_and_is_logged(client, metrics, caplog, sample, why):
    response = await ask(client, review(sample))
    assert (response["allowed"], response["status"]["code"]) == (False, 403)
    assert why in response["status"]["message"]
    assert why in caplog.records[-1].fields["why"]
    assert counts(metrics) == {"refused": 1}


async def test_a_running_pod_is_not_changed(client):
    assert await ask(client, review(pod(), operation="UPDATE")) == {"allowed": True}


@pytest.mark.parametrize(
    "body",
    [b"", b"[]", b'{"kind": "\xff"}', json.dumps(review(pod())).replace("io/v1", "io/v2").encode(),
     b'{"request": {"object": {"a": ' + b"[" * 100_000],
    ids=["empty", "list", "not text", "other version", "deep"],
)  # fmt: skip
async def test_what_is_no_review_gets_status_400(client, metrics, body):
    assert (await client.post("/inject/port", data=body)).status == 400
    assert counts(metrics) == {"invalid": 1}


@pytest.mark.parametrize(
    ("limit", "status", "result"),
    [("BODY_MAX_BYTES", 413, "invalid"), ("BUFFERED_MAX_BYTES", 503, "overloaded")],
)
async def test_memory_for_bodies_is_bounded_and_given_back(
    client, metrics, monkeypatch, limit, status, result
):
    monkeypatch.setattr(webhook, limit, 2000)
    assert (await client.post("/inject/port", data=b" " * 2001)).status == status
    assert (await ask(client, review(pod())))["allowed"]
    assert counts(metrics) == {result: 1, "injected": 1}


async def test_a_body_that_does_not_end_times_out(client, monkeypatch):
    monkeypatch.setattr(webhook, "BODY_TIMEOUT_S", 0.02)
    reader, writer = await asyncio.open_connection(client.host, client.port)
    writer.write(b"POST /inject/port HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n{")
    status_line = await asyncio.wait_for(reader.readline(), 10)
    writer.close()
    await writer.wait_closed()
    assert b" 408 " in status_line
