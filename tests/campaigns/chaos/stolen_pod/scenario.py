"""A fleet with the shipped accounts and settings, in which one pod is stolen (`thief.py`).

While the thief attacks, a client calls every other sidecar, a new pod starts, and an operator looks
at the fleet, halts it and clears the halt. Every second sidecar uses freshness by nonce, and some
belong to the service of the stolen pod.

Real peers and authorities do not share their cores with twenty sidecars. So the honest sidecars run
at a lower priority than the peers, the authority and the thief.
"""

import asyncio
import contextlib
import json
import math
import os
import signal
import sys
import time
from collections import Counter
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path

import aiohttp
import uvloop
from redis import RedisError

from sidecar.core import envelope
from sidecar.core.objects import halt, report
from sidecar.core.peers import redis_keys
from sidecar.deployment.local_fleet import processes
from sidecar.deployment.local_fleet.configuration import Timing
from sidecar.deployment.local_fleet.fleet import Fleet, running
from sidecar.deployment.local_fleet.processes import Process
from sidecar.runtime.host import signer
from tests.campaigns.chaos.stolen_pod.thief import ATTACKS, DOMAIN

STOLEN_SERVICE, NEW_SERVICE = "stolen", "late"
SERVICES = (STOLEN_SERVICE, "chat", "embed", "rerank", "speech")
HALT_MAX_MS = 1_000
NEW_POD_MAX_MS = 5_000  # from its open port to its first permit
SIGNED_MAX_MS = 3_000  # from the start of the command, plus the time that `halt --help` takes
COMMAND_MAX_MS = 45_000  # commands read the whole fleet, with all that the thief has written
WAIT_MAX_S = 20
REQUEST_PERIOD_S = 0.3  # a gate that closes between two requests says so in its log
SIDECAR_NICE = 5
PERMIT, HALTED = "permit", "EG901"
PEERS = ("--config", "authority.yaml")


@dataclass(frozen=True)
class Options:
    """One run. `sidecars` includes the stolen one, but not the one that starts later."""

    seed: int
    sidecars: int = 20
    seconds: float = 60
    attacks: tuple[str, ...] = ATTACKS


@dataclass
class Result:
    """What happened. `wrong` has a line for each promise that was broken."""

    wrong: list[str] = field(default_factory=list)
    figures: dict[str, int] = field(default_factory=dict)


def play(folder, options, say):
    """Run the scenario in an empty folder, and end all its processes."""
    fleet = Fleet(folder, DOMAIN, Timing(), has_accounts=True)
    stolen = fleet.add_sidecar("stolen-pod", {"service": STOLEN_SERVICE})
    for number in range(options.sidecars - 1):
        sync = {"freshness": "clock" if number % 2 else "nonce"}
        fleet.add_sidecar(
            f"pod-{number}", {"service": SERVICES[number % len(SERVICES)], "sync": sync}
        )
    new = fleet.add_sidecar("new-pod", {"service": NEW_SERVICE, "sync": {"freshness": "nonce"}})
    fleet.prepare("--witness-keys", "1", keys=("beat", "log", "witness"))
    with running(fleet):
        fleet.start()
        for sidecar in fleet.sidecars[:-1]:
            sidecar.start()
        # With an open roster, invented instances must not count against this limit.
        fleet.command(*fleet.issue_command("policy.yaml", "--max-diverged", "1"))
        for sidecar in fleet.sidecars[:-1]:
            sidecar.wait_until_listening()
            for thread in Path(f"/proc/{sidecar.pid}/task").iterdir():
                os.setpriority(os.PRIO_PROCESS, int(thread.name), SIDECAR_NICE)
        run = _Run(fleet, options, say)
        uvloop.run(run.play(stolen, fleet.sidecars[1:-1], new))
        return run.result


class _Run:
    def __init__(self, fleet, options, say):
        self.fleet, self.options, self.say, self.result = fleet, options, say, Result()
        self.latest = {}  # by sidecar: the answer to its last request
        self.answers = Counter()  # by sidecar and answer, once the sidecar has served
        self.serving = []
        self.is_halt_expected = self.is_over = False
        self.attacked_from = math.inf  # in seconds since 1970

    async def play(self, stolen, honest, new):
        timeout = aiohttp.ClientTimeout(total=WAIT_MAX_S)
        async with aiohttp.ClientSession(timeout=timeout) as session, asyncio.TaskGroup() as tasks:
            for sidecar in honest:
                tasks.create_task(self.call(session, sidecar))
            if await self.until_all(honest, PERMIT, "before the attack"):
                self.say("all sidecars permit")
                with self.attack(stolen) as thief:
                    ends = time.monotonic() + self.options.seconds
                    await self.until(lambda: self.has_filled_peers(thief), "no peer was filled")
                    await asyncio.sleep(self.options.seconds / 4)
                    await self.start_new_pod(session, tasks, new)
                    while True:
                        await self.check_status()
                        await self.check_halt()
                        await asyncio.sleep(max(0, min(10, ends - time.monotonic())))
                        if time.monotonic() >= ends:
                            break
            self.is_over = True
        self.check_answers()
        ended = [one.name for one in self.fleet.processes if one.has_ended and one is not stolen]
        self.result.wrong += [f"{name} is not running" for name in ended]

    @contextlib.contextmanager
    def attack(self, stolen):
        stolen.end()
        self.attacked_from = time.time()
        facts = {fact["event"]: fact for fact in self.fleet.authority.facts()}
        addresses = [facts[f"{kind}_listening"]["address"] for kind in ("status", "public")]
        plan = {
            "file": str(stolen.file), "seed": self.options.seed, "attacks": self.options.attacks,
            "ports": [int(address.rpartition(":")[2]) for address in addresses],
            "seconds": self.options.seconds + 5 * WAIT_MAX_S,
        }  # fmt: skip
        command = [sys.executable, "-m", "tests.campaigns.chaos.stolen_pod.thief", json.dumps(plan)]
        thief = Process("thief", command, self.fleet.folder / "thief.log")
        with processes.ending(thief):
            thief.start()
            began, cpu_s = time.monotonic(), _cpu_s(self.fleet.authority)
            yield thief
            share = (_cpu_s(self.fleet.authority) - cpu_s) / (time.monotonic() - began)
            self.result.figures["CPU of the authority, %"] = round(100 * share)
            status = thief.end(signal.SIGTERM)
        done = next(thief.facts(), {})
        if status != 0 or not done:
            self.result.wrong.append(f"the thief failed: {thief.lines()[-5:]}")
        self.result.wrong += [f"a peer has {what}" for what in done if "ACCEPTED" in what]
        self.result.figures |= done

    def has_filled_peers(self, thief):
        if "attacking" not in thief.lines():
            return False
        if "fill_memory" not in self.options.attacks:
            return True
        with contextlib.suppress(RedisError):  # a busy peer is asked again
            stats = [peer.client.info("stats") for peer in self.fleet.peers]
            return all(one["total_net_input_bytes"] > 256 * 2**20 for one in stats)
        return False

    async def call(self, session, sidecar):
        while not self.is_over:
            try:
                async with session.get(f"{sidecar.url}/v1/models") as response:
                    await response.read()
                    reason = response.headers.get("x-epochgate-reason", str(response.status))
                    answer = PERMIT if response.status == 200 else reason[: len(HALTED)]
            except (aiohttp.ClientError, TimeoutError) as error:
                answer = type(error).__name__
            self.latest[sidecar.name] = answer
            if answer == PERMIT and sidecar not in self.serving:
                self.serving.append(sidecar)
            if sidecar in self.serving and not (answer == HALTED and self.is_halt_expected):
                self.answers[sidecar.name, answer] += 1
            await asyncio.sleep(REQUEST_PERIOD_S)

    async def until(self, is_done, problem):
        ends = time.monotonic() + WAIT_MAX_S
        while not await asyncio.to_thread(is_done):
            if time.monotonic() > ends:
                self.result.wrong.append(problem() if callable(problem) else problem)
                return False
            await asyncio.sleep(0.05)
        return True

    async def until_all(self, sidecars, answer, when):
        def others():
            latest = {one.name: self.latest.get(one.name) for one in sidecars}
            return {name: got for name, got in latest.items() if got != answer}

        return await self.until(lambda: not others(), lambda: f"{when}, no {answer}: {others()}")

    async def start_new_pod(self, session, tasks, new):
        new.start()
        await asyncio.to_thread(new.wait_until_listening)
        began = time.monotonic()
        tasks.create_task(self.call(session, new))
        if await self.until_all([new], PERMIT, "after its start"):
            self.measure(
                "new pod served after ms", (time.monotonic() - began) * 1000, NEW_POD_MAX_MS
            )

    async def command(self, *words):
        began = time.monotonic()
        done = await asyncio.to_thread(self.fleet.run, *words, *PEERS)
        self.measure(f"{words[0]} took ms", (time.monotonic() - began) * 1000, COMMAND_MAX_MS)
        if done.status:
            self.result.wrong.append(f"{words[0]} ended with {done.status}: {done.err[-500:]}")
        return done

    async def check_status(self):
        done = await self.command("status", "--fleet", "-o", "json")
        rows = json.loads(done.out)["instances"] if done.out else []
        self.result.figures["rows of the status"] = len(rows)
        honest = {_instance(one): one.spec["service"] for one in self.serving}
        shown = {row["instance"]: (row["service"], row["state"], row["epoch"]) for row in rows}
        for name, service in honest.items():
            if shown.get(name) != (service, "running", 2):
                self.result.wrong.append(f"status shows {name} as {shown.get(name)}")
        own = (STOLEN_SERVICE, NEW_SERVICE)  # the new pod may not have served yet
        false = [
            name
            for name, (service, *_) in shown.items()
            if name not in honest and not (service in own and name.startswith(f"{service}-"))
        ]
        if false:
            self.result.wrong.append(f"status shows {len(false)} pods such as {false[0]}")

    async def check_halt(self):
        # Importing its modules takes the command seconds while the fleet keeps all cores busy.
        began = time.monotonic()
        await asyncio.to_thread(self.fleet.run, "halt", "--help")
        signed_max_ms = SIGNED_MAX_MS + round((time.monotonic() - began) * 1000)
        self.is_halt_expected, began_ms = True, time.time() * 1000
        await self.command("halt", "--key", "trust/keys/halt-1.key", "--reason", "chaos")
        if await self.until_all(self.serving, HALTED, "after a halt"):
            orders = self.fleet.peers[0].hash(redis_keys.halts_key(DOMAIN)).values()
            payloads = (envelope.parse(raw, halt.MAX_BYTES).unverified_payload for raw in orders)
            signed_ms = max(json.loads(payload)["issued_at"] for payload in payloads)
            self.measure("halt signed after ms", signed_ms - began_ms, signed_max_ms)
            for sidecar in self.serving:
                *_, heard = (fact for fact in sidecar.facts() if fact["event"] == "order")
                heard_ms = _time_s(heard) * 1000
                self.measure("halt heard after ms", heard_ms - signed_ms, HALT_MAX_MS)
        keys = ("--key", "trust/keys/resume-1.key", "--key", "trust/keys/resume-2.key")
        await self.command("clear", "--reason", "chaos", *keys)
        await self.until_all(self.serving, PERMIT, "after a clear")
        self.is_halt_expected = False
        self.say("a halt and its clear have passed")

    def measure(self, what, ms, most_ms):
        figures = self.result.figures
        figures[what] = max(figures.get(what, 0), round(ms))
        if ms > most_ms:
            self.result.wrong.append(f"{what}: {ms:.0f}, at most {most_ms}")

    def check_answers(self):
        self.result.figures["permits"] = 0
        for (name, answer), count in sorted(self.answers.items()):
            if answer == PERMIT:
                self.result.figures["permits"] += count
            else:
                self.result.wrong.append(f"{name} answered {count} requests with {answer}")
        for sidecar in self.serving:
            for fact in sidecar.facts():
                is_closing = fact["event"] == "gate_state" and fact["from"] == "running"
                if is_closing and fact["to"] != "halted" and _time_s(fact) > self.attacked_from:
                    self.result.wrong.append(f"{sidecar.name} closed with {fact['reason']}")


def _time_s(fact):
    return datetime.fromisoformat(fact["ts"]).timestamp()


def _cpu_s(process):
    fields = Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def _instance(sidecar):
    key = signer.load(sidecar.state / "instance.key")
    return report.instance_name(sidecar.spec["service"], key.key_id)
