"""The list of a service's models links all names that run the same model, and can be signed."""

import socket
import threading
from contextlib import suppress
from functools import cache

import pytest

from sidecar.core import canonical
from sidecar.core.request.model_names import EXACT
from sidecar.core.rules import routes
from sidecar.deployment.scaffold import policies, probe
from sidecar.deployment.scaffold.models import inquiry, model_list, route_text, servers
from sidecar.policy.manifests import loader
from sidecar.runtime.config.sections import Address
from tests.deployment.scaffold.scripted_service import cards, litellm, ollama, scripted_service
from tests.support.paths import ROOT


@cache
def built(policy):
    return loader.load_policy(ROOT / f"policies/{policy}.yaml")


def read(kind, answers, policy=None):
    with scripted_service(answers) as service:
        return servers.reader_for(service.address, built(policy or kind)).read(kind, 10_000)


def short(found):
    """Return `name=alias>used` for each model, with `only` in front of an only model."""
    lines = [
        "=".join([one.name, *(one.aliases or ())]) + "".join(f">{name}" for name in one.uses or ())
        for one in found.models
    ]
    return " ".join(["only"] * found.is_only + lines)


def router_card(name, file, *aliases):
    return {"id": name, "aliases": aliases, "status": {"args": ["llama-server", "--model", file]}}


@pytest.mark.parametrize(
    ("kind", "answers", "expected"),
    [
        ("ollama", ollama(("z:latest", "1", "a", ""), ("cp:latest", "1", "a", "")), "z:latest=cp"),
        ("ollama", ollama(("a", "1", "a", ""), ("b", "2", "b", "")), "a b"),
        ("ollama", ollama(("a", "1", "a", ""), ("b", "2", "a", "")), "a>b b>a"),
        (
            "ollama", ollama(("a", "1", "a", ""), ("b", "2", "a", "a"), ("c", "3", "a", "b")),
            "a b>a c>a>b",
        ),
        ("ollama", ollama(("a", "1", "a", ""), ("b", "2", "b", "a")), "a b"),
        ("ollama", ollama(("a", "1", "a", ""), ("b", "2", None, "")), "a"),
        ("ollama", ollama(("a", "1", None, ""), ("b", "1", None, "")), "a=b"),
        (
            "llama-cpp",
            cards("llamacpp", {"id": "a", "aliases": ["a", "b"]})
            | {"/props": {"model_path": "/m/c-00001-of-00002.gguf"}},
            "only a=b=c=c-00001-of-00002.gguf",
        ),
        ("llama-cpp", cards("llamacpp", "c.gguf") | {"/props": 401}, "only c.gguf=c"),
        ("llama-cpp", cards("llamacpp", router_card("a", "/m/x.gguf")), "a=x.gguf"),
        (
            "llama-cpp",
            cards("llamacpp", router_card("a", "/x.gguf"), router_card("b", "/x.gguf", "c")),
            "a=x.gguf>b b=c>a",
        ),
        (
            "vllm",
            cards(
                "vllm", {"id": "b", "root": "org/m"}, {"id": "a", "root": "org/m"},
                {"id": "sql", "root": "/sql", "parent": "b"}, {"id": "x", "parent": "renamed"},
            ),
            "b=a=org/m sql=/sql>b x>b",
        ),
        ("sglang", cards("sglang", {"id": "m", "root": "m"}), "only m"),
        ("sglang", cards("sglang", "m", {"id": "sql", "parent": "m"}), "m sql>m"),
        ("tgi", {"/info": {"model_id": "org/m"}}, "only org/m"),
        ("openai", cards("me", "b", "a", "a"), "a b"),
        ("openai", cards("me", "a", "b,c", " d", "é", "\ud800", "x" * 257, {"id": 1}), "a"),
        ("openai", cards("me", "a", "é", {"id": "sql", "parent": "é"}), "a"),
        ("litellm", litellm([("a", "p/x"), ("b", "p/x"), ("c", "p/y")]), "a=b=p/x c=p/y"),
        ("litellm", litellm([("a", "p/x"), ("a", "p/y"), ("b", "q/x")]), "a=p/x=p/y>b b=q/x>a"),
        ("litellm", litellm([("a", "b"), ("b", "c")]), "a>b b=c"),
        (
            "litellm",
            litellm(
                [("a", "a"), ("b", "b"), ("c", "c", {"silent_model": "a"})],
                fallbacks=[{"huge": ["a"]}], context_window_fallbacks=[{"p/a": ["c"]}],
                model_group_alias={"huge": {"model": "b", "hidden": True}},
            ),
            "a>c b=huge>a c>a",
        ),
        ("litellm", litellm([("a", "a"), ("b", "b")], fallbacks=[{"*": ["b"]}]), "a>b b"),
        ("litellm", litellm([("a", "a"), ("b", "b")], default_fallbacks=["b"]), "a>b b"),
        (
            "litellm",
            litellm(
                [("a", "a"), ("b", "b"), ("c", "c"), ("auto", "auto_router/x"), ("p/*", "p/*"),
                 ("q/1", "q/1", {"id": "q"}), ("q/2", "q/2", {"id": "q"})],
                fallbacks=[{"b": ["p/other"]}, {"c": ["b"]}],
            ),
            "a",
        ),
    ],
)  # fmt: skip
def test_the_list_says_what_runs_for_each_name(kind, answers, expected):
    assert short(read(kind, answers)) == expected


@pytest.mark.parametrize(
    ("kind", "answers", "says"),
    [
        ("openai", {"/v1/models": 401}, "wants an API key"),
        ("openai", {"/v1/models": {"data": []}}, "lists no model"),
        ("openai", {"/v1/models": {"data": "a"}}, "lists no model"),
        ("openai", {"/v1/models": (302, {"location": "/other"})}, "status 302"),
        ("openai", cards("me", "a" * probe.MAX_BYTES), "too long"),
        ("openai", cards("me", *map(str, range(model_list.ENTRIES_MAX + 1))), "too long"),
        ("openai", cards("me", *(f"{n:0256}" for n in range(500))), "too long"),
        ("llama-cpp", cards("me", "a", "b"), "under any name"),
        ("litellm", {"/model/info": 500}, "status 500 without an API key"),
        ("litellm", litellm([("*", "*")]), "only wildcards"),
        ("triton", {}, "call others"),
    ],
)
def test_without_a_safe_list_one_line_says_why(kind, answers, says):
    found = read(kind, answers)
    assert not found.models
    assert says in found.describe()


@pytest.mark.parametrize("wants_key", [False, True])
def test_litellm_gets_its_key_only_if_it_wants_one(wants_key, monkeypatch):
    monkeypatch.setenv("LITELLM_MASTER_KEY", "sk-1")
    answers = {"/model/info": 401} if wants_key else litellm([("a", "a")])
    with scripted_service(answers) as service:
        found = servers.reader_for(service.address, built("litellm")).read("litellm", 10_000)
    keys = [headers.get("authorization") for path, headers in service.seen if path == "/model/info"]
    assert keys == ([None, "Bearer sk-1"] if wants_key else [None])
    assert ("although LITELLM_MASTER_KEY was sent" in found.describe()) is wants_key


def test_the_line_says_if_fallbacks_cannot_be_read():
    found = read("litellm", litellm([("a", "a")]) | {"/router/settings": 404})
    assert found.describe().startswith("a; the fallbacks of the service could not be read")


def test_a_policy_without_the_spelling_of_ollama_gets_both_names():
    assert short(read("ollama", ollama(("a:latest", "1", "a", "")), "openai")) == "a:latest=a"


@pytest.mark.parametrize("status", [500, 503])
def test_a_service_that_fails_or_still_loads_has_not_answered(status):
    with pytest.raises(inquiry.NoAnswerError):
        read("ollama", {"/api/tags": status})


def test_ollama_is_asked_once_about_each_digest():
    with scripted_service(ollama(("a", "1", "a", ""), ("b", "1", "a", ""))) as service:
        reader = servers.reader_for(service.address, built("ollama"))
        assert reader.read("ollama", 10_000) == reader.read("ollama", 10_000)
    assert [path for path, _ in service.seen] == ["/api/tags", "/api/show", "/api/tags"]


def test_a_response_that_trickles_ends_at_the_time_limit():
    def trickle():
        with listening.accept()[0] as client, suppress(OSError):
            client.sendall(b"HTTP/1.1 200 OK\r\ncontent-length: 200\r\n\r\n{}")
            for _ in range(198):
                has_returned.wait(0.02)
                client.sendall(b" ")

    has_returned = threading.Event()
    with socket.create_server(("127.0.0.1", 0)) as listening:
        (thread := threading.Thread(target=trickle)).start()
        response = probe.send(Address(*listening.getsockname()), "GET", "/", timeout_s=0.1)
        has_returned.set()
        thread.join()
    assert response.status == 0


@pytest.mark.parametrize("policy", policies.READY_MADE)
def test_any_name_reaches_the_signed_table_unchanged(tmp_path, policy):
    names = ["null", "1.0", "a: b #c", '"\\n', "${HOME}", "*a", "{[", "'", "~", "!!x", "\\1"]
    entries = [model_list.Entry([name], uses=names[:1]) for name in names]
    plain = policies.files(policy, Address("127.0.0.1", 1))[policies.ROUTES_FILE]
    file = tmp_path / "routes.yaml"

    def table(text):
        file.write_text(text)
        return canonical.load(loader.load_routes(file), routes.RouteTableBody, routes.MAX_BYTES)

    found = model_list.build(model_list.Answer(entries), EXACT)
    before, after = table(plain), table(route_text.with_models(plain, found))
    assert {one.name for one in found.models} == set(names)
    assert [(one.paths, found.models) for one in before.routes] == [
        (one.paths, one.models) for one in after.routes
    ]
    assert before.exempt == after.exempt
