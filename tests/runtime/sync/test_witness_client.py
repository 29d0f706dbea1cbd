"""Responses of good and bad witnesses."""

import asyncio
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path

import pytest
from aiohttp import ClientSession, web
from aiohttp.test_utils import TestServer

from sidecar.core.log import cosignature
from sidecar.runtime.host import credentials
from sidecar.runtime.sync import witness_client
from sidecar.runtime.sync.witness_client import (
    NoResponseError,
    WitnessClient,
    WitnessError,
    WitnessReply,
)
from tests.audit.journals import KEY
from tests.authority.test_witness_server import signed
from tests.core.log.test_tlog_witness import proved
from tests.support import witnesses
from tests.support.tls import Authority

Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


@pytest.fixture
async def session() -> AsyncIterator[ClientSession]:
    async with witness_client.open_session() as made:
        yield made


async def test_a_real_witness_cosigns_a_checkpoint(tmp_path: Path, session: ClientSession) -> None:
    async with witnesses.serving(tmp_path) as server:
        server.known[KEY.name] = KEY.public
        one = WitnessClient(f"{server.url}/", session)
        assert await one.fetch_checkpoint(KEY.name) is None
        first = await one.add_checkpoint(0, [], signed(5))
        _, [made] = cosignature.find_cosignatures(
            signed(5) + first.lines, [server.witness.key.public]
        )
        assert made.key.public == server.witness.key.public
        assert await one.fetch_checkpoint(KEY.name) == signed(5) + first.lines
        assert await one.add_checkpoint(0, [], signed(9)) == WitnessReply(size=5)
        assert await one.add_checkpoint(5, proved(1, 9), signed(9)) == WitnessReply(
            is_inconsistent=True
        )
        with pytest.raises(WitnessError, match="status 404: unknown log"):
            await one.add_checkpoint(0, [], signed(5).replace(b"pod-1", b"pod-2"))


async def _answering(handler: Handler, session: ClientSession) -> tuple[TestServer, WitnessClient]:
    app = web.Application()
    app.router.add_route("*", "/{rest:.*}", handler)
    server = TestServer(app)
    await server.start_server()
    return server, WitnessClient(str(server.make_url("/")), session)


async def test_a_witness_can_be_used_once_the_system_trusts_its_certificate_authority(
    tmp_path, session, monkeypatch
):
    monkeypatch.setattr(credentials, "WAIT_S", 30)
    old, new = Authority(tmp_path, "old"), Authority(tmp_path, "new")
    monkeypatch.setenv("SSL_CERT_FILE", str(old.file))
    monkeypatch.setenv("SSL_CERT_DIR", str(tmp_path / "none"))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*new.issue("witness"))

    async def answer(_):
        return web.Response(status=404)

    app = web.Application()
    app.router.add_route("*", "/{rest:.*}", answer)
    server = TestServer(app, scheme="https")
    await server.start_server(ssl=tls)
    try:
        one = WitnessClient(str(server.make_url("/")), session)
        with pytest.raises(NoResponseError, match="CERTIFICATE_VERIFY_FAILED"):
            await one.fetch_checkpoint(KEY.name)
        old.file.write_bytes(new.file.read_bytes())
        assert await one.fetch_checkpoint(KEY.name) is None
    finally:
        await server.close()


async def _status(
    session: ClientSession, status: int, body: bytes, headers: dict[str, str]
) -> WitnessReply | str:
    async def answer(_: web.Request) -> web.Response:
        return web.Response(status=status, body=body, headers=headers)

    server, one = await _answering(answer, session)
    try:
        return await one.add_checkpoint(0, [], signed(5))
    except WitnessError as error:
        return str(error)
    finally:
        await server.close()


SIZE = {"Content-Type": "text/x.tlog.size"}


@pytest.mark.parametrize(
    ("status", "body", "headers", "found"),
    [
        (409, b"7\n", SIZE, WitnessReply(size=7)),
        (409, b"07\n", SIZE, "status 409: is not a size"),
        (409, b"no\n", {"Content-Type": "text/plain"}, WitnessReply(is_inconsistent=True)),
        (422, b"no\n", {}, WitnessReply(is_inconsistent=True)),
        (500, b"\x1b[31mno\n", {}, "status 500: \\x1b[31mno"),
        (302, b"", {"Location": "/elsewhere"}, "status 302: "),
        (
            200,
            bytes(witness_client.MAX_BYTES + 1),
            {},
            f"the response is longer than {witness_client.MAX_BYTES} bytes",
        ),
    ],
)
async def test_each_response_gives_a_value_or_an_error(
    session: ClientSession,
    status: int,
    body: bytes,
    headers: dict[str, str],
    found: WitnessReply | str,
) -> None:
    assert await _status(session, status, body, headers) == found


async def test_compressed_responses_are_not_decompressed(session: ClientSession) -> None:
    said = await _status(session, 200, b"\x1f\x8b rubbish", {"Content-Encoding": "gzip"})
    assert said == WitnessReply(lines=b"\x1f\x8b rubbish")


async def test_an_unreachable_witness_gives_no_response(session: ClientSession) -> None:
    with pytest.raises(NoResponseError):
        await WitnessClient("http://127.0.0.1:1", session).fetch_checkpoint(KEY.name)


async def test_a_hanging_witness_gives_no_response(
    session: ClientSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(witness_client, "TIMEOUT_S", 0.05)
    over = asyncio.Event()

    async def hang(_: web.Request) -> web.Response:
        await over.wait()
        return web.Response()

    server, one = await _answering(hang, session)
    with pytest.raises(NoResponseError, match="no response within"):
        await one.add_checkpoint(0, [], signed(5))
    over.set()
    await server.close()
