"""Differential fuzzing of requests: what the proxy forwards is sent to other HTTP servers.

    python -m tests.system.fuzz.differential [--seconds N] [--seed N]      `make fuzz-differential`

The fuzzer sends mutated requests through the real data plane. Three checks follow:

1. A strict reader parses what reached the upstream. These have to be exactly the permitted
requests, in the same order.
2. Each server gets the forwarded bytes, and has to see the same requests: method, target, headers
and body. A request appended by the fuzzer shows where the server thinks that they end.
3. A server may refuse a request with a 4xx and close the connection. Then it has to have seen a
beginning of the list, and nothing else. Refusals are counted and named.

`answers.py` does the same for responses.

Source: the idea of comparing servers is that of http-garden.
"""

import argparse
import asyncio
import base64
import hashlib
import json
import random
import sys
import time
from collections import Counter
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any, cast

from sidecar.core.decision.gate import Permit
from tests.gate.proxy.world import World, decision_id
from tests.support.paths import ROOT
from tests.system.fuzz import answers, servers
from tests.system.fuzz.mutate import request
from tests.system.fuzz.tap import Disagreement, Tap, cut_up, settled, tapped

SENTINEL = b"GET /sentinel HTTP/1.1\r\nhost: sentinel\r\nconnection: close\r\n\r\n"
WAIT_S = 20  # for a server on a busy machine; only a server that waits for more bytes needs so long
EXEMPT = (b"GET", b"/health"), (b"HEAD", b"/health")
SEEDS = (
    b"GET /a?b=c HTTP/1.1\r\nHost: a\r\nX-A: b\r\nx-a: c\r\n\r\n",
    b"POST /b HTTP/1.1\r\nHost: a:80\r\nContent-Length: 5\r\n\r\nhello",
    b"PUT /c HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3;x\r\nabc\r\n2\r\nde\r\n"
    b"0\r\nX-T: u\r\n\r\n",
    b"HEAD /d HTTP/1.1\r\nHost: a\r\n\r\n",
    b"POST /e HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n1",
    b"OPTIONS /f HTTP/1.1\r\nHost: [::1]:8080\r\nContent-Length: 0\r\n\r\n",
    b"DELETE http://a/g HTTP/1.1\r\nHost: a\r\nConnection: x-y, keep-alive\r\nX-Y: z\r\n\r\n",
    b"GET /h HTTP/1.0\r\nHost: a\r\nConnection: keep-alive\r\n\r\n",
    b"GET /?x={|}^`[]~!$&'()*+,;=:@/?%2f%25%7f HTTP/1.1\r\nHost: a_b-c.~d:0080\r\n\r\n",
    b"GET /health HTTP/1.1\r\nHost: a\r\n\r\n",
    b"PATCH /i HTTP/1.1\r\nHost: a\r\nContent-Type: text/plain\r\nCookie: a=b\r\n"
    b"Content-Length: 30\r\n\r\nGET /x HTTP/1.1\r\nHost: a\r\n\r\n--",
)


@dataclass(frozen=True, slots=True)
class Meant:
    """A forwarded request. Header names are in lower case, and framing headers are included."""

    method: bytes
    target: bytes
    headers: tuple[tuple[bytes, bytes], ...]
    body: bytes


def read_forwarded(raw: bytes) -> tuple[list[Meant], bytes]:
    """Parse requests strictly. Also return the bytes that complete the last one.

    The client may have disconnected within a body. These bytes save the servers from waiting for
    it.
    """
    found: list[Meant] = []
    missing = b""
    while raw:
        head, blank, raw = raw.partition(b"\r\n\r\n")
        assert blank, "a head that does not end"
        first, *lines = head.split(b"\r\n")
        method, target, version = first.split(b" ")
        assert version == b"HTTP/1.1"
        headers = tuple((line.partition(b": ")[0], line.partition(b": ")[2]) for line in lines)
        framing = dict(headers)
        body, raw, missing = _body(framing, raw)
        found.append(Meant(method, target, headers, body))
    return found, missing


def _body(framing: dict[bytes, bytes], raw: bytes) -> tuple[bytes, bytes, bytes]:
    if framing.get(b"transfer-encoding") != b"chunked":
        size = int(framing.get(b"content-length", b"0"))
        missing = b"A" * (size - len(raw))
        return raw[:size] + missing, raw[size:], missing
    body = b""
    while raw:
        line, _, raw = raw.partition(b"\r\n")
        size = int(line, 16)
        body += raw[:size]
        assert raw[size : size + 2] == b"\r\n"
        raw = raw[size + 2 :]
        if not size:
            return body, raw, b""
    return body, raw, b"0\r\n\r\n"


@dataclass
class Tally:
    """The counts of a run."""

    cases: int = 0
    forwarded: int = 0
    connections: int = 0
    mutations: Counter[str] = field(default_factory=Counter)
    refused: Counter[str] = field(default_factory=Counter)
    refusals: dict[str, bytes] = field(default_factory=dict)


async def forwarded(world: World, tap: Tap, pieces: Sequence[bytes]) -> tuple[list[bytes], int]:
    """Return what the proxy sends to the upstream for these client bytes, by connection.

    The second result is the number of exchanges that the client left unfinished, 0 or 1.
    """
    client = await world.connect()
    for piece in pieces:
        client.send(piece)
        await settled(world)
    unfinished = world.server.in_flight
    client.reset()  # the proxy may wait for a normal close, and this clock stands still
    world.clients.remove(client)
    await world.until(lambda: not world.server.connections)
    await world.until(lambda: tap.open == world.server.upstream_connections)
    return tap.take(), unfinished


def permitted(world: World) -> Counter[tuple[bytes, bytes]]:
    """Return method and target of each permitted request. Exempt requests are not recorded."""
    return Counter(
        (head.method, head.target)
        for decision, head, _ in world.recorder.decisions
        if isinstance(decision, Permit) and head is not None
    )


@dataclass(frozen=True, slots=True)
class View:
    """What a server made of some bytes.

    Attributes:
        requests: The requests that it saw.
        refused: The 4xx status with which it closed the connection, or 0.
        waits: Whether it keeps the connection open, as if more bytes had to come.
    """

    requests: tuple[dict[str, Any], ...]
    refused: int = 0
    waits: bool = False


async def ask(port: int, raw: bytes) -> View:
    """Send bytes to a server and read its responses until the end."""
    reader, writer = await asyncio.open_connection(servers.HERE, port)
    said, waits = b"", True
    try:
        writer.write(raw)
        async with asyncio.timeout(WAIT_S):
            while piece := await reader.read(65536):
                said += piece
        waits = False
    except TimeoutError:
        pass  # checked together with the rest
    finally:
        writer.transport.abort()
    found: list[dict[str, Any]] = []
    while said:
        head, _, said = said.partition(b"\r\n\r\n")
        status = int(head.split(b" ")[1])
        if status >= 400:
            return View(tuple(found), status)
        if status == 200:
            found.append(_seen(head))
    return View(tuple(found), waits=waits)


def _seen(head: bytes) -> dict[str, Any]:
    for line in head.split(b"\r\n")[1:]:
        name, _, value = line.partition(b": ")
        if name.lower() == b"x-seen":
            return dict(json.loads(base64.b64decode(value)))
        if name.lower() == b"x-nginx":
            method, target, host = value.decode("latin-1").split(" ")
            return {"method": method, "target": target, "host": host}
    raise Disagreement(f"an answer that says nothing: {head!r}")


def differs(meant: Meant, view: dict[str, Any]) -> str | None:
    """Return how a server's view of a request differs, or None."""
    if view["method"].encode("latin-1") != meant.method:
        return "method"
    # ASGI doesn't distinguish an empty query from a missing one.
    if view["target"].encode("latin-1").removesuffix(b"?") != meant.target.removesuffix(b"?"):
        return "target"
    if "host" in view:
        return None if view["host"].encode("latin-1") == dict(meant.headers)[b"host"] else "host"
    if view["size"] != len(meant.body):
        return "size of the body"
    if view["sha256"] != hashlib.sha256(meant.body).hexdigest():
        return "body"
    if view["headers"] is not None:
        lines = [
            (name.encode("latin-1"), value.encode("latin-1")) for name, value in view["headers"]
        ]
        if sorted(lines) != sorted(meant.headers):
            return "headers"
    return None


def judge(name: str, meant: Sequence[Meant], view: View, tally: Tally, raw: bytes) -> None:
    """Raise an error if a server saw other requests, or refused one after seeing others."""
    for index, seen in enumerate(view.requests):
        if index >= len(meant):
            raise Disagreement(f"{name} saw one request more: {seen}")
        wrong = differs(meant[index], seen)
        if wrong is not None:
            raise Disagreement(f"{name} saw another {wrong} in request {index}: {seen}")
    if view.refused:
        tally.refused[f"{name} {view.refused}"] += 1
        tally.refusals.setdefault(f"{name} {view.refused}", raw)
    elif view.waits:
        raise Disagreement(f"{name} waits for more")
    elif len(view.requests) < len(meant):
        raise Disagreement(f"{name} saw {len(view.requests)} requests of {len(meant)}")


async def compare(ports: dict[str, int], raw: bytes, tally: Tally) -> list[Meant]:
    """Send the forwarded bytes to every server. Return the requests that they had to see."""
    meant, missing = read_forwarded(raw)
    last, _ = read_forwarded(SENTINEL)
    whole = raw + missing + SENTINEL
    views = await asyncio.gather(*(ask(port, whole) for port in ports.values()))
    try:
        for name, view in zip(ports, views, strict=True):
            judge(name, [*meant, *last], view, tally, raw)
    except Disagreement as error:
        seen = "\n".join(f"  {name}: {view}" for name, view in zip(ports, views, strict=True))
        raise Disagreement(f"{error}\nforwarded: {whole!r}\nmeant: {meant}\n{seen}") from None
    return meant


async def case(
    world: World, tap: Tap, ports: dict[str, int], pieces: Sequence[bytes], tally: Tally
) -> None:
    """Run one case, from the client's bytes to every server."""
    for kept in (world.recorder.decisions, world.recorder.outcomes, tap.received):
        kept.clear()
    raws, unfinished = await forwarded(world, tap, pieces)
    reached: Counter[tuple[bytes, bytes]] = Counter()
    for raw in raws:
        meant = await compare(ports, raw, tally)
        reached.update((one.method, one.target) for one in meant)
        tally.forwarded += len(meant)
    tally.cases += 1
    tally.connections += len(raws)
    recorded = Counter({one: times for one, times in reached.items() if one not in EXEMPT})
    permits = permitted(world)
    if not recorded <= permits:
        raise Disagreement(f"reached the service: {recorded}, permitted: {permits}")
    # A permit can be aborted before any byte was written, and unread bytes are lost with the
    # connection of a client that disconnected. Other permitted requests have to reach the upstream.
    unseen = permits - recorded - taken_back(world)
    if unseen.total() > unfinished:
        raise Disagreement(f"permitted and never seen: {unseen}")


def taken_back(world: World) -> Counter[tuple[bytes, bytes]]:
    """Return the number of permits of which nothing was written."""
    unsent = {ended.decision_id for ended in world.recorder.outcomes if not ended.sent}
    return Counter(
        (head.method, head.target)
        for number, (_, head, _) in enumerate(world.recorder.decisions)
        if head is not None and decision_id(number) in unsent
    )


async def run(ports: dict[str, int], seed: int, goes_on: Callable[[int], bool]) -> Tally:
    """Run one case after the other while `goes_on(number)` is true. An error names its case."""
    rng, tally = random.Random(seed), Tally()
    async with tapped() as (world, tap):
        number = 0
        while goes_on(number):
            base = rng.choice(SEEDS)
            data, mutation = request(rng, base, SEEDS)
            pieces = cut_up(rng, data)
            number += 1
            tally.mutations.update(mutation.split("+"))
            try:
                await case(world, tap, ports, pieces, tally)
            except Disagreement as error:
                detail = f"case {number} of seed {seed}, {mutation}\nsent: {pieces}\n{error}"
                raise Disagreement(detail) from None
    return tally


@asynccontextmanager
async def serving(names: Sequence[str]) -> AsyncIterator[dict[str, int]]:
    """Start servers by name, each in a process, and yield their ports."""
    processes = [await _start(name) for name in names]
    try:
        ports = [
            int(await cast("asyncio.StreamReader", one.stdout).readline()) for one in processes
        ]
        yield dict(zip(names, ports, strict=True))
    finally:
        for process in processes:
            cast("asyncio.StreamWriter", process.stdin).close()
            await process.wait()


async def _start(name: str) -> asyncio.subprocess.Process:
    return await asyncio.create_subprocess_exec(
        sys.executable, "-m", "tests.system.fuzz.servers", name, cwd=ROOT,
        stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE,
    )  # fmt: skip


def report(tally: Tally, names: Sequence[str]) -> str:
    """Return a summary of a run."""
    lines = [
        f"{tally.cases:,} cases, {tally.forwarded:,} requests forwarded on"
        f" {tally.connections:,} connections, each read by {len(names)}: {', '.join(names)}",
        "mutations: "
        + ", ".join(f"{name} {times}" for name, times in tally.mutations.most_common()),
        "disagreements: 0",
        f"refusals (4xx, nothing misread): {sum(tally.refused.values())}",
    ]
    lines += [
        f"  {name}: {times}, for example {tally.refusals[name][:300]!r}"
        for name, times in tally.refused.most_common()
    ]
    return "\n".join(lines)


def main(words: list[str]) -> int:
    """Return exit code 0 if all servers agreed, and 1 if not."""
    parser = argparse.ArgumentParser(prog="python -m tests.system.fuzz.differential")
    parser.add_argument("--seconds", type=int, default=60)
    parser.add_argument("--seed", type=int, default=None)
    said = parser.parse_args(words)
    seed = random.randrange(2**32) if said.seed is None else said.seed
    absent = servers.missing()
    names = [name for name in servers.RUN if name not in absent]
    sys.stdout.write(f"seed {seed}; not installed: {', '.join(absent) or 'none'}\n")
    try:
        asyncio.run(both(names, seed, said.seconds))
    except Disagreement as error:
        sys.stdout.write(f"DISAGREEMENT: {error}\n")
        return 1
    return 0


async def both(names: Sequence[str], seed: int, seconds: float) -> None:
    """Fuzz requests for three quarters of the time, and responses for the rest."""
    began = time.monotonic()
    async with serving(names) as ports:
        tally = await run(ports, seed, lambda _: time.monotonic() - began < seconds * 0.75)
    sys.stdout.write(report(tally, names) + "\n")
    told = await answers.run(seed, lambda _: time.monotonic() - began < seconds)
    sys.stdout.write(
        f"\n{told.cases:,} answers of a service mutated, {told.responses:,} responses received,"
        f" each read by 3: h11, the standard library, our own\n"
        f"disagreements: 0\n{told.refused:,} answers refused, {told.cut:,} responses cut\n"
    )


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
