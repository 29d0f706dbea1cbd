"""Parent decisions: which responses have a token, and which tokens are accepted."""

import asyncio
from dataclasses import replace
from typing import Any

import pytest

from sidecar.core.decision.gate import Permit
from sidecar.core.instant import Now, WallMs
from sidecar.core.reason import Reason
from sidecar.core.request.head import RequestHead
from sidecar.core.request.parent_decision import NO_CLAIM, UNCHECKED, DecisionTokens, ParentClaim
from sidecar.core.rules.policy_body import ParentBody
from tests.gate.proxy.world import Received, World, decision_id, made_policy, request, running

TOKENS = DecisionTokens([bytes(range(32))], 1000)
PARENT = "fedcba9876543210-3"
MAX_AGE_MS = 5_000
NAME = b"x-epochgate-token"


def publish_parent_rule(world: World, *, required: bool = False) -> None:
    """Publish a policy that checks parent decisions."""
    asks = ParentBody(max_age_ms=MAX_AGE_MS, required=required)
    world.base = replace(world.base, policy=made_policy(parent=asks))
    world.open()


def child_header(
    world: World, verdict: Any = "permit", age_ms: int = 0, tokens: DecisionTokens = TOKENS
) -> str:
    """Return the header line for a request with this parent."""
    token = tokens.make(PARENT, verdict, world.clock.wall - age_ms)
    return f"Parent-Decision: {token.decode()}\r\n"


def last_claim(world: World) -> ParentClaim:
    """Return the parent claim of the last recorded request."""
    head = world.recorder.decisions[-1][1]
    assert head is not None
    return head.parent


def said(world: World, token: bytes | None) -> ParentClaim:
    assert token is not None
    return TOKENS.read_claim([(b"parent-decision", token)], world.clock.wall)


async def test_upstream_and_client_get_the_same_token_for_a_permit() -> None:
    async with running(tokens=TOKENS) as world:
        publish_parent_rule(world)
        response = await world.ask(request())
        assert response.status == 200
        [seen] = world.service.received
        token = seen.value(NAME)
        assert token == response.headers[NAME]
        assert said(world, token) == ParentClaim("permit", decision_id(0), 0)


@pytest.mark.parametrize(
    ("target", "headers", "reason"),
    [("/secret", "", "EG204"), ("/v1/chat", "Parent-Decision: x\r\n", "EG207")],
)
async def test_the_token_of_a_denial_says_deny(target: str, headers: str, reason: str) -> None:
    async with running(tokens=TOKENS) as world:
        publish_parent_rule(world)
        response = await world.ask(request(target=target, headers=headers))
        assert (response.status, response.reason) == (403, reason)
        assert said(world, response.headers[NAME]) == ParentClaim("deny", decision_id(0), 0)
        assert not world.service.received


async def test_the_token_of_a_local_reply_says_deny_even_after_a_permit() -> None:
    """The client got no response from the upstream, so there is no result to continue with."""
    async with running(tokens=TOKENS, response_ms=1_000) as world:
        publish_parent_rule(world)

        async def never(received: Received, writer: asyncio.StreamWriter) -> None:
            world.clock.move(2_000)

        world.service.answer = never
        response = await world.ask(request())
        assert (response.status, response.reason) == (504, "EG022")
        assert said(world, world.service.received[0].value(NAME)).kind == "permit"
        assert said(world, response.headers[NAME]) == ParentClaim("deny", decision_id(0), 0)


async def test_the_reply_to_a_malformed_request_has_a_token() -> None:
    async with running(tokens=TOKENS) as world:
        publish_parent_rule(world)
        response = await world.ask(b"GET / HTTP/1.1\r\n\r\n")
        assert (response.status, response.reason) == (400, "EG001")
        assert said(world, response.headers[NAME]).kind == "deny"


async def test_the_parent_header_is_recorded_and_forwarded_unchanged() -> None:
    async with running(tokens=TOKENS) as world:
        publish_parent_rule(world, required=True)
        line = child_header(world, age_ms=MAX_AGE_MS)
        response = await world.ask(request(headers=line))
        assert response.status == 200
        assert last_claim(world) == ParentClaim("permit", PARENT, MAX_AGE_MS)
        [seen] = world.service.received
        assert seen.value(b"parent-decision") == line.split()[1].encode()


@pytest.mark.parametrize("required", [False, True])
@pytest.mark.parametrize(
    "line",
    [
        lambda world: child_header(world, "deny"),
        lambda world: child_header(world, age_ms=MAX_AGE_MS + 1),
        lambda world: child_header(world, age_ms=-1001),
        lambda world: child_header(world, tokens=DecisionTokens([bytes(32)], 0)),
        lambda world: child_header(world, "deny").replace("deny", "permit"),
        lambda world: child_header(world) + child_header(world),
        lambda world: child_header(world) + child_header(world).replace("Parent-", "parent_"),
        lambda world: child_header(world).replace("Parent-", "Parent_"),
        lambda world: child_header(world).replace("\r\n", ",\r\n"),
        lambda _: "Parent-Decision:\r\n",
    ],
)
async def test_a_request_without_a_recent_permitted_parent_is_denied(line, required):
    async with running(tokens=TOKENS) as world:
        publish_parent_rule(world, required=required)
        response = await world.ask(request(headers=line(world)))
        assert (response.status, response.reason) == (403, "EG207")
        assert world.recorder.denials == [Reason.PARENT_DENIED]
        assert not world.service.received


async def test_a_parent_header_that_connection_lists_does_not_count() -> None:
    """The header is not forwarded, so the decision ignores it as well."""
    async with running(tokens=TOKENS) as world:
        publish_parent_rule(world)
        stripped = "Connection: parent-decision\r\n"
        assert (await world.ask(request(headers=child_header(world) + stripped))).status == 200
        assert last_claim(world) == NO_CLAIM
        assert world.service.received[0].value(b"parent-decision") is None
        publish_parent_rule(world, required=True)
        response = await world.ask(request(headers=child_header(world) + stripped))
        assert response.reason == "EG207"


async def test_without_a_key_requests_are_denied_if_a_parent_is_required() -> None:
    async with running() as world:
        publish_parent_rule(world)
        for headers in ("", child_header(world)):
            response = await world.ask(request(headers=headers))
            assert (response.status, response.reason) == (503, "EG205")
            assert NAME not in response.headers
        assert last_claim(world) == UNCHECKED
        assert not world.service.received


async def test_without_a_parent_rule_there_are_no_tokens_and_any_header_passes() -> None:
    async with running(tokens=TOKENS) as world:
        response = await world.ask(request(headers="Parent-Decision: anything\r\n"))
        assert response.status == 200
        assert NAME not in response.headers
        [seen] = world.service.received
        assert seen.value(NAME) is None
        assert seen.value(b"parent-decision") == b"anything"


@pytest.mark.parametrize("spelling", ["x-epochgate-token", "X_EPOCHGATE_TOKEN"])
async def test_clients_and_upstreams_cannot_set_the_token_header(spelling: str) -> None:
    async with running(tokens=TOKENS) as world:
        publish_parent_rule(world)

        async def forge(received: Received, writer: asyncio.StreamWriter) -> None:
            line = spelling.encode() + b": forged\r\n"
            writer.write(b"HTTP/1.1 200 OK\r\n" + line + b"Content-Length: 2\r\n\r\nok")

        world.service.answer = forge
        response = await world.ask(request(headers=f"{spelling}: forged\r\n"))
        [seen] = world.service.received
        assert b"forged" not in seen.head
        assert b"forged" not in response.headers.values()
        assert said(world, response.headers[NAME]).kind == "permit"


async def test_exempt_requests_need_no_parent_and_get_no_token() -> None:
    async with running(tokens=TOKENS) as world:
        publish_parent_rule(world, required=True)
        response = await world.ask(request("GET", "/health", child_header(world, "deny")))
        assert response.status == 200
        assert NAME not in response.headers


async def test_the_age_of_a_parent_is_not_checked_again_after_connecting() -> None:
    """The request is decided again after connecting, but its token was checked when it arrived."""
    async with running(tokens=TOKENS) as world:
        publish_parent_rule(world, required=True)
        context, now = world.server._context, world.clock()
        token = TOKENS.make(PARENT, "permit", now.wall - MAX_AGE_MS)
        head = RequestHead(b"POST", b"/v1/chat", b"/v1/chat", ((b"parent-decision", token),))
        assert isinstance(context.decide(head, None, now), Permit)
        later = Now(now.boot, WallMs(now.wall + 1))
        assert isinstance(context.decide(head, None, later), Permit)
        assert head.parent == ParentClaim("permit", PARENT, MAX_AGE_MS)


async def test_a_stream_continues_when_its_parent_gets_too_old() -> None:
    async with running(tokens=TOKENS) as world:
        publish_parent_rule(world, required=True)
        more = asyncio.Event()

        async def slow(received: Received, writer: asyncio.StreamWriter) -> None:
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nab")
            await more.wait()
            writer.write(b"cd")

        world.service.answer = slow
        client = await world.connect()
        client.send(request(headers=child_header(world, age_ms=MAX_AGE_MS)))
        status, _ = await client.head()
        assert status == 200
        assert await client.reader.readexactly(2) == b"ab"
        world.clock.move(MAX_AGE_MS)
        publish_parent_rule(world, required=True)  # a new policy object starts a full recheck
        more.set()
        assert await client.reader.readexactly(2) == b"cd"
