"""Everything that somebody can do who has one pod of a test fleet, at bounded rates.

The thief is a process of its own. It knows only the configuration and the files of that pod, and
the ports of the authority. All addresses are those of servers that the test started on loopback.
When its time is over or it gets SIGTERM, it prints what it did as one line of JSON.
"""

import asyncio
import contextlib
import functools
import json
import os
import random
import signal
import sys
import time
from collections import Counter, deque
from pathlib import Path
from urllib.parse import urlsplit

import uvloop
import yaml

from sidecar.core import canonical
from sidecar.core.log import checkpoint, note, tlog_witness
from sidecar.core.objects import fleet_leaves, report
from sidecar.core.peers import pod_keys, redis_keys
from sidecar.deployment.local_fleet.processes import HOST
from sidecar.runtime.host import signer
from tests.support import builders
from tests.support.long_run import say

DOMAIN = "chaos"
TICK_S = 0.1  # each attack acts at most once in this time
MIB = 1024 * 1024
LARGE = bytes(MIB)
BATCH_MIB = 2
YEARS_MS = 10**11
FILL_MIB = 300  # more than the memory of a peer
HOT_READS = 200  # the key then counts as used more often than those of honest pods
HELD_MAX = 40  # connections to each peer
INVENTED_MAX = 5_000
REFRESHED_MAX = 200  # invented instances that get a new nonce in one tick
FORGED_MAX = 50  # reports in one tick
OK = b"+OK"


@functools.lru_cache(maxsize=8)
def encode(*words):
    parts = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%b\r\n" % (len(p), p) for p in parts)


class Thief:
    """The attacks on one peer, and on the authority.

    Args:
        file: The configuration of the stolen sidecar.
        peer: Index of the peer in it.
        ports: The status port and the public port of the authority.
        done: Counts what all thieves have done.
        signed: The keys and reports of invented instances, which are the same on each peer.
    """

    def __init__(self, file, peer, ports, seed, done, signed):
        spec = yaml.safe_load(file.read_text())["spec"]
        entry = spec["sync"]["peers"][peer]
        assert urlsplit(entry["url"]).hostname == HOST
        self.port, self.ports, self.done = urlsplit(entry["url"]).port, ports, done
        password = (file.parent / entry["passwordFile"]).read_text().strip()
        self.login = encode("AUTH", entry["username"], password)
        self.service, self.peer = spec["service"], entry["id"]
        self.key = signer.load(file.parent / spec["state"]["dir"] / "instance.key")
        self.draw = random.Random(f"{seed}/{peer}")
        self.signed = signed
        self.invented, self.held = deque(), deque()
        self.is_full = False

    def keys(self, name=None, service=None):
        name = name or self.draw.randbytes(16).hex()
        return pod_keys.PodKeys(DOMAIN, service or self.service, name)

    async def send(self, commands):
        """Send commands on a new connection, and return the first line of each reply."""
        reader, writer = await asyncio.open_connection(HOST, self.port)
        with contextlib.closing(writer):
            writer.write(b"".join([self.login, *(encode(*words) for words in commands)]))
            lines = []
            for _ in range(len(commands) + 1):
                lines.append((await reader.readuntil(b"\r\n")).rstrip())
                if lines[-1].startswith(b"$") and lines[-1] != b"$-1":
                    await reader.readexactly(int(lines[-1][1:]) + 2)
            assert lines[0] == OK, lines[0]
            return lines[1:]

    async def hold(self, data):
        """Send bytes on a connection that stays open and is never read."""
        _, writer = await asyncio.open_connection(HOST, self.port)
        writer.transport.pause_reading()
        writer.write(self.login + data)
        self.held.append(writer)
        if len(self.held) > HELD_MAX:
            self.held.popleft().transport.abort()

    async def fill_memory(self):
        """Write large values that last for years: first all at once, then 20 MiB in a second."""
        batches, self.is_full = (1 if self.is_full else FILL_MIB // BATCH_MIB), True
        for _ in range(batches):
            commands = []
            for key in (self.keys().log(0) for _ in range(BATCH_MIB)):
                commands += [("PSETEX", key, YEARS_MS, "x"), *[("GET", key)] * HOT_READS]
                commands.append(("PSETEX", key, YEARS_MS, LARGE))
            replies = await self.send(commands)
            self.done["MiB written"] += replies.count(OK) // 2

    async def announce_values(self):
        """Announce a value and send only a part of it."""
        size = self.draw.choice((2 * MIB - 1, 500 * MIB))
        command = encode("PSETEX", self.keys().report, YEARS_MS, "")
        await self.hold(command.removesuffix(b"$0\r\n\r\n") + b"$%d\r\n" % size + bytes(1000))
        self.done["values announced"] += 1

    async def leave_replies_unread(self):
        if self.draw.random() < 0.2:
            key = self.keys().log(1)
            await self.hold(encode("PSETEX", key, 5_000, LARGE) + encode("GET", key) * 50)
            self.done["replies unread"] += 50

    async def invent_names(self):
        """Write rubbish of many sizes under new names."""
        commands = []
        for _ in range(100):
            keys, size = self.keys(), self.draw.choice((0, 1, 23, 24, 24, 24, 25, 900, 20_000))
            key = self.draw.choice((keys.report, keys.nonce, keys.nonce, keys.log(7)))
            commands.append(("PSETEX", key, YEARS_MS, self.draw.randbytes(size)))
        self.done["names invented"] += (await self.send(commands)).count(OK)

    def signed_report(self, key):
        """Return a report that is well signed, but lies in one of several ways."""
        label, changes = self.draw.choice((
            (self.service, {}),
            (self.service, {"state": "running", "lease_ms_left": 10**9}),
            (self.service, {"build": "0.0.1\x9b2J\u202e"}),
            (self.service, {"sent_at": 2**52, "seq": 2**52}),
            ("chat", {}),
            ("chat", {"service": "chat"}),
        ))  # fmt: skip
        fields = {
            "domain": DOMAIN, "service": self.service, "public": key.public.hex(),
            "instance": report.instance_name(label, key.key_id),
            "sent_at": int(time.time()) * 1000,
        }  # fmt: skip
        payload = canonical.dump(builders.report_body(1, **fields | changes))
        return signer.sign(report.PAYLOAD_TYPE, payload, key), canonical.digest(payload)

    async def invent_instances(self):
        """Report for new keys, and keep earlier ones alive with new nonces."""
        commands = []
        for _ in range(min(8, INVENTED_MAX - len(self.invented))):
            if len(self.signed) == len(self.invented):
                key = signer.FileSigner(self.draw.randbytes(32))
                self.signed.append((key, *self.signed_report(key)))
                self.done["instances invented"] += 1
            keys, (key, raw, digest) = self.keys(), self.signed[len(self.invented)]
            self.invented.append((key, keys, digest))
            commands.append(("PSETEX", keys.report, YEARS_MS, raw))
        for _ in range(min(REFRESHED_MAX, len(self.invented))):
            self.invented.rotate()
            _, keys, digest = self.invented[0]
            entry = fleet_leaves.encode_entry(digest, self.draw.randbytes(16))
            commands.append(("PSETEX", keys.nonce, YEARS_MS, entry))
        await self.send(commands)

    async def forge_reports(self):
        """Write reports that the authority has to verify before it knows that they are false."""
        commands = []
        for _ in range(FORGED_MAX if self.signed else 0):
            raw = self.draw.choice(self.signed)[1]
            at = raw.index(b'"sig":"') + len(b'"sig":"')
            forged = raw[:at] + self.draw.randbytes(8).hex().encode() + raw[at + 16 :]
            keys = self.keys()
            commands.append(("PSETEX", keys.report, YEARS_MS, forged))
            commands.append(("PSETEX", keys.nonce, YEARS_MS, self.draw.randbytes(24)))
        self.done["reports forged"] += (await self.send(commands)).count(OK) // 2

    async def overwrite_others(self):
        """Try the commands and keys that its account must not have."""
        prefix, other = redis_keys.prefix(DOMAIN), self.keys(service="chat")
        own = self.keys(
            pod_keys.secret_name(lambda *what: signer.sign(*what, self.key), DOMAIN, self.peer)
        )
        commands = [
            *[("PSETEX", f"{prefix}:{name}", 1, "x") for name in ("halts", "head", "trust:2")],
            *[("HSET", f"{prefix}:{name}", "a", "b") for name in ("halts", "reports", "heads")],
            ("PSETEX", other.nonce, 1000, "x"), ("GET", other.report), ("SET", own.nonce, "x"),
            ("DEL", own.nonce), ("PERSIST", own.nonce), ("HVALS", f"{prefix}:reports"),
            ("PUBLISH", f"{prefix}:push", ""), ("SCAN", 0), ("KEYS", "*"), ("RANDOMKEY",),
            ("FLUSHALL",), ("CLIENT", "PAUSE", 5000), ("CLIENT", "NO-EVICT", "on"),
            ("CONFIG", "SET", "maxmemory", 1), ("EVAL", "return 1", 0), ("ACL", "LOAD"),
        ]  # fmt: skip
        for words, reply in zip(commands, await self.send(commands), strict=True):
            is_refused = reply.startswith(b"-")
            self.done["commands refused" if is_refused else f"ACCEPTED {words[:2]}"] += 1
        await self.send([("PSETEX", own.report, YEARS_MS, self.signed_report(self.key)[0])])

    async def call_authority(self):
        """Send rubbish to both ports, and ask the witness to keep the log of an invented pod."""
        status, public = self.ports
        port, request = self.draw.choice((
            (status, b"GET /\x1b HTTP/1.1\r\n\r\n"),
            (public, self.draw.randbytes(300)),
            (public, _post(self.draw.randbytes(100_000))),
            (public, _post(self.submission())),
            (public, _post(self.submission())),
        ))  # fmt: skip
        if self.draw.random() < 0.05:
            path = self.draw.choice((b"/v1/state", b"/metrics"))
            port, request = status, b"GET %b HTTP/1.1\r\nHost: a\r\n\r\n" % path
        reader, writer = await asyncio.open_connection(HOST, port)
        with contextlib.closing(writer):
            writer.write(request)
            async with asyncio.timeout(2):
                await reader.readline()
        self.done["requests to the authority"] += 1

    def submission(self):
        key = self.draw.choice(self.invented)[0] if self.invented else self.key
        origin = checkpoint.origin(DOMAIN, report.instance_name(self.service, key.key_id))
        text = checkpoint.Checkpoint(origin, 1, self.draw.randbytes(32)).text()
        signed = note.assemble(text, note.NoteKey(origin, key.public), key.sign(text.encode()))
        return tlog_witness.encode_request(0, [], signed.encode())


ATTACKS = (
    "fill_memory", "announce_values", "leave_replies_unread", "invent_names", "invent_instances",
    "forge_reports", "overwrite_others", "call_authority",
)  # fmt: skip


def _post(body):
    head = b"POST /add-checkpoint HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n" % len(body)
    return head + body


async def _repeat(attack, done):
    while True:
        pause = asyncio.ensure_future(asyncio.sleep(TICK_S))
        try:
            await attack()
        except (OSError, asyncio.IncompleteReadError):
            done["connections lost"] += 1
        await pause


async def _attack(file, ports, seed, seconds, attacks):
    done, signed, stop = Counter(), [], asyncio.Event()
    loop = asyncio.get_running_loop()
    loop.add_signal_handler(signal.SIGTERM, stop.set)
    loop.call_later(seconds, stop.set)
    thieves = [Thief(Path(file), peer, ports, seed, done, signed) for peer in range(3)]
    say("attacking")
    async with asyncio.TaskGroup() as tasks:
        for thief in thieves:
            for name in attacks:
                tasks.create_task(_repeat(getattr(thief, name), done))
        await stop.wait()
        say(json.dumps(done))
        os._exit(0)  # the connections that it holds would never close in order


if __name__ == "__main__":
    uvloop.run(_attack(**json.loads(sys.argv[1])))
