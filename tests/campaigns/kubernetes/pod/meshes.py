"""Stand-ins for service meshes: rules with the effect of theirs, and a TCP proxy with their user.

Source: the rules that istio-iptables, istio-cni (ambient mode) and linkerd2-proxy-init install.
"""

import asyncio
import socket
from contextlib import AsyncExitStack, asynccontextmanager, closing, suppress
from dataclasses import dataclass

from sidecar.gate.proxy.listener import original_destination
from tests.system.integration.test_intercept import user

_IP_TRANSPARENT = 19


@dataclass(frozen=True)
class Mesh:
    """How a mesh takes connections, and how its proxy connects to the service."""

    uid: int
    inbound: int
    outbound: int
    status: int
    rules: str
    sources: tuple[str, str] | None = None  # for IPv4 and IPv6
    mark: int = 0


def istio(uid=1337):
    return Mesh(uid, 15006, 15001, 15021, f"""
        nat -A PREROUTING -p tcp -m multiport --dports 15008,15020,15021,15090 -j RETURN
        nat -A PREROUTING -p tcp -j REDIRECT --to-ports 15006
        nat -A OUTPUT -o lo -s SOURCE -j RETURN
        nat -A OUTPUT -o lo ! -d LOCALHOST -p tcp -m owner --uid-owner {uid} -j REDIRECT --to 15006
        nat -A OUTPUT -o lo -j RETURN
        nat -A OUTPUT -m owner --uid-owner {uid} -j RETURN
        nat -A OUTPUT -p tcp -j REDIRECT --to-ports 15001
    """, ("127.0.0.6", "::6"))  # fmt: skip


ISTIO = istio()
LINKERD = Mesh(2102, 4143, 4140, 4191, """
    nat -A PREROUTING -p tcp -m multiport --dports 4190,4191,4567,4568 -j RETURN
    nat -A PREROUTING -p tcp -j REDIRECT --to-ports 4143
    nat -A OUTPUT -m owner --uid-owner 2102 -j RETURN
    nat -A OUTPUT -o lo -j RETURN
    nat -A OUTPUT -p tcp -j REDIRECT --to-ports 4140
""")  # fmt: skip
# This proxy connects with the address of its client. It runs as root, but root stands for the gate.
AMBIENT = Mesh(1, 15006, 15001, 15008, """
    mangle -A PREROUTING -m mark --mark 0x539/0xfff -j CONNMARK --set-xmark 0x111/0xfff
    mangle -A OUTPUT -m connmark --mark 0x111/0xfff -j CONNMARK --restore-mark
    nat -A PREROUTING -p tcp ! --dport 15008 -m mark ! --mark 0x539/0xfff -j REDIRECT --to 15006
    nat -A OUTPUT -m mark --mark 0x111/0xfff -j ACCEPT
    nat -A OUTPUT -o lo -j ACCEPT
    nat -A OUTPUT ! -d LOCALHOST -p tcp -m mark ! --mark 0x539/0xfff -j REDIRECT --to 15001
""", mark=0x539)  # fmt: skip


def install(net, mesh, variant="nft", skip_ports=""):
    """Install the rules for IPv4 and IPv6, with the nft or the legacy variant of iptables."""
    rules = mesh.rules.strip().splitlines()
    if skip_ports:
        rules.insert(0, f"nat -A PREROUTING -p tcp -m multiport --dports {skip_ports} -j RETURN")
    script = ["set -e"]
    for tool, source, localhost in (("ip", "127.0.0.6", "127.0.0.1"), ("ip6", "::6", "::1")):
        for rule in rules:
            text = rule.replace("SOURCE", source).replace("LOCALHOST", localhost)
            script.append(f"{tool}tables-{variant} -t {text}")
    if mesh.sources:
        script.append("ip address replace ::6/128 dev lo nodad")
    if mesh.mark:
        for version in ("-4", "-6"):
            script.append(f"ip {version} route replace local default dev lo table 100")
            script.append(f"ip {version} rule add fwmark 0x111/0xfff lookup 100 || true")
    net.gate.run("sh", "-c", "\n".join(script))


async def copy_both_ways(reader, writer, other):
    """Relay between a stream and a connected socket until one side closes."""
    other_reader, other_writer = await asyncio.open_connection(sock=other)

    async def copy(source, target):
        with suppress(OSError):
            while data := await source.read(65536):
                target.write(data)
        target.close()

    with closing(other_writer):
        await asyncio.gather(copy(reader, other_writer), copy(other_reader, writer))


@asynccontextmanager
async def relays(listeners, connect):
    """Relay each connection of these sockets to the socket that `connect` returns for it."""
    tasks = []

    async def relay(reader, writer):
        with suppress(OSError):
            await copy_both_ways(reader, writer, await connect(writer))

    def accept(reader, writer):
        tasks.append(asyncio.get_running_loop().create_task(relay(reader, writer)))
        tasks[-1].add_done_callback(lambda _: writer.close())

    async with AsyncExitStack() as servers:
        for sock in listeners:
            servers.callback((await asyncio.start_server(accept, sock=sock)).close)
        try:
            yield
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)


async def connected(sock, host, port):
    sock.settimeout(0)
    try:
        await asyncio.get_running_loop().sock_connect(sock, (host, port))
    except BaseException:
        sock.close()
        raise
    return sock


@asynccontextmanager
async def proxy(mesh, service_host=None):
    """Run the proxy, and yield the list of the ports for which it took connections from outside."""
    ports = []

    def new_socket(family):
        with user(mesh.uid):
            sock = socket.socket(family)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, mesh.mark)
        return sock

    async def connect(writer):
        wanted = original_destination(writer.get_extra_info("socket"))
        if wanted is None:
            raise ConnectionError  # the status port
        is_inbound = writer.get_extra_info("sockname")[1] == mesh.inbound
        host = service_host or wanted.host
        sock = new_socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
        if is_inbound:
            ports.append(wanted.port)
            if mesh.sources:
                sock.bind((mesh.sources[":" in host], 0))
            if mesh.mark:
                sock.setsockopt(socket.IPPROTO_IP, _IP_TRANSPARENT, 1)
                sock.bind((writer.get_extra_info("peername")[0].removeprefix("::ffff:"), 0))
        return await connected(sock, host, wanted.port)

    listeners = []
    for port in (mesh.inbound, mesh.outbound, mesh.status):
        listeners.append(sock := new_socket(socket.AF_INET6))
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind(("::", port))
    async with relays(listeners, connect):
        yield ports
