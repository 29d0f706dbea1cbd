"""Halts and budgets see the models that gRPC messages name, and no other request can fake one."""

import msgspec
import pytest

from sidecar.core.decision.partial_halts import PartialHalts
from sidecar.core.request import grpc_messages
from sidecar.core.request.head import RequestHead
from sidecar.core.request.source_body import ModelBody
from sidecar.core.request.sources import NO_FIELD, NO_NAME, NOT_GRPC, NOT_READ, Sources
from sidecar.core.rules import routes
from sidecar.core.rules.served_models import ServedModelBody, ServedModels
from tests.support import builders
from tests.support.protobuf_wire import field, framed

PLACES = [
    {"grpc": "/a.S/Infer", "field": "1"},
    {"grpc": "/a.S/Infer", "field": "9", "means": "unknown"},
    {"grpc": "/a.S/Multi", "field": "1.*.1.1"},
    {"grpc": "/a.S/Chat", "field": "1", "json": "model"},
    {"grpc": "/a.S/Chat", "field": "1", "json": "lora", "means": "further"},
    {"grpc": "/a.S/Generate", "field": "15", "means": "further"},
]
TABLE = routes.parse(builders.ROUTES)
SMALL, BIG = framed(field(1, b"small")), framed(field(1, b"big"))
ONLY = ServedModels([ServedModelBody(name="base")], is_only=True)
ADAPTER = framed(field(15, b"adapter"))
JSON = b'{"model": "small"}'


def sources_with(*places, **keys):
    body = {"max_bytes": 1024, "sources": [*PLACES, *places], **keys}
    return Sources(msgspec.convert(body, ModelBody))


SOURCES = sources_with({"body": "model"}, any_content_type=True)


def request(target, body, kind=b"application/grpc", *headers, is_grpc=True, sources=SOURCES):
    lines = ((b"content-type", kind), *headers)
    head = RequestHead(b"POST", target, target.partition(b"?")[0], lines, is_grpc=is_grpc)
    head.invocation = None if body is None else sources.read(head, body)
    return head


def is_stopped(head, halted=b"big", *, sources=SOURCES, models=None):
    route = routes.Route("model", TABLE.routes[0].upstream, models)
    halts = PartialHalts(models=frozenset([halted]))
    return halts.check_request(sources, TABLE, route, head) is not None


def task(name):
    return field(1, field(1, field(1, name)))


@pytest.mark.parametrize(
    ("method", "body", "models", "problem"),
    [
        (b"Infer", SMALL, (b"small",), ""),
        (b"Infer", SMALL + BIG + SMALL, (b"small", b"big"), ""),
        (b"Infer", b"", (), ""),
        (b"Infer", framed(b""), (), NO_NAME),
        (b"Infer", SMALL + framed(field(1)) + SMALL, (b"small",), NO_NAME),
        (b"Infer", framed(field(1, b"small"), flag=1), (), grpc_messages.COMPRESSED),
        (b"Infer", SMALL + BIG[:-1], (), grpc_messages.INCOMPLETE),
        (b"Infer", framed(field(1, b"b\xffig")), (), "field 1 of the message is not a string"),
        (b"Infer", framed(field(1, b"small") + field(9, b"x")), (), "can choose another model"),
        (b"Multi", framed(task(b"small") + task(b"big") + task(b"small")), (b"small", b"big"), ""),
        (b"Multi", framed(task(b"small") + field(1)), (b"small",), NO_NAME),
        (b"Multi", framed(field(1, field(1, field(1, b"a")), field(1))), (), "occurs twice"),
        (b"Chat", framed(field(1, b'{"lora": "b", "model": "a"}')), (b"a", b"b"), ""),
        (b"Chat", framed(field(1, b"small")), (), "JSON"),
        (b"Generate", framed(field(15, b"adapter")), (b"adapter",), NO_NAME),
        (b"Other", SMALL, (), NO_FIELD),
        (b"Infer?a", SMALL, (), "not say JSON"),
    ],
)
def test_the_messages_of_a_call_name_its_models(method, body, models, problem):
    head = request(b"/a.S/" + method, body if method != b"Other" else None)
    found = SOURCES.resolve(head, None)
    assert found.models == models
    assert problem in found.model_problem
    assert bool(problem) == bool(found.model_problem)
    assert is_stopped(head) == bool(problem or b"big" in models)


@pytest.mark.parametrize("is_grpc", [True, False])
@pytest.mark.parametrize(
    ("target", "kind", "body"),
    [
        (b"/v1/chat", b"application/grpc", JSON),
        (b"/v1/chat", b"application/grpc+json", JSON),
        (b"/a.S/Infer", b"application/json", JSON),
        (b"/a.S/Infer", b"application/grpc+json", SMALL),
        (b"/a.S/Infer", b"application/grpc-web+proto", SMALL),
        (b"/a.S/Other", b"application/grpc-web", SMALL),
    ],
)
def test_a_mix_of_protocols_has_an_unknown_model(target, kind, body, is_grpc):
    for sources in (SOURCES, sources_with({"header": "x-model"})):
        for read in (body, None):
            header = (b"x-model", b"small")
            head = request(target, read, kind, header, is_grpc=is_grpc, sources=sources)
            assert is_stopped(head, sources=sources)


def test_only_a_call_over_http2_is_read():
    head = request(b"/a.S/Infer", None, is_grpc=False)
    assert is_stopped(request(b"/a.S/Infer", SMALL, is_grpc=False))
    head.has_body = False
    assert SOURCES.resolve(head, None).model_problem == NOT_GRPC
    assert not is_stopped(request(b"/v1/chat", JSON, b"application/json", is_grpc=False))


def test_a_call_with_a_content_encoding_is_not_read():
    encoding = (b"content-encoding", b"gzip")
    assert is_stopped(request(b"/a.S/Infer", None, b"application/grpc", encoding))
    assert not SOURCES.message_reader(request(b"/a.S/Infer", None, b"application/grpc", encoding))


def test_a_header_of_the_policy_must_agree_with_the_message():
    sources = sources_with({"header": "x-model"})
    for body, is_unknown in ((SMALL, False), (framed(b""), False), (framed(field(1, b"a")), True)):
        header = (b"x-model", b"small")
        head = request(b"/a.S/Infer", body, b"application/grpc", header, sources=sources)
        assert is_stopped(head, sources=sources) == is_unknown


def test_a_halt_of_an_adapter_applies_on_a_route_with_an_only_model():
    head = request(b"/a.S/Generate", framed(field(15, b"adapter")))
    stopped = [is_stopped(head, name, models=ONLY) for name in (b"base", b"adapter", b"other")]
    assert stopped == [True, True, False]


@pytest.mark.parametrize(
    ("target", "body", "kind"),
    [
        (b"/a.S/Generate", framed(field(15, b"adapter"), flag=1), b"application/grpc"),
        (
            b"/a.S/Generate",
            framed(field(15, b"other") + field(15, b"adapter")),
            b"application/grpc",
        ),
        (b"/a.S/Generate", framed(b"") + ADAPTER, b"application/grpc"),
        (b"/a.S/Generate", None, b"application/grpc+json"),
        (b"/a.S/Generate?a", None, b"application/grpc"),
    ],
    ids=["compressed", "twice", "second message", "no protobuf", "query"],
)
def test_no_message_hides_a_halted_adapter_of_the_only_model(target, body, kind):
    assert is_stopped(request(target, body, kind), b"adapter", models=ONLY)


def test_the_only_model_is_known_if_a_method_has_no_place_for_another_one():
    compressed = request(b"/a.S/Infer", framed(field(1, b"small"), flag=1))
    for head in (compressed, request(b"/a.S/Other", None), request(b"/a.S/Generate", framed(b""))):
        assert not is_stopped(head, b"adapter", models=ONLY)


def test_the_content_type_of_grpc_hides_no_adapter_in_json():
    sources = sources_with({"body": "lora", "means": "further"})
    head = request(b"/generate", None, sources=sources)
    assert is_stopped(head, b"adapter", sources=sources, models=ONLY)


def test_a_call_without_a_message_is_stopped_only_by_a_halt_of_the_only_model():
    head, listed = request(b"/a.S/Generate", b""), ServedModels([ServedModelBody(name="base")])
    assert head.invocation.is_pending
    assert is_stopped(head, b"base", models=ONLY)
    assert not is_stopped(head, b"adapter", models=ONLY)
    assert not is_stopped(head, b"base", models=listed)
    assert is_stopped(request(b"/a.S/Infer", framed(field(1, b"base"))), b"base", models=listed)


def test_what_was_read_under_another_policy_does_not_count():
    other = sources_with({"header": "x-model"})
    for body in (SMALL, b""):
        assert other.resolve(request(b"/a.S/Infer", body), None).model_problem == NOT_READ


def test_many_empty_messages_use_up_the_steps_of_a_turn():
    reader = SOURCES.message_reader(request(b"/a.S/Infer", None))
    data, position = framed(b"") * 10_000, 0
    while reader.steps_left > 0:
        position = reader.scan(data, position)
    assert position < 1000


def test_the_header_of_the_route_table_names_no_model_for_a_call_without_a_message():
    head = request(b"/a.S/Infer", None, b"application/grpc", (b"x-model", b"small"))
    head.invocation = SOURCES.pending()
    assert SOURCES.resolve(head, b"x-model").models == ()
