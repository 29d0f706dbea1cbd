"""nginx with default settings in front of the proxy. It speaks HTTP/1.0 to upstreams."""

import asyncio
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from tests.gate.proxy.streams import CHAT, STREAM_HEAD
from tests.gate.proxy.world import WAIT_S, Client, Received, World, running

NGINX = shutil.which("nginx") or "/usr/sbin/nginx"
pytestmark = pytest.mark.skipif(not Path(NGINX).exists(), reason="needs nginx")

CONFIG = """
daemon off; master_process off; pid {folder}/pid; error_log stderr crit;
events {{}}
http {{
  access_log off;
  client_body_temp_path {folder}/body; proxy_temp_path {folder}/proxy;
  fastcgi_temp_path {folder}/f; uwsgi_temp_path {folder}/u; scgi_temp_path {folder}/s;
  server {{
    listen unix:{folder}/front;
    location / {{ proxy_pass http://127.0.0.1:{port}; proxy_http_version 1.0; }}
  }}
}}
"""


@asynccontextmanager
async def nginx_client(world: World, folder: Path) -> AsyncIterator[Client]:
    """Yield a client of an nginx that forwards to the proxy."""
    (folder / "nginx.conf").write_text(CONFIG.format(folder=folder, port=world.where[1]))
    process = await asyncio.create_subprocess_exec(
        NGINX, "-c", str(folder / "nginx.conf"), "-p", str(folder)
    )
    try:
        async with asyncio.timeout(WAIT_S):
            while not (folder / "pid").exists():
                await asyncio.sleep(0.01)
        client = Client(*await asyncio.open_unix_connection(str(folder / "front")))
        try:
            yield client
        finally:
            await client.close()
    finally:
        process.terminate()
        await process.wait()


async def stream(received: Received, writer: asyncio.StreamWriter) -> None:
    writer.write(STREAM_HEAD + b"data: 1\n\n" * 2000)  # more than nginx buffers
    await asyncio.Event().wait()


async def test_nginx_detects_that_a_stream_was_cut_at_shutdown(tmp_path: Path) -> None:
    async with running() as world, nginx_client(world, tmp_path) as client:
        world.service.answer = stream
        client.send(CHAT)
        assert (await client.head())[0] == 200
        await client.chunk()
        await world.server.close()
        rest = await client.ended()
        assert not rest.endswith(b"0\r\n\r\n"), "the last chunk says that this is all"
        assert [end.kind for end in world.recorder.outcomes] == ["abort"]


async def test_a_disconnect_behind_nginx_aborts_the_upstream_request(
    tmp_path: Path,
) -> None:
    async with running() as world, nginx_client(world, tmp_path) as client:
        world.service.answer = stream
        client.send(CHAT)
        assert (await client.head())[0] == 200
        await client.close()
        await world.until(lambda: world.server.upstream_connections == 0)
        assert [end.kind for end in world.recorder.outcomes] == ["abort"]
