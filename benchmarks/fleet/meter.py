"""Read what processes have used so far: CPU time, wake-ups and bytes, as the kernel counts them."""

import re
import shutil
import subprocess
import time
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

import click

from benchmarks import usage

_SOCKET = re.compile(r"^\S+\s+\d+\s+\d+\s+(\S+\s+\S+).*?pid=(\d+).*\n(.*)", re.MULTILINE)
_BYTES = re.compile(r"\bbytes_(?:sent|received):(\d+)")


@dataclass(frozen=True, slots=True)
class Reading:
    """The counters of one process.

    Attributes:
        at_s: Time of the reading.
        cpu_ms: CPU time, including that of threads that have ended.
        threads: Thread ID -> its CPU time in ms, and how often it was given a core.
        sockets: Addresses of an open TCP connection -> bytes sent and received. This includes the
            framing of TLS, but not the headers of TCP and IP.
    """

    at_s: float
    cpu_ms: float
    threads: dict[int, tuple[float, int]]
    sockets: dict[str, int]


@dataclass(frozen=True, slots=True)
class Used:
    """What a process used between two readings; the attributes are those of `Reading`."""

    seconds: float
    cpu_ms: float
    threads: dict[int, tuple[float, int]]
    payload_bytes: int
    memory_mib: float

    @property
    def wake_ups(self) -> int:
        """How often any thread was given a core."""
        return sum(count for _, count in self.threads.values())


def read(pids: Collection[int]) -> dict[int, Reading]:
    """Return the counters of each process."""
    sockets = _sockets()
    return {
        pid: Reading(
            time.monotonic(), usage.own_cpu_us(pid) / 1000, _threads(pid), sockets.get(pid, {})
        )
        for pid in pids
    }


def since(before: dict[int, Reading]) -> dict[int, Used]:
    """Return what each process has used since a reading, and its resident memory now."""
    return {pid: _used(pid, before[pid], now) for pid, now in read(before).items()}


def _used(pid: int, before: Reading, now: Reading) -> Used:
    threads = {}
    for thread, (cpu_ms, count) in now.threads.items():
        cpu_before_ms, count_before = before.threads.get(thread, (0, 0))
        threads[thread] = (cpu_ms - cpu_before_ms, count - count_before)
    payload = sum(size - before.sockets.get(name, 0) for name, size in now.sockets.items())
    seconds = now.at_s - before.at_s
    return Used(seconds, now.cpu_ms - before.cpu_ms, threads, payload, usage.rss_mib(pid))


def _threads(pid: int) -> dict[int, tuple[float, int]]:
    found = {}
    for task in Path(f"/proc/{pid}/task").iterdir():
        try:
            cpu_ns, _waited_ns, count = map(int, (task / "schedstat").read_text().split())
        except OSError:
            continue  # It has ended meanwhile.
        found[int(task.name)] = (cpu_ns / 1e6, count)
    return dict(sorted(found.items()))


def _sockets() -> dict[int, dict[str, int]]:
    if shutil.which("ss") is None:
        raise click.ClickException("counting bytes needs the program `ss`; install iproute2")
    listing = subprocess.run(["ss", "-tinpH"], capture_output=True, text=True, check=True).stdout
    found: dict[int, dict[str, int]] = {}
    for addresses, pid, details in _SOCKET.findall(listing):
        name = " ".join(addresses.split())
        found.setdefault(int(pid), {})[name] = sum(map(int, _BYTES.findall(details)))
    return found
