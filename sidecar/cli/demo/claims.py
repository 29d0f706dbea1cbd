"""The nine claims of the demo, each checked on a running fleet.

A check returns what was seen and the bound that it had to keep, or raises `BrokenError`. It reads
times from the signed beats on the peers and from the audit log, and compares the audit log with the
requests that the upstream received.
"""

import asyncio
import json
import signal
from collections import Counter
from collections.abc import Awaitable, Callable
from typing import Any

import aiohttp

from sidecar import clock
from sidecar.cli.demo.client import Client, Stream
from sidecar.cli.demo.fleet import TIMING, DemoFleet, clear, halt
from sidecar.cli.local_fleet.processes import paused
from sidecar.cli.output.console import CliError
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.peers import redis_keys

RECOVER_S = 5.0
LOAD_S = 1.0
LOAD_CLIENTS = 16
FORGE_S, FORGE_TRIES = 2.0, 3
REFUSALS = frozenset(("EG601", "EG802"))  # of a forged beat and of an old one
TOKENS = 12
OK, FORBIDDEN, UNAVAILABLE = 200, 403, 503

Check = Callable[[], Awaitable[tuple[str, str]]]


class BrokenError(Exception):
    """A claim does not hold; the message says what was seen instead."""


def expect(holds: object, otherwise: str) -> None:
    """Raise `BrokenError` with the text `otherwise` unless `holds` is true."""
    if not holds:
        raise BrokenError(otherwise)


class Claims:
    """The claims in order; each check leaves the fleet as the next one needs it.

    Args:
        fleet: A fleet of which everything but the sidecar is running.
        session: Session for all requests.
    """

    def __init__(self, fleet: DemoFleet, session: aiohttp.ClientSession) -> None:
        self._fleet = fleet
        self._session = session
        self._client = Client(session, fleet.sidecar.url)
        self._halt_id = ""
        self._old_beats: dict[str, bytes] = {}  # of the second claim, replayed for the fifth

    @property
    def all(self) -> tuple[tuple[str, Check], ...]:
        """Title and check of each claim."""
        return (
            ("gate opens, tokens stream", self.gate_opens),
            ("authority silent: denied at the deadline", self.silent_authority),
            ("authority back: recovers by itself", self.recovery),
            ("two of three peers gone: contained", self.lost_quorum),
            ("one peer forges and rolls back: ignored", self.forging_peer),
            ("new epoch: old route denied", self.new_policy),
            ("halt: running stream is cut", self.halt),
            ("clear needs its threshold", self.clear),
            ("kill -9 under load: no request without a record", self.crash),
        )

    async def gate_opens(self) -> tuple[str, str]:
        """Start the sidecar and stream a completion through it."""
        started = clock.now()
        self._fleet.sidecar.start()
        await asyncio.to_thread(self._fleet.sidecar.wait_until_listening)
        first = await self._client.until(OK, RECOVER_S)
        if first is None:
            answer = await self._client.ask()
            raise BrokenError(f"no permit; the last answer was {answer.status} {answer.reason}")
        stream = Stream()
        await self._client.stream(TOKENS, stream)
        expect(stream.done and stream.words == TOKENS, f"stream ended after {stream.words} words")
        start_ms = _elapsed_ms(started, first.got)
        return f"{TOKENS} of {TOKENS} tokens; first permit {start_ms} ms after start", "complete"

    async def silent_authority(self) -> tuple[str, str]:
        """Freeze the authority: every permit has to lie within the ttl of its last beat."""
        async with self._client.probing() as answers:
            await asyncio.sleep(0.5)
            self._fleet.authority.send(signal.SIGSTOP)
            await _wait(
                lambda: bool(answers) and answers[-1].status == UNAVAILABLE, TIMING.ttl / 1000 + 2
            )
        self._old_beats = self._fleet.peers[2].beats(self._fleet.domain)
        beat = self._fleet.newest_beat()
        if beat is None:
            raise BrokenError("no peer has a beat")
        reasons = {answer.reason for answer in answers if answer.status != OK}
        expect(reasons == {"EG102"}, f"expected EG102 only, saw {sorted(reasons)}")
        permits = (record for record in self._decisions() if record["decision"] == "permit")
        last_ms = max(record["ts"] for record in permits) - beat.issued_at
        expect(last_ms < TIMING.ttl, f"a request was permitted {last_ms} ms after the last beat")
        return (
            f"EG102; last permit {last_ms} ms after the last beat",
            f"< {TIMING.ttl} ms (ttl {TIMING.ttl}, of it {TIMING.skew} kept for clock error)",
        )

    async def recovery(self) -> tuple[str, str]:
        """Resume the authority."""
        resumed = clock.now()
        self._fleet.authority.send(signal.SIGCONT)
        answer = await self._client.until(OK, RECOVER_S)
        if answer is None:
            raise BrokenError(f"still denied after {RECOVER_S} s")
        return f"permitted {_elapsed_ms(resumed, answer.got)} ms later", "by itself"

    async def lost_quorum(self) -> tuple[str, str]:
        """Freeze two peers: the beats of the third do not suffice."""
        with paused(*self._fleet.peers[:2]):
            limit_s = TIMING.ttl / 1000 + 2
            causes = await self._wait_for_cause("EG801", limit_s)
            answer = await self._client.until(UNAVAILABLE, limit_s)
            expect(answer, "still permitted with one peer of three")
            expect("EG801" in causes, f"causes are {causes}")
        expect(await self._client.until(OK, RECOVER_S), "did not recover")
        return f"EG102 because of {', '.join(causes)}; recovered", "quorum 2 of 3"

    async def forging_peer(self) -> tuple[str, str]:
        """Overwrite the beat of one peer, in turn with a forged one and with an old one."""
        before, counts = await self._peer_results("p3"), Counter[str]()
        async with self._client.probing() as answers:
            # It is a matter of chance which of the two beats a round of the sidecar meets.
            for _ in range(FORGE_TRIES):
                await self._forge_beats()
                counts = await self._peer_results("p3") - before
                if counts.keys() >= REFUSALS:
                    break
        refused = {code: count for code, count in counts.items() if code.startswith("EG")}
        expect(refused.keys() >= REFUSALS, f"refused beats by reason: {refused}")
        denied = [answer for answer in answers if answer.status != OK]
        expect(not denied, f"{len(denied)} of {len(answers)} requests were denied")
        reasons = ", ".join(f"{code} x{count}" for code, count in sorted(refused.items()))
        return f"{len(answers)} of {len(answers)} permitted; peer p3: {reasons}", "0 denied"

    async def new_policy(self) -> tuple[str, str]:
        """Issue an epoch whose policy no longer permits listing models."""
        before = await self._client.ask("GET", "/v1/models")
        expect(before.status == OK, "the route was not open")
        started = clock.now()
        issue = self._fleet.issue_command(
            "policy-2.yaml", "--activation", "immediate", "--reason", "models are not listed"
        )
        await asyncio.to_thread(self._fleet.command, *issue)
        async with asyncio.timeout(RECOVER_S):
            while (answer := await self._client.ask("GET", "/v1/models")).reason != "EG204":
                pass
        expect(answer.status == FORBIDDEN, f"status was {answer.status}")
        expect(await self._client.until(OK, RECOVER_S), "the other route is closed too")
        spent_ms = _elapsed_ms(started, answer.got)
        return f"403 EG204 {spent_ms} ms after the command began; chat goes on", "403"

    async def halt(self) -> tuple[str, str]:
        """Sign a halt while a long completion streams."""
        stream = Stream()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._client.stream(10_000, stream))
            await stream.first.wait()
            self._halt_id = await asyncio.to_thread(halt, self._fleet, "demo")
        assert stream.ended is not None
        expect(not stream.done and stream.words, "the stream was not cut")
        expect(
            "EG901" in stream.error,
            f"the last event of the stream contains the error {stream.error!r}",
        )
        answer = await self._client.ask()
        expect(answer.reason == "EG901", f"a new request got {answer.status} {answer.reason}")
        signed_ms = (await self._state())["halts"][0]["issued_at"]
        cut_ms = stream.ended.wall - signed_ms
        return f"cut after {stream.words} tokens, {cut_ms} ms after the signature", "no [DONE]"

    async def clear(self) -> tuple[str, str]:
        """Clear the halt: one resume key is refused, two suffice."""
        try:
            await asyncio.to_thread(clear, self._fleet, self._halt_id, 1)
        except CliError as error:
            expect(error.message, "one key was refused without a message")
        else:
            raise BrokenError("one key of two was enough")
        expect((await self._client.ask()).reason == "EG901", "not halted any more")
        await asyncio.to_thread(clear, self._fleet, self._halt_id, 2)
        expect(await self._client.until(OK, RECOVER_S), "still halted")
        return "1 key refused, 2 keys: running again", "2 of 3 keys"

    async def crash(self) -> tuple[str, str]:
        """Kill the sidecar under load, and compare its audit log with the upstream."""
        sidecar = self._fleet.sidecar
        async with asyncio.TaskGroup() as tasks:
            clients = [tasks.create_task(self._send_requests()) for _ in range(LOAD_CLIENTS)]
            await asyncio.sleep(LOAD_S)
            sidecar.end()
            for client in clients:
                client.cancel()
        sidecar.start()
        await asyncio.to_thread(sidecar.wait_until_listening)
        expect(await self._client.until(OK, RECOVER_S), "did not come back")
        sidecar.end(signal.SIGTERM)
        await asyncio.to_thread(self._fleet.command, "audit", "verify", "sidecar/audit")
        public = ("--url", self._fleet.public_url, "--config", "authority.yaml")
        await asyncio.to_thread(self._fleet.command, "governance", "verify", *public)
        received = Counter(self._fleet.received.read_text().split())
        permits = {
            record["decision_id"] for record in self._decisions() if record["decision"] == "permit"
        }
        missing = received.keys() - permits
        twice = [decision for decision, count in received.items() if count > 1]
        expect(not missing, f"{len(missing)} requests reached the upstream without a record")
        expect(not twice, f"{len(twice)} permits were used twice")
        total = sum(received.values())
        return f"{total} requests reached the upstream, all recorded; both logs verified", "0"

    async def _send_requests(self) -> None:
        while (await self._client.ask()).status:
            pass

    async def _forge_beats(self) -> None:
        peer = self._fleet.peers[2]
        deadline = clock.now().boot + int(FORGE_S * 1e9)
        is_forged = True
        while clock.now().boot < deadline:
            for key, raw in self._old_beats.items():
                value = _change_signature(raw) if is_forged else raw
                await asyncio.to_thread(peer.put, key, value)
                # While the short form of the real beat is there, the sidecar reads only that.
                short_key = redis_keys.short_beat_key(self._fleet.domain, key.rpartition(":")[2])
                await asyncio.to_thread(peer.delete, short_key)
            is_forged = not is_forged
            await asyncio.sleep(0.02)

    async def _state(self) -> dict[str, Any]:
        url = self._fleet.sidecar.status_url + "/v1/state"
        async with self._session.get(url) as response:
            state: dict[str, Any] = await response.json()
            return state

    async def _wait_for_cause(self, code: str, limit_s: float) -> list[str]:
        """Return the causes. A short lease can end before a round has failed and named one."""
        deadline = clock.now().boot + int(limit_s * 1e9)
        while True:
            causes: list[str] = (await self._state())["causes"]
            if code in causes or clock.now().boot >= deadline:
                return causes
            await asyncio.sleep(0.02)

    async def _peer_results(self, peer: str) -> Counter[str]:
        """Return how often the sidecar got each result from a peer."""
        async with self._session.get(self._fleet.sidecar.status_url + "/metrics") as response:
            text = await response.text()
        results: Counter[str] = Counter()
        for line in text.splitlines():
            if line.startswith("epochgate_peer_reads_total{") and f'peer="{peer}"' in line:
                result = line.partition('result="')[2].partition('"')[0]
                results[result] = int(float(line.rpartition(" ")[2]))
        return results

    def _decisions(self) -> list[dict[str, Any]]:
        """Return the decisions in the audit log."""
        paths = sorted(self._fleet.journal.glob("*.jsonl"))
        lines = (line for path in paths for line in path.read_bytes().splitlines())
        records = (json.loads(line) for line in lines if line.startswith(b"{"))
        return [record for record in records if record["type"] == "decision"]


async def _wait(is_ready: Callable[[], bool], limit_s: float) -> None:
    try:
        async with asyncio.timeout(limit_s):
            while not is_ready():  # noqa: ASYNC110 - another process: no event to wait for
                await asyncio.sleep(0.01)
    except TimeoutError:
        raise BrokenError(f"nothing happened within {limit_s:.1f} s") from None


def _elapsed_ms(start: Now, end: Now) -> int:
    return (end.boot - start.boot) // NS_PER_MS


def _change_signature(raw: bytes) -> bytes:
    """Return the envelope with one letter of its signature changed."""
    at = raw.index(b'"sig":"') + 20
    other = b"A" if raw[at : at + 1] != b"A" else b"B"
    return raw[:at] + other + raw[at + 1 :]
