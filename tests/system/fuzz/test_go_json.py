"""The reader of JSON fields against Go's `encoding/json`, and against Python on the same bodies.

The environment variables BODIES and SEED choose a longer run, or another one.
"""

import json
import os
import random
import subprocess
from base64 import b64decode, b64encode
from pathlib import Path

import pytest

from tests.support.programs import require
from tests.system.fuzz import json_bodies
from tests.system.fuzz.mutate import blindly
from tests.system.fuzz.targets import TARGETS

pytestmark = pytest.mark.campaign

SOURCE = Path(__file__).parent / "go_json" / "main.go"


def go_fields(program, bodies):
    """Yield for each body what `Unmarshal` finds, and what `Decoder.Decode` finds."""
    lines = b"\n".join(map(b64encode, bodies))
    done = subprocess.run([program], input=lines, capture_output=True, check=True, timeout=120)
    for ways in map(json.loads, done.stdout.splitlines()):
        yield [items and tuple(map(present, items)) for items in ways]


def present(item):
    return tuple((name, b64decode(item[name])) for name in json_bodies.NAMES if item[name])


def test_go_and_python_find_the_same_fields_in_each_body_that_is_read(tmp_path):
    program = tmp_path / "fields"
    subprocess.run([require("go"), "build", "-o", program, SOURCE], check=True, timeout=280)
    count, rng = int(os.environ.get("BODIES", "10000")), random.Random(os.environ.get("SEED", "1"))
    read = {}
    for number in range(count):
        if number % 3:
            body = json_bodies.drawn_body(rng)
        else:
            body = blindly(rng, rng.choice(json_bodies.BODIES), TARGETS["json"].words)
        if (ours := json_bodies.check_body(body)) is not None:
            read[body] = ours
    assert len(read) > count // 10
    for (body, ours), theirs in zip(read.items(), go_fields(program, read), strict=True):
        assert theirs == [ours, ours], body
    print(f"{count} bodies, of which {len(read)} different ones were read")  # noqa: T201
