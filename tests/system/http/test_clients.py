"""Common clients and load balancers with default settings in front of the proxy."""

import asyncio
import re
import shutil
from asyncio.subprocess import DEVNULL, PIPE

import pytest

from tests.support.valkey import free_port
from tests.system.http.observe import behind, running

START_S = 25  # for a Java process on a busy machine
JAVA = """
import java.net.URI;
import java.net.http.*;

public class Ask {
    public static void main(String[] arguments) throws Exception {
        var client = HttpClient.newHttpClient();
        for (var body : new String[] {null, "abc"}) {
            var request = HttpRequest.newBuilder(URI.create(arguments[0]));
            if (body != null) request.POST(HttpRequest.BodyPublishers.ofString(body));
            var response = client.send(request.build(), HttpResponse.BodyHandlers.ofString());
            System.out.println(response.statusCode() + " " + response.body());
        }
    }
}
"""
HAPROXY = """
defaults
  mode http
  timeout connect 5s
  timeout client 5s
  timeout server 5s
  timeout check 5s  # otherwise one reply that takes longer than `inter` marks the gate as down
frontend clients
  bind {front}
  default_backend gate
backend gate
  option httpchk GET /health
  server gate {gate} check inter 20ms fall 1 rise 1000
"""
NGINX = """
daemon off;
pid {folder}/pid;
error_log {folder}/error.log;
events {{}}
http {{
  access_log off;
  client_body_temp_path {folder}/body;
  proxy_temp_path {folder}/proxy;
  fastcgi_temp_path {folder}/fastcgi;
  uwsgi_temp_path {folder}/uwsgi;
  scgi_temp_path {folder}/scgi;
  server {{
    listen {front};
    location / {{ proxy_pass http://{gate}; }}
    location /hostless {{ proxy_pass http://{gate}; proxy_set_header Host ""; }}
  }}
}}
"""


def program(name):
    """Return the path of a program, or skip the test with its name."""
    path = shutil.which(name) or shutil.which(name, path="/usr/sbin:/sbin")
    return path or pytest.skip(f"needs {name}")


async def output(*command):
    process = await asyncio.create_subprocess_exec(*map(str, command), stdout=PIPE, stderr=PIPE)
    async with asyncio.timeout(START_S):
        out, errors = await process.communicate()
    assert process.returncode == 0, errors.decode()
    return out.decode()


def address(world):
    return "{}:{}".format(*world.where)


async def test_curl_that_offers_http2_gets_http1():
    curl = program("curl")
    async with running() as world:
        url = f"http://{address(world)}/v1/x"
        assert await output(curl, "--http2", "-sS", "-d", "abc", url) == "ok"
        [seen] = behind(world).received
    assert (seen.value(b"upgrade"), seen.value(b"http2-settings")) == (None, None)
    assert seen.body == b"abc"


@pytest.mark.campaign
async def test_the_http_client_of_java_gets_http1(tmp_path):
    java = program("java")
    if "jdk.compiler" not in await output(java, "--list-modules"):
        pytest.skip("needs a JDK: java has no module jdk.compiler")
    (tmp_path / "Ask.java").write_text(JAVA)
    async with running(head_ms=0, idle_ms=0) as world:
        out = await output(java, tmp_path / "Ask.java", f"http://{address(world)}/v1/x")
        assert out.split("\n") == ["200 ok", "200 ok", ""]
        assert [seen.body for seen in behind(world).received] == [b"", b"abc"]


class Front:
    """A load balancer in front of the proxy.

    Args:
        command: The program and its arguments.
        port: The port on which it listens.
    """

    def __init__(self, command, port):
        self.command = command
        self.port = port

    async def __aenter__(self):
        self.process = await asyncio.create_subprocess_exec(
            *map(str, self.command), stdout=DEVNULL, stderr=PIPE
        )
        return self

    async def __aexit__(self, *_):
        self.process.terminate()
        await self.process.communicate()

    async def ask(self, path):
        """Send a request as soon as the load balancer listens, and return the status."""
        async with asyncio.timeout(START_S):
            while True:
                try:
                    reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
                    break
                except ConnectionRefusedError:
                    assert self.process.returncode is None
                    await asyncio.sleep(0.01)
            writer.write(f"GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n".encode())
            answer = await reader.read()
        writer.close()
        return int(re.match(rb"HTTP/1\.1 ([0-9]{3})", answer)[1])


async def test_haproxy_accepts_the_proxy_as_healthy_after_http_1_0_checks_without_host(tmp_path):
    haproxy, port = program("haproxy"), free_port()
    file = tmp_path / "haproxy.cfg"
    async with running() as world:
        file.write_text(HAPROXY.format(front=f"127.0.0.1:{port}", gate=address(world)))
        received = behind(world).received
        async with Front([haproxy, "-f", file], port) as front:
            async with asyncio.timeout(START_S):
                while len(received) < 3:  # the first failed check would time out here
                    await asyncio.sleep(0.01)
            assert await front.ask("/v1/x") == 200
        checks = [seen for seen in received if seen.target == b"/health"]
    assert len(checks) >= 3
    assert all(check.value(b"host") for check in checks)


async def test_nginx_with_default_settings_may_send_no_host(tmp_path):
    nginx, port = program("nginx"), free_port()
    file = tmp_path / "nginx.conf"
    async with running() as world:
        text = NGINX.format(folder=tmp_path, front=f"127.0.0.1:{port}", gate=address(world))
        file.write_text(text)
        async with Front([nginx, "-c", file], port) as front:
            assert await front.ask("/v1/x") == 200
            assert await front.ask("/hostless") == 200
