"""The gate in the path and all adapters decide the same about the same requests."""

import random
from collections import Counter
from dataclasses import replace

import pytest

from sidecar.core import canonical
from sidecar.core.decision.partial_halts import PartialHalts
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request.source_body import ModelBody
from sidecar.core.rules import policy, policy_body
from sidecar.gate.ext_authz import original_request
from tests.gate.ext_authz.adapters import ADAPTERS, JSON, Request, answering
from tests.gate.proxy.test_model import GOOD, HALTED, OTHER, republish, routes_with_model_header

pytestmark = pytest.mark.campaign

REQUESTS, SEED = 300, 16
ORDINARY = [
    Request(b"POST", b"/v1/chat", JSON, GOOD), Request(b"PUT", b"/v1/chat?a=%c0", JSON, GOOD),
    Request(b"POST", b"/gold", (*JSON, (b"x-tier", b"gold")), GOOD), Request(b"GET", b"/health"),
    Request(b"HEAD", b"/v1/models"),
]  # fmt: skip
# Each request gets one of these changes, because readers may name any of several faults.
CHANGES = {
    "method": [b"POST", b"GET", b"DELETE", b"OPTIONS", b"TRACE", b"CONNECT", b"BREW", b"post"],
    "target": [
        b"/secret", b"/v1/../secret", b"//secret", b"/%73ecret", b"/secret;x", b"/a%2fb", b"/a\\b",
        b"/a%00", b"/%c0%af", b"/a%", b"/a#b", b"/a b", b"/\xff", b"*", b"/health?", b"/gold",
        b"/" + b"a" * 256,
    ],
    "host": [b"MODEL.example:443", b"closed.example.", b"[::1]", b"a b", b"a,b", b""],
    "headers": [
        (b"x-tier", b"gold"), (b"X-Tier", b"free"), (b"x_tier", b"free"), (b"x-model", b"good"),
        (b"x-model", b"other"), (b"connection", b"x-tier"), (b"content_length", b"1"),
        (b"x-note", b"\xfe"), (b"x-note", b"a\x01"), (b"x note", b"a"), (b"x-note", b"a" * 1024),
        (b"content-encoding", b"gzip"), (b"x-epochgate-epoch", b"9"),
    ],
    "body": [GOOD, HALTED, OTHER, b'{"model": "good", "model": "halted"}', b"{"],
}  # fmt: skip


def made_policy():
    def rule(name, action, path, *headers):
        conditions = tuple(
            policy_body.HeaderEquals(name=key, value=value) for key, value in headers
        )
        return policy.RuleBody(
            name=name, action=action, methods=(), paths=(path,), headers=conditions, in_flight="cut"
        )

    rules = (
        rule("secret", "deny", "/secret"),
        rule("free", "deny", "/**", ("x-tier", "free")),
        rule("closed", "deny", "/**", ("host", "closed.example")),
        rule("gold", "permit", "/gold", ("x-tier", "gold")),
        rule("chat", "permit", "/v1/**"),
    )
    model = ModelBody(max_bytes=1024)
    body = policy.PolicyBody(type=policy.TYPE, name="p", rules=rules, model=model)
    return policy.parse(canonical.dump(body))


def random_request(rng):
    request, part = rng.choice(ORDINARY), rng.choice(list(CHANGES))
    value = rng.choice(CHANGES[part])
    if part == "method" and not request.body:
        request = ORDINARY[0]  # over HTTP, an empty body looks like one that the proxy holds back
    return replace(request, **{part: (*request.headers, value) if part == "headers" else value})


async def test_each_adapter_decides_as_the_gate_in_the_path():
    rng, seen = random.Random(SEED), Counter()
    async with answering(target_bytes=256, head_bytes=1024) as servers:
        world = servers.world
        republish(
            world, policy=made_policy(), routes=routes_with_model_header(world),
            partial_halts=PartialHalts(models=frozenset({b"halted"})),
        )  # fmt: skip
        for _ in range(REQUESTS):
            request = random_request(rng)
            response = await world.ask(request.in_path(), "HEAD")
            expected = response.reason or response.headers[b"x-epochgate-decision"].decode()
            seen[expected] += 1
            for adapter in ADAPTERS:
                assert (await servers.ask(adapter, request)).verdict == expected, (adapter, request)
            while world.clients:
                await world.clients.pop().close()
    assert {"permit", "exempt", "EG001", "EG204", "EG302", "EG902"} <= set(seen), seen


@pytest.mark.parametrize(
    ("method", "target", "header"),
    [
        (b"GET", b"/health HTTP/1.1\r\nx-a: b", (b"x-b", b"c")),
        (b"GET /health", b"/v1", (b"x-b", b"c")),
        (b"GET", b"http://a/health", (b"x-b", b"c")),
        (b"GET", b"", (b"x-b", b"c")),
        (b"GET", b"/v1", (b"x-b", b"c\r\nx-tier: gold")),
        (b"GET", b"/v1", (b"x-b", b"c\r\n\r\n")),
        (b"GET", b"/v1", (b"x-b", b"c\rx-tier: gold")),
        (b"GET", b"/v1", (b"x-tier:gold", b"")),
        (b"GET", b"/v1", (b" x-tier", b"free")),
        (b"GET", b"/v1", (b"\tx-tier", b"free")),
        (b"GET", b"/v1", (b"", b"free")),
        (b"GET", b"/v1", (b"host", b"b")),
    ],
)
async def test_no_part_of_a_request_can_pass_for_another_part(method, target, header):
    async with answering() as servers:
        context = servers.http._context
    with pytest.raises(ProtocolError) as caught:
        original_request.parse(context, method, target, [(b"host", b"a"), (b"x-a", b"b"), header])
    assert caught.value.reason is Reason.REQUEST_MALFORMED
