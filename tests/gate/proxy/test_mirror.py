"""A mirror decides about copies of requests, and never connects to the upstream."""

import asyncio
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest

from sidecar.core.reason import Reason
from sidecar.core.request.parent_decision import DecisionTokens
from sidecar.core.request.source_body import ModelBody
from sidecar.core.rules.policy_body import ParentBody
from sidecar.gate.proxy.mirror import MirrorParser
from sidecar.runtime.config import check
from sidecar.runtime.config.sections import Address, Limits
from tests.gate.proxy.world import TRUST, decision_id, made_policy, request, running
from tests.support.builders import make_epoch


@asynccontextmanager
async def mirror(**changes):
    async with running(mirror=True, warm_connections=2, **changes) as world:
        yield world
    assert (world.service.connections, world.recorder.permits) == (0, 0)
    assert {outcome for outcome, _, _ in world.observer.ends} == {"mirrored"}
    assert all(("mirror", "true") in head.annotations for _, head, _ in world.recorder.decisions)


def publish(world, **fields):
    world.base = replace(world.base, policy=made_policy(**fields))
    world.open()


def recorded(world):
    return [(one.reason.code, one.rule and one.rule.name) for one, _, _ in world.recorder.decisions]


async def test_a_request_that_would_be_permitted_is_denied_with_its_rule_on_record():
    async with mirror() as world:
        response = await world.ask(request(body=b"{}"))
        assert (response.status, response.reason) == (503, "EG908")
        assert response.headers[b"x-epochgate-decision"] == b"deny"
        assert recorded(world) == [("EG908", "rest")]


async def test_an_exempt_target_is_neither_forwarded_nor_recorded():
    async with mirror() as world:
        world.hold()
        assert (await world.ask(request("GET", "/health"))).reason == "EG908"
        assert recorded(world) == []


@pytest.mark.parametrize("mode", ["enforce", "observe"])
async def test_a_request_that_enforcement_would_deny_has_the_reason_of_the_policy(mode):
    async with mirror() as world:
        snapshot, epoch = world.gate.snapshot, make_epoch(TRUST, enforcement=mode)
        lease = replace(snapshot.lease, epoch_sha256=epoch.sha256)
        world.gate.publish(replace(snapshot, epoch=epoch, lease=lease))
        assert (await world.ask(request("GET", "/secret"))).reason == "EG204"
        assert recorded(world) == [("EG204", "no-secret")]


async def test_lease_upstream_and_parser_are_checked_as_in_any_sidecar():
    async with mirror(upstream=Address("127.0.0.1", 1)) as world:
        assert (await world.ask(request())).reason == "EG303"
        assert (await world.ask(request("TRACE"))).reason == "EG006"
        world.open(left_ms=10)
        world.clock.move(10)
        assert (await world.ask(request())).reason == "EG102"


async def test_a_mirror_accepts_parent_tokens_but_makes_none():
    tokens = DecisionTokens([bytes(32)], 1000)
    async with mirror(tokens=tokens) as world:
        publish(world, parent=ParentBody(max_age_ms=5000, required=True))
        token = tokens.make(decision_id(7), "permit", world.clock.wall).decode()
        child = await world.ask(request(headers=f"parent-decision: {token}\r\n"))
        orphan = await world.ask(request())
        assert (child.reason, orphan.reason) == ("EG908", "EG207")
        assert b"x-epochgate-token" not in child.headers | orphan.headers


async def test_the_model_is_read_from_the_body():
    async with mirror() as world:
        publish(world, model=ModelBody(max_bytes=4096))
        await world.ask(
            request(headers="content-type: application/json\r\n", body=b'{"model":"m"}')
        )
        assert world.recorder.decisions[0][1].invocation.models == (b"m",)


async def test_the_answer_does_not_wait_for_a_large_body_which_is_then_read_to_its_end():
    """A proxy delays its real client while the mirror waits, and drops a mirror that resets."""
    size = 16 * 1024 * 1024
    async with mirror() as world:
        client = await world.connect()
        client.send(request(headers=f"content-length: {size}\r\n"))
        assert (await client.response()).reason == "EG908"
        for _ in range(size // 65536):
            client.send(bytes(65536))
            await client.writer.drain()
            await asyncio.sleep(0)
        assert world.server.connections == 1


async def test_one_connection_carries_many_copies():
    async with mirror() as world:
        client = await world.connect()
        client.send(request(body=b"{}") * 3)
        assert [(await client.response()).reason for _ in range(3)] == ["EG908"] * 3


@pytest.mark.parametrize(
    ("sent", "host"),
    [
        ("api-shadow", "api"), ("api.example-shadow:8080", "api.example:8080"),
        ("api:8080-shadow", "api:8080"), ("[::1]-shadow:80", "[::1]:80"),
        ("api-shadow-shadow", "api-shadow"), ("api-shadow.example", "api-shadow.example"),
        ("api", "api"),
    ],
)  # fmt: skip
def test_the_suffix_of_envoy_is_removed_from_the_host_alone(sent, host):
    raw = f"GET /a-shadow HTTP/1.1\r\nx-host: b-shadow\r\nHost: {sent}\r\n\r\n"
    head = MirrorParser(Limits()).parse(raw.encode()).head
    assert (head.path, dict(head.headers)) == (
        b"/a-shadow", {b"x-host": b"b-shadow", b"host": host.encode()},
    )  # fmt: skip


@pytest.mark.parametrize(("is_mirror", "host"), [(True, b"a"), (False, b"a-shadow")])
async def test_only_a_mirror_removes_the_suffix(is_mirror, host):
    async with running(mirror=is_mirror) as world:
        await world.ask(b"GET /secret HTTP/1.1\r\nHost: a-shadow\r\n\r\n")
        [(denial, head, _)] = world.recorder.decisions
        assert (denial.reason, head.headers) == (Reason.POLICY_DENY, ((b"host", host),))


def test_a_mirror_must_not_intercept_real_requests():
    [problem] = check.within_file({"listen.mirror": True, "listen.transparent": True}, {})
    assert "listen.mirror" in str(problem)
