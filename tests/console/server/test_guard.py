"""Who gets an answer from the console, and with which headers."""

from ipaddress import ip_network

import pytest
from aiohttp import web

from sidecar.console.server.access import SESSION_S
from sidecar.console.server.context import Part
from sidecar.console.server.headers import security_headers
from sidecar.runtime.config.sections import Address
from tests.console.server.served import BEARER, TOKEN, WITH_TOKEN, next_event, serve

API = "/api/trust"
POLICY = "Content-Security-Policy"
REFUSED = 'epochgate_console_refused_requests_total{{reason="{}"}}'


async def sign_in(served, path="/health"):
    response = await served.ask(path, method="POST", data={"token": TOKEN})
    return response, {"Cookie": response.headers["Set-Cookie"].partition(";")[0]}


async def test_only_the_names_of_the_console_are_answered():
    own = ("localhost:1", "127.0.0.1", "[::1]:17020", "Console.Example.:443")
    other = ("evil.example", "localhost.evil.example", "127.0.0.1.evil.example", "192.0.2.1", "a b")
    async with serve(hosts=("console.example",)) as served:
        assert {await served.status(API, {"Host": host}) for host in own} == {200}
        for path in (API, "/health", "/metrics", "/api/events?topics=sources"):
            assert {await served.status(path, {"Host": host}) for host in other} == {421}
        assert "spec.listen.hosts" in (await served.json(API, {"Host": other[0]}))["error"]
        assert await served.metric(REFUSED.format("host")) == 21
        assert served.log.count('"refused"') == 1


async def test_a_console_for_other_machines_answers_to_each_of_its_addresses():
    async with serve(public=Address("::", 1)) as served:
        assert await served.status("/readyz", {"Host": "192.0.2.1:17020"}) == 200
        assert await served.status("/readyz", {"Host": "evil.example"}) == 421


async def test_other_sites_may_only_link_to_the_console():
    async with serve() as served:
        for headers, status in (
            ({"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "empty"}, 403),
            ({"Sec-Fetch-Site": "same-site", "Sec-Fetch-Dest": "script"}, 403),
            ({"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "iframe"}, 403),
            ({"Origin": "http://127.0.0.1:1"}, 403),
            ({"Origin": "null"}, 403),
            ({"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "document"}, 200),
            ({"Sec-Fetch-Site": "same-origin", "Origin": "https://behind-a-proxy.example"}, 200),
            ({"Origin": f"http://127.0.0.1:{served.port}"}, 200),
        ):
            assert await served.status(API, headers) == status, headers


async def test_no_method_but_get_and_head_is_served():
    async with serve() as served:
        for method in ("POST", "PUT", "DELETE", "OPTIONS"):
            for path in (API, "/health"):
                response = await served.ask(path, {"X-HTTP-Method-Override": "GET"}, method)
                assert (response.status, response.headers["Allow"]) == (405, "GET,HEAD")


async def test_each_kind_of_answer_has_the_security_headers():
    async with serve() as served, served.client.get("/api/events?topics=sources") as stream:
        paths = ("/", "/health", "/static/main.js", API, "/nothing", "/metrics")
        answers = [await served.ask(path) for path in paths]
        for response in (stream, *answers, await served.ask(API, {"Host": "evil.example"})):
            assert response.headers[POLICY].startswith("default-src 'none'; script-src 'self';")
            assert "connect-src 'self';" in response.headers[POLICY]
            assert response.headers.keys() >= security_headers().keys()
            assert response.headers["Server"] == "epochgate"
        assert answers[3].headers["Cache-Control"] == "no-store"


async def test_pages_may_connect_to_the_demo_only_if_it_is_configured():
    async with serve(demo_url="http://127.0.0.1:1/controls") as served:
        policy = (await served.ask("/demo")).headers[POLICY]
    assert "connect-src 'self' http://127.0.0.1:1;" in policy


async def test_without_the_token_only_files_and_probes_are_served():
    wrong = ({}, {"Authorization": "Bearer"}, {"Authorization": f"Bearer {TOKEN}é"})
    async with serve(**WITH_TOKEN) as served:
        for path in (API, "/api/sources", "/api/events", f"/health?token={TOKEN}", "/nothing"):
            assert {await served.status(path, headers) for headers in wrong} == {401}
        for path in ("/static/console.css", "/healthz", "/livez", "/readyz?local", "/metrics"):
            assert await served.status(path) == 200
        assert await served.status(API, BEARER) == 200
        assert await served.metric(REFUSED.format("wrong_token")) == 10
        assert TOKEN not in served.log


async def test_the_form_starts_a_session_and_leads_to_the_address_that_was_asked_for():
    async with serve(**WITH_TOKEN) as served:
        for body in (b"token=wrong", b"", b"\xff", b"a=1&" * 100):
            refused = await served.ask("/health", method="POST", data=body)
            assert (refused.status, "Set-Cookie" in refused.headers) == (401, False)
        assert await served.status("/health", method="POST", data=b"x" * 20_000) == 413
        elsewhere = {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "document"}
        assert await served.status("/", elsewhere, method="POST", data={"token": TOKEN}) == 403
        response, session = await sign_in(served, "/lineage?q=a%26b")
        assert (response.status, response.headers["Location"]) == (303, "./lineage?q=a%26b")
        assert "HttpOnly" in response.headers["Set-Cookie"]
        assert TOKEN not in response.headers["Set-Cookie"]
        assert await served.status(API, session) == 200
        prolonged = {"Cookie": session["Cookie"].replace("=", "=9")}
        assert await served.status(API, prolonged) == 401


async def test_the_large_cookies_of_a_sign_in_proxy_are_accepted():
    async with serve(**WITH_TOKEN) as served:
        _, session = await sign_in(served)
        cookies = {"Cookie": f'a={"x" * 60_000}; b={{"c": 1}}; {session["Cookie"]}'}
        for _ in range(20):  # on one connection, which gets more than the limit of one request
            assert await served.status(API, cookies) == 200
        many = {f"X-Group-{number}": "x" * 320 for number in range(100)}
        assert await served.status(API, session | many) == 200


@pytest.mark.parametrize(("count", "size"), [(1, 66_000), (200, 1), (17, 62_000)])
async def test_headers_above_a_limit_get_431_with_the_cause(count, size):
    lines = "".join(f"X-{number}: {'s' * size}\r\n" for number in range(count))
    async with serve() as served, served.raw(f"GET / HTTP/1.1\r\n{lines}\r\n") as reader:
        assert b" 431 " in await reader.readuntil(b"\r\n\r\n")
        assert b"too large. A header may have 64 KiB" in await reader.readline()


@pytest.mark.parametrize("change", [{"ahead_ms": SESSION_S * 1000}, {"token": "the-next-token"}])
async def test_a_session_and_its_stream_end_with_time_and_with_the_token(change):
    async with serve(**WITH_TOKEN) as served:
        _, session = await sign_in(served)
        async with served.client.get("/api/events?topics=sources", headers=session) as stream:
            assert await next_event(stream)
            vars(served).update(change)
            served.context.events.refresh()
            await stream.read()
        assert await served.status(API, session) == 401


@pytest.mark.parametrize(("proxies", "status"), [("127.0.0.0/8", 200), ("192.0.2.0/24", 401)])
async def test_the_header_of_the_proxy_counts_only_from_its_addresses(proxies, status):
    async with serve(user_header="X-User", proxies=(ip_network(proxies),)) as served:
        assert await served.status(API, {"X-User": "ada", "X-Forwarded-For": "192.0.2.1"}) == status
        assert await served.status(API, {"X-User": ""}) == 401
        assert await served.status(API, {"Authorization": "Bearer "}) == 401
        page = await served.ask("/health")
        assert (page.status, b"<form" in page.content_bytes) == (401, False)


async def test_a_bug_is_logged_but_not_shown():
    async def broken(_):
        raise KeyError("an inner detail")

    async with serve(lambda _: Part([web.get("/api/broken", broken)])) as served:
        response = await served.ask("/api/broken?q=searched-for")
        assert (response.status, b"detail" in response.content_bytes) == (500, False)
        assert ("an inner detail" in served.log, "searched-for" in served.log) == (True, False)
