"""The nine claims of the demo, each checked on a running fleet.

A check returns what was seen and the bound that it had to keep, or raises one of the errors in
`verdict.py`. It reads times from the signed beats on the peers and from the audit log, and compares
the audit log with the requests that the upstream received.
"""

import asyncio
import contextlib
import json
import signal
from collections import Counter
from collections.abc import Callable
from typing import Any

import aiohttp

from sidecar import terminal
from sidecar.core.instant import NS_PER_MS, Now, boot_after
from sidecar.core.peers import redis_keys
from sidecar.deployment.demo.client import Answer, Client, Stream, background
from sidecar.deployment.demo.fleet import TIMING, DemoFleet, clear, halt
from sidecar.deployment.demo.stall_watch import StallWatch
from sidecar.deployment.demo.verdict import BrokenError, Check, UnmetError, expect, expect_in_time
from sidecar.deployment.local_fleet.fleet import CommandError, read_beat
from sidecar.runtime.host import clock

RECOVER_S = 5.0
CLOSE_S = TIMING.ttl / 1000 + 2
LOAD_S = 1.0
LOAD_CLIENTS = 16
FORGE_S, FORGE_TRIES = 2.0, 3
REFUSALS = frozenset(("EG601", "EG802"))  # of a forged beat and of an old one
TOKENS = 12
OK, FORBIDDEN, UNAVAILABLE = 200, 403, 503


class Claims:
    """The claims in order. Each check first restores what it needs, so that it can be repeated.

    Args:
        fleet: A fleet of which everything but the sidecar is running.
        session: Session for all requests.
        watch: Has to know which pauses are intended.
    """

    def __init__(self, fleet: DemoFleet, session: aiohttp.ClientSession, watch: StallWatch) -> None:
        self._fleet = fleet
        self._session = session
        self._watch = watch
        self._client = Client(session, fleet.sidecar.url)
        self._sidecar_started: Now | None = None
        self._issue_started: Now | None = None
        self._halt_id = ""  # of a halt that nobody has tried to clear with enough keys
        self._cleared: set[str] = set()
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
        started = self._sidecar_started = self._sidecar_started or clock.now()
        await self._start_sidecar()
        first = await self._wait_for_permit("no permit")
        stream = Stream()
        await self._client.stream(TOKENS, stream)
        is_complete = stream.done and stream.words == TOKENS
        expect_in_time(is_complete, f"stream ended after {stream.words} words")
        start_ms = _elapsed_ms(started, first.got)
        return f"{TOKENS} of {TOKENS} tokens; first permit {start_ms} ms after start", "complete"

    async def silent_authority(self) -> tuple[str, str]:
        """Freeze the authority: every permit has to lie within the ttl of its last beat."""
        await self._open_gate()
        async with self._client.probing() as answers:
            await asyncio.sleep(0.5)
            expect_in_time(answers and answers[-1].status == OK, "the gate did not stay open")
            self._watch.pause(self._fleet.authority)
            await _wait(lambda: answers[-1].status == UNAVAILABLE, CLOSE_S)
        # The log is read first, so that no permit in it rests on a beat that we have not seen.
        permits = [record for record in self._decisions() if record["decision"] == "permit"]
        beats = [peer.beats(self._fleet.domain) for peer in self._fleet.peers]
        expect_in_time(all(beats), "a peer returned no beat")
        self._old_beats = beats[2]
        last_beat_ms = max(read_beat(raw).issued_at for one in beats for raw in one.values())
        expect(permits, "requests were permitted, but the audit log has no permit")
        last_ms = max(record["ts"] for record in permits) - last_beat_ms
        expect(last_ms < TIMING.ttl, f"a request was permitted {last_ms} ms after the last beat")
        reasons = {answer.reason for answer in answers if answer.status != OK}
        expect_in_time(reasons == {"EG102"}, f"expected EG102 only, saw {sorted(reasons)}")
        return (
            f"EG102; last permit {last_ms} ms after the last beat",
            f"< {TIMING.ttl} ms (ttl {TIMING.ttl}, of it {TIMING.skew} kept for clock error)",
        )

    async def recovery(self) -> tuple[str, str]:
        """Resume the authority."""
        self._watch.pause(self._fleet.authority)  # it runs only if this check is repeated
        expect_in_time(await self._client.until(UNAVAILABLE, CLOSE_S), "the gate did not close")
        resumed = clock.now()
        self._watch.resume(self._fleet.authority)
        answer = await self._wait_for_permit(f"still denied after {RECOVER_S} s")
        return f"permitted {_elapsed_ms(resumed, answer.got)} ms later", "by itself"

    async def lost_quorum(self) -> tuple[str, str]:
        """Freeze two peers: the beats of the third do not suffice."""
        await self._open_gate()
        self._watch.pause(*self._fleet.peers[:2])
        frozen = clock.now()
        try:
            causes = await self._wait_for_cause("EG801", CLOSE_S)
            if await self._client.until(UNAVAILABLE, CLOSE_S) is None:
                is_open = await self._permits_after_lease(frozen) and not self._watch.was_resumed
                expect(not is_open, "still permitted with one peer of three")
                raise UnmetError("no denial arrived")
            expect_in_time("EG801" in causes, f"causes are {causes}")
        finally:
            self._watch.resume(*self._fleet.peers[:2])
        await self._wait_for_permit("did not recover")
        return f"EG102 because of {', '.join(causes)}; recovered", "quorum 2 of 3"

    async def forging_peer(self) -> tuple[str, str]:
        """Overwrite the beat of one peer, in turn with a forged one and with an old one."""
        await self._open_gate()
        before, counts = await self._peer_results("p3"), Counter[str]()
        async with self._client.probing() as answers:
            # It is a matter of chance which of the two beats a round of the sidecar meets.
            for _ in range(FORGE_TRIES):
                await self._forge_beats()
                counts = await self._peer_results("p3") - before
                if counts.keys() >= REFUSALS:
                    break
        refused = {code: count for code, count in counts.items() if code.startswith("EG")}
        expect_in_time(refused.keys() >= REFUSALS, f"refused beats by reason: {refused}")
        expect_in_time(answers, "no request was answered")
        denied = [answer for answer in answers if answer.status != OK]
        expect_in_time(not denied, f"{len(denied)} of {len(answers)} requests were denied")
        reasons = ", ".join(f"{code} x{count}" for code, count in sorted(refused.items()))
        return f"{len(answers)} of {len(answers)} permitted; peer p3: {reasons}", "0 denied"

    async def new_policy(self) -> tuple[str, str]:
        """Issue an epoch whose policy no longer permits listing models."""
        await self._open_gate()
        before = await self._client.ask("GET", "/v1/models")
        if self._issue_started is None:
            expect_in_time(before.status == OK, "the route was not open")
            self._issue_started = clock.now()
        if before.reason != "EG204":  # otherwise an earlier attempt has issued the epoch
            issue = self._fleet.issue_command(
                "policy-2.yaml", "--activation", "immediate", "--reason", "models are not listed"
            )
            await asyncio.to_thread(self._fleet.command, *issue)
        deadline = boot_after(clock.now().boot, int(RECOVER_S * 1000))
        while (answer := await self._client.ask("GET", "/v1/models")).reason != "EG204":
            expect_in_time(answer.sent.boot < deadline, f"the old route still got {answer.status}")
        expect(answer.status == FORBIDDEN, f"status was {answer.status}")
        await self._wait_for_permit("the other route is closed too")
        spent_ms = _elapsed_ms(self._issue_started, answer.got)
        return f"403 EG204 {spent_ms} ms after the command began; chat goes on", "403"

    async def halt(self) -> tuple[str, str]:
        """Sign a halt while a long completion streams."""
        await self._open_gate()
        stream = Stream()
        async with background(self._client.stream(10_000, stream)):
            await stream.first.wait()
            expect_in_time(stream.ended is None, f"the stream did not start: {stream.error}")
            self._halt_id = await asyncio.to_thread(halt, self._fleet, "demo")
            published = clock.now()
            await _wait(lambda: stream.ended is not None, RECOVER_S)
            ended = stream.ended
        if ended is None:
            expect(not await self._permits_after_lease(published), "still permitted after the halt")
        if ended is None or stream.done:
            raise UnmetError("the stream was not cut")
        expect_in_time("EG901" in stream.error, f"the stream ended with the error {stream.error!r}")
        await self._expect_halted()
        signed_ms = min(one["issued_at"] for one in (await self._state())["halts"])
        cut_ms = ended.wall - signed_ms
        return f"cut after {stream.words} tokens, {cut_ms} ms after the signature", "no [DONE]"

    async def clear(self) -> tuple[str, str]:
        """Clear the halt: one resume key is refused, two suffice."""
        self._halt_id = self._halt_id or await asyncio.to_thread(halt, self._fleet, "demo")
        async with asyncio.timeout(RECOVER_S):
            while self._halt_id not in await self._halts():  # noqa: ASYNC110 - another process
                await asyncio.sleep(0.02)
        try:
            await asyncio.to_thread(clear, self._fleet, self._halt_id, 1)
        except CommandError as error:
            if error.status == terminal.UNAVAILABLE:  # it has not come to counting the keys
                raise
        else:
            raise BrokenError("one key of two was enough")
        await self._expect_halted()
        self._halt_id = ""
        await self._clear_halts()
        await self._wait_for_permit("still halted")
        return "1 key refused, 2 keys: running again", "2 of 3 keys"

    async def crash(self) -> tuple[str, str]:
        """Kill the sidecar under load, and compare its audit log with the upstream."""
        await self._start_sidecar()
        await self._open_gate()
        before = self._fleet.received.stat().st_size
        async with background(*(self._send_requests() for _ in range(LOAD_CLIENTS))):
            await asyncio.sleep(LOAD_S)
            self._fleet.sidecar.end()
        expect_in_time(self._fleet.received.stat().st_size > before, "the load was not forwarded")
        await self._start_sidecar()
        await self._wait_for_permit("did not come back")
        with self._watch.excusing(self._fleet.sidecar):
            await asyncio.to_thread(self._fleet.sidecar.end, signal.SIGTERM)
        received = Counter(self._fleet.received.read_text().split())
        permits = {
            record["decision_id"] for record in self._decisions() if record["decision"] == "permit"
        }
        missing = received.keys() - permits
        twice = [decision for decision, count in received.items() if count > 1]
        expect(not missing, f"{len(missing)} requests reached the upstream without a record")
        expect(not twice, f"{len(twice)} permits were used twice")
        await self._verify("audit", "verify", "sidecar/audit")
        public = ("--url", self._fleet.public_url, "--config", "authority.yaml")
        await self._verify("governance", "verify", *public)
        total = sum(received.values())
        return f"{total} requests reached the upstream, all recorded; both logs verified", "0"

    async def _start_sidecar(self) -> None:
        """Start the sidecar unless it runs, and wait until it listens."""
        sidecar = self._fleet.sidecar
        with self._watch.excusing(sidecar):
            if sidecar.has_ended:
                sidecar.start()
            await asyncio.to_thread(sidecar.wait_until_listening)

    async def _open_gate(self) -> None:
        """Undo what an earlier attempt has left behind, and wait for a permit."""
        self._watch.resume(self._fleet.authority)
        await self._clear_halts()
        await self._wait_for_permit("the gate was not open at the start")

    async def _wait_for_permit(self, otherwise: str) -> Answer:
        if (answer := await self._client.until(OK, RECOVER_S)) is None:
            answer = await self._client.ask()
            last = f"{answer.status} {answer.reason}" if answer.status else answer.message
            expect_in_time(answer.status == OK, f"{otherwise} (last answer: {last})")
        return answer

    async def _permits_after_lease(self, start: Now) -> bool:
        """Return whether a request is permitted when each lease from before `start` has expired."""
        answer = await self._client.ask()
        return answer.status == OK and _elapsed_ms(start, answer.sent) > TIMING.ttl

    async def _expect_halted(self) -> None:
        """Check a sidecar that has seen the halt `_halt_id`, or will see it with its next round."""
        is_known = self._halt_id in await self._halts()
        answer = await self._client.ask()
        expect(not is_known or answer.status != OK, "a new request was permitted during the halt")
        expect_in_time(is_known, "the sidecar does not list the halt")
        problem = f"a new request got {answer.status} {answer.reason}"
        expect_in_time(answer.reason == "EG901", problem)

    async def _halts(self) -> list[str]:
        return [one["id"] for one in (await self._state())["halts"]]

    async def _clear_halts(self) -> None:
        for halt_id in set(await self._halts()) - self._cleared:
            await asyncio.to_thread(clear, self._fleet, halt_id, 2)
            self._cleared.add(halt_id)

    async def _verify(self, *command: str) -> None:
        try:
            await asyncio.to_thread(self._fleet.command, *command)
        except CommandError as error:
            expect(error.status != terminal.VERIFICATION_FAILED, error.message)
            raise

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
        # What follows the last newline is still being written.
        lines = (line for path in paths for line in path.read_bytes().split(b"\n")[:-1])
        records = (json.loads(line) for line in lines if line.startswith(b"{"))
        return [record for record in records if record["type"] == "decision"]


async def _wait(is_ready: Callable[[], bool], limit_s: float) -> None:
    """Wait until `is_ready` returns true, or until the time is over."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(limit_s):
            while not is_ready():  # noqa: ASYNC110 - another process: no event to wait for
                await asyncio.sleep(0.01)


def _elapsed_ms(start: Now, end: Now) -> int:
    return (end.boot - start.boot) // NS_PER_MS


def _change_signature(raw: bytes) -> bytes:
    """Return the envelope with one letter of its signature changed."""
    at = raw.index(b'"sig":"') + 20
    other = b"A" if raw[at : at + 1] != b"A" else b"B"
    return raw[:at] + other + raw[at + 1 :]
