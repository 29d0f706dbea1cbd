"""gRPC calls through the proxy: with grpcio on both sides, and frame by frame."""

import asyncio
import queue
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from dataclasses import replace

import grpc
import pytest

from sidecar.core import canonical
from sidecar.core.decision.partial_halts import PartialHalts
from sidecar.core.reason import Reason
from sidecar.core.request.source_body import ModelBody, SourceBody
from sidecar.core.rules import routes
from sidecar.core.rules.audit_policy import AuditPolicyBody
from sidecar.gate.proxy.grpc.request_messages import DECISIONS_MAX, TOO_MANY
from sidecar.gate.proxy.grpc.timeout import timeout_ns, with_timeout
from tests.gate.proxy.http2.peers import GRPC, over, received, running_http2
from tests.gate.proxy.world import WAIT_S, decision_id, made_policy, running
from tests.support.protobuf_wire import field, framed

KINDS = ("unary_unary", "unary_stream", "stream_unary", "stream_stream")
INFER, GREET, CHECK = "/a.S/stream_stream", "/a.S/greet", "/a.S/check"
METHODS = (*(f"/a.S/{kind}" for kind in KINDS), GREET)
MODEL = ModelBody(
    max_bytes=1024, sources=tuple(SourceBody(grpc=path, field="1") for path in METHODS)
)
SMALL, BIG, OTHER = (field(1, name) for name in (b"small", b"big", b"other"))
TENSOR = field(7, bytes(2 << 20))


def prepare(world, port, **policy):
    table = routes.RouteTableBody(
        type=routes.TYPE,
        name="r",
        upstreams={"local": routes.UpstreamBody(host="127.0.0.1", port=port)},
        routes=(routes.RouteBody(name="all", paths=("/**",), upstream="local"),),
        exempt=(routes.ExemptBody(target=CHECK, upstream="local", protocol="grpc"),),
    )
    world.lossy = True
    world.base = replace(
        world.base,
        routes=routes.parse(canonical.dump(table)),
        policy=made_policy(model=MODEL, **policy),
    )
    halt(world, b"big")


def halt(world, *models):
    halts = PartialHalts(models=frozenset(models)) if models else None
    world.base = replace(world.base, partial_halts=halts)
    world.open()


def decided(world):
    """Return the models of each decision, and the reason of a denial."""
    return [
        (head.invocation.models, getattr(decision, "reason", None))
        for decision, head, _ in world.recorder.decisions
    ]


# With grpcio.


class EchoService(grpc.GenericRpcHandler):
    """Keeps each complete message, and sends it back."""

    def __init__(self):
        self.messages, self.seconds_left = [], []

    def echo(self, messages, context):
        self.seconds_left.append(context.time_remaining())
        for message in messages:
            self.messages.append(message)
            yield message

    def greet(self, messages, context):
        yield b"hello"
        yield from self.echo(messages, context)

    def service(self, details):
        def one(message, context):
            return b"".join(self.echo([message], context))

        return {
            "check": grpc.unary_unary_rpc_method_handler(one),
            "greet": grpc.stream_stream_rpc_method_handler(self.greet),
            "unary_unary": grpc.unary_unary_rpc_method_handler(one),
            "unary_stream": grpc.unary_stream_rpc_method_handler(lambda m, c: self.echo([m], c)),
            "stream_unary": grpc.stream_unary_rpc_method_handler(
                lambda m, c: b"".join(self.echo(m, c))
            ),
            "stream_stream": grpc.stream_stream_rpc_method_handler(self.echo),
        }[details.method.rpartition("/")[2]]


@asynccontextmanager
async def with_grpcio(**changes):
    service = EchoService()
    with ThreadPoolExecutor(4) as threads:
        server = grpc.server(threads, [service])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        try:
            async with running(**changes) as world:
                prepare(world, port)
                target = "{}:{}".format(*world.where)
                with grpc.insecure_channel(target, [("grpc.enable_http_proxy", 0)]) as channel:
                    yield world, channel, service
        finally:
            server.stop(0).wait()


async def in_thread(step):
    """Return the result of a blocking step, or its error."""
    try:
        return await asyncio.to_thread(step)
    except grpc.RpcError as error:
        return error


async def call(channel, kind, *messages, path=None, timeout=WAIT_S, **options):  # noqa: ASYNC109
    def step():
        argument = iter(messages) if kind.startswith("stream") else messages[0]
        answer = getattr(channel, kind)(path or f"/a.S/{kind}")(argument, timeout, **options)
        return b"".join(answer) if kind.endswith("stream") else answer

    return await in_thread(step)


@asynccontextmanager
async def conversation(channel, path=INFER):
    """Yield a function that sends a message, if it gets one, and returns the next answer."""
    outbox = queue.SimpleQueue()
    answers = channel.stream_stream(path)(iter(outbox.get, None), WAIT_S)

    async def exchange(message=None):
        if message is not None:
            outbox.put(message)
        return await in_thread(lambda: next(answers))

    try:
        yield exchange
    finally:
        outbox.put(None)
        await in_thread(lambda: list(answers))


def is_halted(result):
    return isinstance(result, grpc.RpcError) and Reason.HALT_SCOPED.code in str(
        dict(result.trailing_metadata()).get("x-epochgate-reason")
    )


@pytest.mark.parametrize("kind", KINDS)
async def test_a_halt_stops_only_the_calls_for_its_model(kind):
    async with with_grpcio() as (world, channel, service):
        permitted = [SMALL, SMALL + TENSOR, TENSOR + SMALL]
        for message in permitted:
            assert await call(channel, kind, message) == message
        for message in (BIG, BIG + TENSOR, TENSOR + BIG, SMALL + TENSOR + BIG, TENSOR):
            assert is_halted(await call(channel, kind, message))
        packed = SMALL + field(7, bytes(1000))
        assert is_halted(await call(channel, kind, packed, compression=grpc.Compression.Gzip))
        assert service.messages == permitted
        halt(world)
        assert await call(channel, kind, BIG) == BIG


async def test_each_new_model_of_a_stream_gets_one_decision_and_one_outcome():
    async with with_grpcio() as (world, channel, _):
        messages = [SMALL, SMALL, OTHER, SMALL, OTHER]
        assert await call(channel, "stream_stream", *messages) == b"".join(messages)
        assert decided(world) == [((b"small",), None), ((b"other",), None)]
        await world.until(lambda: len(world.recorder.outcomes) == 2)
        assert [(one.kind, one.sent) for one in world.recorder.outcomes] == [("permit", True)] * 2


async def test_a_message_for_a_halted_model_cuts_its_stream_and_never_arrives():
    async with with_grpcio() as (world, channel, service), conversation(channel) as exchange:
        assert await exchange(SMALL) == SMALL
        assert is_halted(await exchange(BIG + TENSOR))
        assert service.messages == [SMALL]
        assert decided(world) == [((b"small",), None), ((b"big",), Reason.HALT_SCOPED)]
        assert [one[1:3] for one in world.recorder.outcomes] == [("abort", Reason.HALT_SCOPED)]


@pytest.mark.parametrize("model", [b"small", b"other"])
async def test_a_halt_of_any_model_of_a_stream_cuts_it(model):
    async with with_grpcio() as (world, channel, _), conversation(channel) as exchange:
        assert [await exchange(SMALL), await exchange(OTHER)] == [SMALL, OTHER]
        halt(world, b"third")
        assert await exchange(SMALL) == SMALL
        halt(world, model)
        assert is_halted(await exchange())
        assert [one.kind for one in world.recorder.outcomes] == ["abort"] * 2


async def test_a_service_can_speak_first_while_another_model_is_halted():
    proxy = with_grpcio(body_ms=1000)
    async with proxy as (world, channel, _), conversation(channel, GREET) as exchange:
        await world.until(lambda: world.server.in_flight)
        world.clock.move(100)
        assert await exchange() == b"hello"
        move(world, WAIT_S * 500)
        assert await exchange(SMALL) == SMALL
        assert is_halted(await exchange(BIG))


async def test_a_small_exempt_call_passes_a_closed_gate():
    async with with_grpcio() as (world, channel, service):
        world.hold()
        largest = bytes(1024)
        for message in (b"", largest):
            assert await call(channel, "unary_unary", message, path=CHECK) == message
        for messages, code in (
            ([bytes(1025)], grpc.StatusCode.RESOURCE_EXHAUSTED),
            ([b"a", b"b"], grpc.StatusCode.INVALID_ARGUMENT),
            ([], grpc.StatusCode.INVALID_ARGUMENT),
        ):
            error = await call(channel, "stream_unary", *messages, path=CHECK)
            assert (error.code(), "at most 1 KiB" in error.details()) == (code, True)
        error = await call(channel, "unary_unary", SMALL)
        assert error.code() is grpc.StatusCode.UNAVAILABLE
        assert service.messages == [b"", largest]


async def test_grpcio_gets_the_time_that_is_left():
    async with with_grpcio() as (world, channel, service), conversation(channel) as exchange:
        await world.until(lambda: world.server.in_flight)
        world.clock.move(20_000)
        assert await exchange(SMALL) == SMALL
        assert 0 < service.seconds_left[0] < WAIT_S - 19


@pytest.mark.parametrize("authority", ["tmp%2Fgate.sock", "models/triton", "a|b:grpc", "u:p@a"])
async def test_an_authority_that_is_no_host_is_replaced_before_the_decision(authority):
    async with running_http2() as (world, client):
        prepare(world, world.http2.port)
        client.authority = authority
        client.request(INFER, GRPC, framed(SMALL))
        assert (await received(world)).headers[":authority"] == "localhost"
        assert (b"host", b"localhost") in world.recorder.decisions[0][1].headers
        refused = await over(world, client.request("/v1/chat"))
        assert b"the header :authority" in refused.body


async def test_spaces_around_values_are_removed_and_those_of_a_status_are_kept():
    async with running_http2() as (world, client):
        prepare(world, world.http2.port)
        client.h2.config.normalize_outbound_headers = False
        stream = client.request(INFER, (*GRPC, ("authorization", "Bearer ")), framed(SMALL))
        at_service = await received(world)
        assert at_service.headers["authorization"] == "Bearer"
        assert (b"authorization", b"Bearer") in world.recorder.decisions[0][1].headers
        at_service.peer.h2.config.normalize_outbound_headers = False
        status = [("grpc-status", "3"), ("grpc-message", "wrong shape. "), ("note", " a")]
        at_service.send_headers([(":status", "200"), *status], end=True)
        got = (await over(world, stream)).headers
        assert [got[name] for name, _ in status] == ["3", "wrong%20shape.%20", "a"]


async def test_no_receipt_stays_behind_for_a_message_that_cuts_its_stream():
    async with with_grpcio() as (world, channel, _), conversation(channel) as exchange:
        assert await exchange(SMALL) == SMALL
        world.recorder.receipts[decision_id(1)] = b"receipt"
        assert is_halted(await exchange(BIG))
        assert world.recorder.receipts == {}


# Frame by frame.


@asynccontextmanager
async def with_frames(**policy):
    async with running_http2() as (world, client):
        prepare(world, world.http2.port, **policy)
        yield world, client


async def begun(world, client, body=b"", path=INFER, headers=()):
    stream = client.request(path, (*GRPC, *headers), body, end=False)
    await world.until(lambda: world.server.in_flight or stream.is_over)
    return stream


def move(world, ms):
    world.clock.move(ms)
    world.server._tick_timer.cancel()
    world.server._on_tick()


async def test_a_large_message_passes_while_it_arrives_but_its_end_waits_for_the_check():
    async with with_frames() as (world, client):
        message = framed(SMALL + TENSOR + BIG)
        stream = await begun(world, client, message[: -len(BIG)])
        request = await received(world)
        await world.until(lambda: len(request.body) == len(message) - len(BIG))
        for byte in BIG:
            stream.send(bytes([byte]))
            await asyncio.sleep(0)
        assert "occurs twice" in (await over(world, stream)).headers["grpc-message"]
        assert not (await over(world, request)).ended
        assert len(request.body) < len(message)


async def test_messages_that_arrive_byte_by_byte_pass_unchanged():
    async with with_frames() as (world, client):
        body = framed(field(2, b"id") + SMALL) + framed(OTHER) + framed(SMALL)
        stream = await begun(world, client)
        for byte in body:
            stream.send(bytes([byte]))
            await asyncio.sleep(0.001)
        stream.send(b"", end=True)
        request = await over(world, await received(world))
        assert (request.body, request.ended) == (body, True)


async def test_a_stream_that_ends_within_a_message_is_not_ended_for_the_service():
    async with with_frames() as (world, client):
        stream = await begun(world, client, framed(SMALL + TENSOR)[:100])
        request = await received(world)
        stream.send(b"", end=True)
        assert (await over(world, stream)).headers["grpc-status"] == "3"
        assert not (await over(world, request)).ended


async def test_a_message_of_many_small_fields_is_scanned_in_several_turns():
    async with with_frames() as (world, client):
        body = framed(b"\x20\x01" * 20_000 + SMALL) * 2
        client.request(INFER, GRPC, body)
        turns = 0
        while not (world.http2.requests and world.http2.requests[0].ended):
            turns += 1
            await asyncio.sleep(0)
        assert (world.http2.requests[0].body, turns > 35) == (body, True)


async def test_one_decision_covers_all_models_after_the_limit():
    async with with_frames() as (world, client):
        halt(world)
        body = b"".join(framed(field(1, b"m%d" % number)) for number in range(40))
        stream = await begun(world, client, body)
        request = await received(world)
        await world.until(lambda: request.body == body)
        assert len(world.recorder.decisions) == DECISIONS_MAX + 1
        assert world.recorder.decisions[-1][1].invocation.model_problem == TOO_MANY
        halt(world, b"m39")
        assert (await over(world, stream)).headers["x-epochgate-reason"] == "EG902"


async def test_a_message_without_a_record_is_not_forwarded():
    async with with_frames() as (world, client):
        stream = await begun(world, client, framed(SMALL))
        request = await received(world)
        world.recorder.failing = True
        stream.send(framed(OTHER))
        reason = (await over(world, stream)).headers["x-epochgate-reason"]
        assert reason == Reason.AUDIT_UNWRITABLE.code
        assert (await over(world, request)).body == framed(SMALL)


async def test_under_strict_recording_a_message_waits_until_its_permit_is_on_the_disk():
    async with with_frames(audit=AuditPolicyBody(durability="strict")) as (world, client):
        await begun(world, client, framed(SMALL) + framed(OTHER))
        request = await received(world)
        await world.until(lambda: len(world.recorder.awaited) == 2)
        client.request(INFER, GRPC, framed(SMALL))
        await received(world, 2)
        assert request.body == framed(SMALL)
        world.recorder.awaited[1]()
        await world.until(lambda: request.body == framed(SMALL) + framed(OTHER))


async def test_a_silent_call_that_the_policy_cannot_permit_waits_for_its_message():
    async with with_frames() as (world, client):
        world.base = replace(world.base, partial_halts=PartialHalts(routes=frozenset({"all"})))
        world.open()
        stream = await begun(world, client)
        move(world, 100)
        assert not world.recorder.decisions
        move(world, world.settings.timeouts.body_ms)
        assert (await over(world, stream)).headers["grpc-status"] == "4"


@pytest.mark.parametrize("path", [INFER, "/a.S/unread"])
async def test_the_timeout_for_the_body_applies_only_within_a_message(path):
    async with with_frames() as (world, client):
        halt(world)
        stream = await begun(world, client, framed(SMALL), path)
        request = await received(world)
        move(world, world.settings.timeouts.body_ms * 2)
        stream.send(framed(SMALL)[:-1])
        await world.until(lambda: len(request.body) > len(framed(SMALL)))
        move(world, world.settings.timeouts.body_ms)
        reason = (await over(world, stream)).headers["x-epochgate-reason"]
        assert reason == Reason.REQUEST_TIMEOUT.code


async def test_the_service_gets_the_time_that_is_left_and_the_call_ends_after_it():
    async with with_frames() as (world, client):
        stream = await begun(world, client, b"\0", headers=[("grpc-timeout", "5S")])
        move(world, 2000)
        stream.send(framed(SMALL)[1:], end=True)
        request = await received(world)
        assert request.headers["grpc-timeout"] == "3000000u"
        move(world, 3000)
        assert (await over(world, stream)).headers["grpc-status"] == "4"
        assert "grpc-timeout" in stream.headers["grpc-message"]
        await world.until(lambda: request.reset is not None)


async def test_a_call_whose_time_has_passed_is_not_forwarded():
    async with with_frames() as (world, client):
        stream = await begun(world, client, b"\0", headers=[("grpc-timeout", "5m")])
        world.clock.move(5)
        stream.send(framed(SMALL)[1:], end=True)
        assert (await over(world, stream)).headers["grpc-status"] == "4"
        assert (world.http2.requests, world.recorder.denials) == ([], [Reason.REQUEST_TIMEOUT])


@pytest.mark.parametrize("rest", [framed(b""), b"\0"], ids=["message", "byte"])
async def test_nothing_of_an_exempt_call_is_forwarded_before_its_end(rest):
    async with with_frames() as (world, client):
        world.hold()
        stream = await begun(world, client, framed(b"a"), CHECK)
        move(world, 1000)
        stream.send(rest)
        assert (await over(world, stream)).headers["grpc-status"] == "3"
        compressed = await over(world, client.request(CHECK, GRPC, framed(b"a", flag=1)))
        plain = await over(world, client.request(CHECK, body=framed(b"a")))
        assert (compressed.headers["grpc-status"], plain.headers[":status"]) == ("3", "503")
        assert not world.http2.peers


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ([b"2H"], 7200 * 10**9), ([b"1S", b"5m"], 5 * 10**6), ([b"0n"], 0), ([], None),
        ([b"", b"S", b"1", b"-1S", b"1s", b"123456789n"], None),
    ],
)  # fmt: skip
def test_the_shortest_valid_timeout_counts(values, expected):
    assert timeout_ns(tuple((b"grpc-timeout", value) for value in values)) == expected


@pytest.mark.parametrize(
    "left_ns", [1, 10**8 - 1, 10**8 + 1, 10**15 + 1, 99_999_999 * 3600 * 10**9]
)
def test_a_written_timeout_is_valid_and_never_longer(left_ns):
    written = timeout_ns(with_timeout(((b"grpc-timeout", b"1n"),), left_ns))
    assert left_ns * 0.999 < written <= left_ns
