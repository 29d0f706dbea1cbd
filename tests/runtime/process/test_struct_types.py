"""Two threads that decode a type for the first time must not crash the process."""

import subprocess
import sys

import pytest

# Without `finish_start`, this script ends with a segmentation fault.
SCRIPT = """
import asyncio, sys, threading, msgspec
from sidecar.runtime.process.start import finish_start
from sidecar.runtime.telemetry import logs

def define():
    inner = msgspec.defstruct("Inner", [("a", "int"), ("b", "list[str] | None")])
    return msgspec.defstruct("Outer", [("x", inner), ("y", inner)])

kinds = [define() for _ in range(3000)]
barrier = threading.Barrier(2)

def decode(kind):
    barrier.wait()
    msgspec.convert({"x": {"a": 1, "b": None}, "y": {"a": 1, "b": ["x"]}}, kind)

async def main():
    finish_start(logs.setup("error", sys.stdout, lambda _level: None))
    sys.setswitchinterval(1e-6)
    for kind in kinds:
        thread = threading.Thread(target=decode, args=(kind,))
        thread.start()
        decode(kind)
        thread.join()

asyncio.run(main())
"""


@pytest.mark.campaign
def test_two_threads_may_be_the_first_to_decode_a_type():
    assert subprocess.run([sys.executable, "-c", SCRIPT], check=False, timeout=120).returncode == 0
