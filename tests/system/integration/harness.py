"""A real sidecar process between a real client and an upstream, with three real peers.

The authority is a `Hand`: it signs with the deterministic keys of the tests, so that a test can
decide exactly what each peer serves, even objects that no authority would sign. `tests/gate`
tests the real authority.

After every test, the fixture `world` checks the strongest invariant: the requests that reached the
upstream are exactly the permits in the journal that were not aborted.
"""

import asyncio
import json
import os
import signal
import subprocess
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import aiohttp
import msgspec
from aiohttp import web
from redis import Redis

from sidecar.core import canonical
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import NO_HALTS, OrderSet
from sidecar.core.peers import redis_keys
from sidecar.deployment.local_fleet import configuration
from sidecar.deployment.local_fleet.configuration import Timing
from sidecar.runtime.host import clock
from tests.support import builders
from tests.support.valkey import HOST, ValkeyServer
from tests.system.integration.covering import Covering  # noqa: TC001 - read where tests look
from tests.system.integration.forks import Forked, Forks

TTL_MS = 1_500  # of tests with the marker `short_lease`
LONG_TTL_MS = 60_000  # above LIMIT_S, so a test that waits for expiry without that marker fails
SKEW_MS = 200
BEAT_S = 0.1
LIMIT_S = 45.0  # for anything that a test waits for, on a busy machine

Mutation = Callable[[int, bytes], bytes | None]


class Hand:
    """Signs epochs and beats, and decides which peer gets what.

    Args:
        valkeys: The peers.
        ttl_ms: Life of leases.
        trust_changes: Fields of the trust document to replace.
    """

    def __init__(
        self, valkeys: tuple[ValkeyServer, ...], *, ttl_ms: int = LONG_TTL_MS, **trust_changes: Any
    ) -> None:
        self.ttl_ms = ttl_ms
        now = clock.now().wall
        limits = builders.trust_document.Limits(
            ttl_max_ms=ttl_ms, skew_max_ms=SKEW_MS, drift_ppm=2000
        )
        dated = {"issued_at": now - 1000, "expires": now + builders.DAY_MS, "limits": limits}
        self._trust_changes: dict[str, Any] = {**dated, **trust_changes}
        self.trust_raw = builders.trust_bytes(**self._trust_changes)
        self.trust = builders.trust_document.parse(self.trust_raw, now)
        self.valkeys = valkeys
        self.clients = [Redis(HOST, valkey.port, protocol=2) for valkey in valkeys]
        self.seq = 0
        self.number = 1  # of the beat key in use
        self.covering: Covering | None = None
        self.halts: OrderSet = NO_HALTS
        self.epoch: Epoch | None = None
        self.changes: dict[str, Any] = {}
        self.mutate: Mutation = lambda _, raw: raw
        self._task: asyncio.Task[None] | None = None

    def put(self, key: str, value: bytes, *peers: int) -> None:
        """Store a value on some peers, or on all if none is named."""
        for index in peers or range(len(self.clients)):
            self.clients[index].set(key, value)

    def put_epoch(
        self, policy: bytes = builders.POLICY, routes: bytes = builders.ROUTES, **changes: Any
    ) -> Epoch:
        """Sign the next epoch, store it with its blobs on all peers, and name it in later beats."""
        now = clock.now().wall
        dated = {"issued_at": now, "not_before": now - 60_000, "not_after": now + builders.DAY_MS}
        raw = builders.epoch_bytes(
            self.trust, self.epoch, policy_blob=policy, routes_blob=routes, **{**dated, **changes}
        )
        self.epoch = builders.open_epoch(raw, self.trust, now)
        self.put(redis_keys.epoch_key(self.trust.domain, self.epoch.sha256), raw)
        for blob in (policy, routes):
            self.put(redis_keys.blob_key(self.trust.domain, canonical.digest(blob)), blob)
        return self.epoch

    def put_order(self, raw: bytes, *peers: int) -> None:
        """Store a halt or clear on some peers, and name it in later beats."""
        order = builders.halt.open_order(raw, self.trust, clock.now().wall)
        self.halts = self.halts.union([order])
        for index in peers or range(len(self.clients)):
            self.clients[index].hset(
                redis_keys.halts_key(self.trust.domain), redis_keys.order_field(order.sha256), raw
            )

    def order(self, **changes: Any) -> bytes:
        """Sign a halt or clear with the current time."""
        return builders.order_bytes(self.trust, issued_at=clock.now().wall, **changes)

    def beat(self, epoch: Epoch | None = None, **changes: Any) -> bytes:
        """Sign the next beat for the current epoch."""
        current = epoch or self.epoch
        assert current is not None, "no epoch to vouch for"
        self.seq += 1
        fields = {
            "issued_at": clock.now().wall, "ttl_ms": self.ttl_ms, "interval_ms": 100,
            "seq": self.seq,
            "orders": self.halts, **changes,
        }  # fmt: skip
        return builders.beat_bytes(self.trust, current, **fields)

    def rotate(self, **changes: Any) -> builders.Trust:
        """Sign the next trust document, store it on all peers, and use it from now on."""
        link = {"version": self.trust.version + 1, "prev_sha256": self.trust.sha256}
        raw = builders.trust_bytes(**{**self._trust_changes, **changes, **link})
        self.trust = self.trust.open_successor(raw, clock.now().wall)
        self.put(redis_keys.trust_key(self.trust.domain, self.trust.version), raw)
        return self.trust

    @property
    def issuer(self) -> str:
        """ID of the current beat key."""
        return builders.signer(builders.Role.BEAT, self.number).key_id

    @property
    def beat_key(self) -> str:
        """Redis key of the beats that the current key signs."""
        return redis_keys.beat_key(self.trust.domain, self.issuer)

    def pulse(self) -> None:
        """Sign one beat and give it to every peer, altered by `mutate`."""
        cover = self.covering
        fleet = {} if cover is None else {"fleet": cover.look(self.clients, self.trust.domain)}
        raw = self.beat(**{"number": self.number, **fleet, **self.changes})
        if cover is not None:
            cover.prove(self.clients, redis_keys.proofs_key(self.trust.domain, self.issuer), raw)
        for index in range(len(self.clients)):
            altered = self.mutate(index, raw)
            if altered is not None:
                self.put(self.beat_key, altered, index)

    def start(self) -> None:
        """Publish ten beats per second in the background."""
        self._task = asyncio.get_running_loop().create_task(self._beat_on())

    async def stop(self) -> None:
        """Stop publishing beats."""
        task, self._task = self._task, None
        if task is not None:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)

    def close(self) -> None:
        """Close the connections."""
        for client in self.clients:
            client.close()

    async def _beat_on(self) -> None:
        while True:
            self.pulse()
            await asyncio.sleep(BEAT_S)


class Service:
    """An upstream with chat completions, which records the decision IDs of its requests."""

    def __init__(self) -> None:
        self.seen: list[str] = []
        self.exempt = 0
        self.requests: list[web.Request] = []
        self.port = 0
        self._runner: web.AppRunner | None = None

    async def start(self) -> None:
        app = web.Application()
        app.router.add_route("*", "/{rest:.*}", self.answer)
        self._runner = web.AppRunner(app, access_log=None, handler_cancellation=True)
        await self._runner.setup()
        await web.TCPSite(self._runner, HOST, 0).start()
        self.port = self._runner.addresses[0][1]

    async def close(self) -> None:
        assert self._runner is not None
        await self._runner.cleanup()

    async def answer(self, request: web.Request) -> web.StreamResponse:
        self.requests.append(request)
        decision = request.headers.get("x-epochgate-decision-id")
        if decision is None:
            self.exempt += 1
            return web.Response(text="ok")
        self.seen.append(decision)
        body = await request.json() if request.can_read_body else {}
        if body.get("stream"):
            return await self._stream(request, int(body.get("max_tokens", 5)))
        return web.json_response(
            {
                "id": "c1", "object": "chat.completion", "created": 0, "model": "m",
                "choices": [{
                    "index": 0, "finish_reason": "stop",
                    "message": {"role": "assistant", "content": "hello" * body.get("repeat", 1)},
                }],
                "usage": {"prompt_tokens": 1, "completion_tokens": 1, "total_tokens": 2},
            }
        )  # fmt: skip

    async def _stream(self, request: web.Request, count: int) -> web.StreamResponse:
        response = web.StreamResponse(headers={"Content-Type": "text/event-stream"})
        await response.prepare(request)
        for _ in range(count):
            chunk = {
                "id": "c1", "object": "chat.completion.chunk", "created": 0, "model": "m",
                "choices": [{"index": 0, "delta": {"content": "word "}, "finish_reason": None}],
            }  # fmt: skip
            await response.write(b"data: " + json.dumps(chunk).encode() + b"\n\n")
            await asyncio.sleep(0.02)
        await response.write(b"data: [DONE]\n\n")
        return response


class Sidecar:
    """The tested process.

    `program` is the command line for the interpreter. As long as it is the program itself, `forks`
    can start it without a new interpreter.

    Args:
        folder: Folder for configuration, state and log.
        hand: Signer of the trust document that the sidecar pins.
        changes: Values of `spec` to replace or add, with keys such as `sync__ttl`.
    """

    program: tuple[str, ...] = ("-m", "sidecar", "run", "sidecar")
    forks: Forks | None = None

    def __init__(self, folder: Path, hand: Hand, **changes: Any) -> None:
        self.folder = folder
        self._child: subprocess.Popen[bytes] | Forked | None = None
        self.inbound = self.status = 0
        (folder / "state").mkdir(parents=True)
        (folder / "trust.json").write_bytes(hand.trust_raw)
        peers = [
            {"id": f"p{index}", "url": f"redis://{HOST}:{valkey.port}/0"}
            for index, valkey in enumerate(hand.valkeys, start=1)
        ]
        timing = Timing(ttl=hand.ttl_ms, skew=SKEW_MS, poll=50, timeout=hand.ttl_ms // 10)
        spec = configuration.sidecar_spec("state", peers, timing, {
            "service": "chat", "trust": {"file": "trust.json"},
        })  # fmt: skip
        for path, value in changes.items():
            section, _, key = path.partition("__")
            spec = configuration.merge(spec, {section: {key: value} if key else value})
        configuration.write(folder / "sidecar.yaml", "SidecarConfig", "test", spec)

    @property
    def url(self) -> str:
        return f"http://{HOST}:{self.inbound}"

    @property
    def journal(self) -> Path:
        return self.folder / "state" / "audit"

    @property
    def pid(self) -> int:
        assert self._child is not None
        return self._child.pid

    def spawn(self) -> None:
        """Start the process without waiting for it."""
        arguments = [*self.program, "--config", str(self.folder / "sidecar.yaml")]
        with (self.folder / "log").open("ab") as log:
            if self.forks is not None and self.program is Sidecar.program:
                self._child = self.forks.start(arguments[2:], log)
                return
            self._child = subprocess.Popen(
                [sys.executable, *arguments],
                stdout=log, stderr=subprocess.STDOUT, stdin=subprocess.DEVNULL,
            )  # fmt: skip

    async def start(self) -> None:
        """Start the process and wait until it listens."""
        seen = len(self.lines())
        self.spawn()
        assert self._child is not None
        while True:
            for fact in self.facts(seen):
                if fact.get("event") == "status_listening":
                    self.status = int(str(fact["address"]).rpartition(":")[2])
                if fact.get("event") == "listening":
                    self.inbound = int(str(fact["address"]).rpartition(":")[2])
                    return
            assert self._child.poll() is None, self.output()
            await asyncio.sleep(0.01)

    def end(self, number: int = signal.SIGTERM) -> int:
        """End the process with a signal, and return its exit status."""
        child, self._child = self._child, None
        if child is None:
            return 0
        os.kill(child.pid, number)
        return child.wait(timeout=LIMIT_S)

    def wait(self) -> int:
        """Wait until the process ends by itself, and return its exit status."""
        child, self._child = self._child, None
        assert child is not None
        return child.wait(timeout=LIMIT_S)

    def output(self) -> str:
        return (self.folder / "log").read_text(errors="replace")

    def lines(self) -> list[str]:
        path = self.folder / "log"
        return path.read_text(errors="replace").splitlines() if path.exists() else []

    def facts(self, after: int = 0) -> Iterator[dict[str, object]]:
        for line in self.lines()[after:]:
            if line.startswith("{") and line.endswith("}"):
                yield json.loads(line)

    def records(self) -> list[dict[str, Any]]:
        """Return all records of the journal."""
        paths = sorted(self.journal.rglob("*.jsonl"))
        lines = [line for path in paths for line in path.read_bytes().splitlines()]
        return [msgspec.json.decode(line) for line in lines if line.startswith(b"{")]

    def permits(self) -> Counter[str]:
        """Count the decision IDs of permits under which a request was sent."""
        counts: Counter[str] = Counter()
        for line in self.records():
            if line["type"] == "decision" and line["decision"] == "permit":
                counts[line["decision_id"]] += 1
            if line["type"] == "outcome" and not line["sent"]:
                counts[line["decision_id"]] -= 1
        return +counts


class World:
    """A sidecar with its authority, upstream and client."""

    def __init__(
        self, hand: Hand, service: Service, sidecar: Sidecar, session: aiohttp.ClientSession
    ) -> None:
        self.hand = hand
        self.service = service
        self.sidecar = sidecar
        self.session = session

    @property
    def routes(self) -> bytes:
        return builders.routes_bytes(self.service.port)

    async def open(self) -> None:
        """Publish an epoch and beats, start the sidecar, and wait for the first permit."""
        if self.hand.epoch is None:
            self.hand.put_epoch(routes=self.routes)
        self.hand.pulse()
        self.hand.start()
        await self.sidecar.start()
        await self.until(200)

    async def ask(self, path: str = "/v1/chat/completions", **options: Any) -> tuple[int, str, Any]:
        """Send a POST request; return status, reason code and body."""
        options.setdefault("json", {"model": "m"})
        async with self.session.post(self.sidecar.url + path, **options) as response:
            body = await response.json(content_type=None)
            return response.status, response.headers.get("x-epochgate-reason", ""), body

    async def until(self, status: int, reason: str = "") -> Any:
        """Send requests until the expected response comes, and return its body."""
        async with asyncio.timeout(LIMIT_S):
            while True:
                answer = await self.ask()
                if answer[0] == status and reason in ("", answer[1]):
                    return answer[2]
                await asyncio.sleep(0.01)

    async def state(self) -> dict[str, Any]:
        """Return `/v1/state`."""
        async with self.session.get(f"http://{HOST}:{self.sidecar.status}/v1/state") as response:
            document: dict[str, Any] = await response.json()
            return document

    async def until_cause(self, code: str) -> dict[str, Any]:
        """Wait until the state contains a code as a reason, a cause, or the result of a peer."""
        async with asyncio.timeout(LIMIT_S):
            while True:
                state = await self.state()
                codes = [state["reason"], *state["causes"]]
                codes += [hold["reason"] for hold in state["holds"]]
                codes += [peer["result"] for peer in state.get("peers", {}).values()]
                if code in codes:
                    return state
                await asyncio.sleep(0.01)
