"""Uploads and compressed bodies through the proxy, under a halt and under a budget."""

import asyncio
import gzip
import io
import json
import random
import struct
import tracemalloc
import zlib
from contextlib import asynccontextmanager

import aiohttp
import httpx
import msgspec
import openai
import pytest

from sidecar.core import canonical
from sidecar.core.decision.partial_halts import PartialHalts
from sidecar.core.request.body import decompression
from sidecar.core.request.body.decompression import PIECE_MAX_BYTES
from sidecar.core.request.body.json_fields import JsonScanner
from sidecar.core.request.source_body import ModelBody, SourceBody
from sidecar.core.rules import policy
from tests.core.request.body.test_decompression import COMPRESS, MIB, streamed
from tests.core.request.body.test_form_fields import TYPE, file, form, part
from tests.gate.ext_authz.adapters import ADAPTERS, Request, answering
from tests.gate.proxy.test_large_model import buffering
from tests.gate.proxy.test_model import GOOD, HALTED, JSON, chunked, models, republish
from tests.gate.proxy.world import made_policy, request
from tests.support.programs import require
from tests.system.fuzz import forms

FORM = f"Content-Type: {TYPE.decode()}\r\n"
AUDIO = random.Random(1).randbytes(300_000)
FILE_NAME = 'grüße "1"; 音.wav'
HALT = PartialHalts(models=frozenset({b"halted"}))
BUDGET = PartialHalts(served_models=frozenset({b"good"}))
each_limit = pytest.mark.parametrize(("limit", "reason"), [(HALT, "EG902"), (BUDGET, "EG204")])

pytestmark = pytest.mark.asyncio(loop_factories=["uvloop"])


def with_sources():
    body = canonical.load(made_policy().raw, policy.PolicyBody, policy.MAX_BYTES)
    model = ModelBody(max_bytes=64 * 1024, sources=(SourceBody(body="model"),))
    return policy.parse(canonical.dump(msgspec.structs.replace(body, model=model)))


@asynccontextmanager
async def limited(folder, limit=HALT):
    async with buffering(folder) as world:
        republish(world, policy=with_sources(), partial_halts=limit)
        yield world


def url(world, path="/v1/audio/transcriptions"):
    host, port = world.where
    return f"http://{host}:{port}{path}"


def coded(coding, body, kind=JSON):
    return request(headers=f"{kind}Content-Encoding: {coding.decode()}\r\n", body=body)


@each_limit
async def test_the_sdk_of_openai_transcribes_with_any_model_but_a_stopped_one(
    tmp_path, limit, reason
):
    sent = []

    async def keep(outgoing):
        sent.append(await outgoing.aread())

    async with (
        limited(tmp_path, limit) as world,
        openai.AsyncOpenAI(
            base_url=url(world, "/v1"), api_key="none", max_retries=0,
            http_client=openai.DefaultAsyncHttpxClient(
                event_hooks={"request": [keep]}, trust_env=False
            ),
        ) as sdk,
    ):  # fmt: skip

        def transcribe(model):
            return sdk.audio.transcriptions.create(
                model=model, file=(FILE_NAME, AUDIO), response_format="text",
                timestamp_granularities=["word", "segment"],
                chunking_strategy={"type": "server_vad"},
            )  # fmt: skip

        assert await transcribe("good") == "ok"
        with pytest.raises(openai.APIStatusError, match=reason):
            await transcribe("halted")
        assert models(world) == [b"good", b"halted"]
        assert [seen.body for seen in world.service.received] == sent[:1]


async def by_httpx(address, model, _folder):
    async with httpx.AsyncClient(trust_env=False) as client:
        files = {"file": (FILE_NAME, AUDIO), "model": (None, model)}
        return (await client.post(address, files=files)).status_code


async def by_aiohttp(address, model, _folder):
    data = aiohttp.FormData()
    data.add_field("file", io.BytesIO(AUDIO), filename=FILE_NAME)
    data.add_field("model", model)
    async with aiohttp.ClientSession() as session, session.post(address, data=data) as response:
        return response.status


async def by_curl(address, model, folder):
    (folder / "audio").write_bytes(AUDIO)
    name = FILE_NAME.replace('"', '\\"')
    process = await asyncio.create_subprocess_exec(
        require("curl"), "-sS", "--noproxy", "*", "-m", "10", "-o", "/dev/null", "-w",
        "%{http_code}", "-F", f'file=@audio;filename="{name}"', "-F", f"model={model}", address,
        stdout=asyncio.subprocess.PIPE, cwd=folder,
    )  # fmt: skip
    return int((await process.communicate())[0])


@pytest.mark.parametrize("upload", [by_httpx, by_aiohttp, by_curl])
async def test_the_model_after_a_file_is_read_from_real_clients(tmp_path, upload):
    async with limited(tmp_path) as world:
        assert await upload(url(world), "good", tmp_path) == 200
        assert await upload(url(world), "halted", tmp_path) == 503
        assert models(world) == [b"good", b"halted"]
        [seen] = world.service.received
        assert AUDIO in seen.body


@each_limit
@pytest.mark.parametrize("coding", COMPRESS)
async def test_a_compressed_body_is_read_and_forwarded_as_it_came(tmp_path, coding, limit, reason):
    large = json.dumps({"input": AUDIO.hex() + "hello " * 300_000, "model": "good"}).encode()
    async with limited(tmp_path, limit) as world:
        for text in (GOOD, large):
            body = COMPRESS[coding](text)
            assert (await world.ask(coded(coding, body))).status == 200
            assert world.service.received[-1].body == body
            other = COMPRESS[coding](text.replace(b"good", b"halted"))
            assert (await world.ask(coded(coding, other))).reason == reason
        assert models(world) == [b"good", b"halted"] * 2
        assert len(world.service.received) == 2


def repetitive(coding, model=b"good"):
    """Return a few kilobytes that hold more than 30 pieces, with the model in the last one."""
    return COMPRESS[coding](b'{"input": "%b", "model": "%b"}' % (b"a" * 2 * MIB, model))


@pytest.mark.parametrize("coding", COMPRESS)
async def test_each_turn_of_the_event_loop_searches_little_of_a_compressed_body(
    tmp_path, coding, monkeypatch
):
    turns, feed = [0], JsonScanner.feed

    def counted(scanner, data):
        if not turns[-1]:
            asyncio.get_running_loop().call_soon(turns.append, 0)
        turns[-1] += len(data)
        feed(scanner, data)

    monkeypatch.setattr(JsonScanner, "feed", counted)
    async with limited(tmp_path) as world:
        assert (await world.ask(coded(coding, repetitive(coding)))).status == 200
    assert sum(turns) > 2 * MIB
    assert max(turns) <= 2 * PIECE_MAX_BYTES


@pytest.mark.parametrize("coding", COMPRESS)
async def test_compressed_bodies_can_be_pipelined_and_sent_in_chunks(tmp_path, coding):
    good, halted = repetitive(coding), repetitive(coding, b"halted")
    headers = f"{JSON}Content-Encoding: {coding.decode()}\r\n"
    in_chunks = chunked(good[:70], good[70:], headers=headers) + b"0\r\n\r\n"
    async with limited(tmp_path) as world:
        client = await world.connect()
        for requests in ([in_chunks, coded(coding, halted)], [coded(coding, good)] * 2):
            client.send(b"".join(requests))
            await client.response()
            await client.response()
        assert models(world) == [b"good", b"halted", b"good", b"good"]
        assert [seen.body for seen in world.service.received] == [good] * 3


@pytest.mark.parametrize(("event", "reason"), [("closed", "EG801"), ("cut short", "EG001")])
async def test_a_request_can_end_while_its_body_is_decompressed(
    tmp_path, event, reason, monkeypatch
):
    raw, feed = coded(b"zstd", repetitive(b"zstd")), JsonScanner.feed

    def close_soon(scanner, data):
        asyncio.get_running_loop().call_soon(world.hold)
        feed(scanner, data)

    async with limited(tmp_path) as world:
        client = await world.connect()
        if event == "closed":
            monkeypatch.setattr(JsonScanner, "feed", close_soon)
            client.send(raw)
        else:
            client.send(raw[:-1])
            client.writer.write_eof()
        assert (await client.response()).reason == reason
        assert world.service.total_bytes == 0
        assert decompression._Zstd._all_held_bytes == 0


async def test_a_form_in_the_comment_of_a_gzip_header_does_not_pass_a_halt(tmp_path):
    """Starlette does not decompress, and skips all that comes before the first boundary."""
    hidden = b"\r\n" + form(part(value=b"halted"))
    shown = gzip.compress(form(part(value=b"good")))
    body = struct.pack("<HBB6x", 0x8B1F, zlib.DEFLATED, 0x10) + hidden + b"\0" + shown[10:]
    assert gzip.decompress(body) == form(part(value=b"good"))
    assert forms.starlette_fields(TYPE + b"\n" + body) == ((b"model", b"halted"),)
    async with limited(tmp_path) as world:
        assert (await world.ask(coded(b"gzip", body, FORM))).reason == "EG902"
        assert (await world.ask(coded(b"identity", form(part()), FORM))).status == 200


def bomb(coding):
    text = b'{"model": "good", "input": "' + b"a" * (16 * MIB) + b'"}'
    return gzip.compress(text) if coding == b"gzip" else streamed(text, 23)


bombs_and_endless_forms = pytest.mark.parametrize(
    ("coding", "start", "cause"),
    [
        (b"gzip", None, b"grows more than"),
        (b"zstd", None, b"grows more than"),
        (b"identity", part(b"x") * 1001, b"more than 1000 parts"),
        (b"identity", part()[:30] + b"x" * 5000, b"bytes of headers"),
        (b"identity", part(value=b"x" * 5000), b"more than 4096 bytes"),
    ],
    ids=["gzip", "zstd", "parts", "headers", "value"],
)


def unfinished(coding, start):
    headers = f"{FORM if start else JSON}Content-Encoding: {coding.decode()}\r\n"
    return chunked(start or bomb(coding), headers=headers)


@bombs_and_endless_forms
async def test_a_bomb_or_an_endless_form_is_denied_before_it_ends(tmp_path, coding, start, cause):
    sent = unfinished(coding, start)
    async with limited(tmp_path) as world:
        tracemalloc.start()
        try:
            response = await world.ask(sent)
            _, peak = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
        assert peak < 2 * MIB  # the window of zstd is not traced
        assert (response.reason, cause in response.body) == ("EG902", True)
        assert world.service.total_bytes == 0


async def test_an_unreadable_body_is_forwarded_as_it_came_if_nothing_is_limited(tmp_path):
    bodies = {
        b"zstd": bomb(b"zstd"),
        b"br": GOOD,
        b"identity": form(part(), part(), file(content=AUDIO)),
    }
    async with limited(tmp_path, None) as world:
        for coding, body in bodies.items():
            kind = FORM if coding == b"identity" else JSON
            assert (await world.ask(coded(coding, body, kind))).status == 200
        assert [seen.body for seen in world.service.received] == list(bodies.values())
        assert models(world) == [b""] * 3


@pytest.mark.parametrize("adapter", ADAPTERS)
async def test_external_authorization_reads_the_same_bodies(adapter):
    as_form = ((b"content-type", TYPE),)
    as_zstd = ((b"content-type", b"application/json"), (b"content-encoding", b"zstd"))
    async with answering() as servers:
        republish(servers.world, policy=with_sources(), partial_halts=HALT)
        for headers, body, verdict in (
            (as_form, form(file(content=AUDIO), part(value=b"good")), "permit"),
            (as_form, form(file(content=AUDIO), part(value=b"halted")), "EG902"),
            (as_zstd, COMPRESS[b"zstd"](GOOD), "permit"),
            (as_zstd, COMPRESS[b"zstd"](HALTED), "EG902"),
            (as_zstd, bomb(b"zstd"), "EG902"),
        ):
            reply = await servers.ask(adapter, Request(headers=headers, body=body))
            assert reply.verdict == verdict
        assert models(servers.world) == [b"good", b"halted", b"good", b"halted", b""]
