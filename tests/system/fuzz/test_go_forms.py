"""The reader of forms against Go's `ParseMultipartForm`, and against Starlette on the same forms.

The environment variables FORMS and SEED choose a longer run, or another one.
"""

import json
import os
import random
import subprocess
from base64 import b64decode, b64encode
from pathlib import Path

import pytest

from tests.support.programs import require
from tests.system.fuzz import forms
from tests.system.fuzz.mutate import blindly

pytestmark = pytest.mark.campaign

SOURCE = Path(__file__).parent / "go_forms" / "main.go"


def go_fields(program, inputs):
    lines = []
    for data in inputs:
        content_type, _, body = data.partition(b"\n")
        form = {"Type": b64encode(content_type).decode(), "Body": b64encode(body).decode()}
        lines.append(json.dumps(form).encode())
    done = subprocess.run(
        [program], input=b"\n".join(lines), capture_output=True, check=True, timeout=120
    )
    for fields in map(json.loads, done.stdout.splitlines()):
        yield fields if fields is None else forms.wanted(map(pair, fields))


def pair(field):
    return b64decode(field["Name"]), None if field["IsFile"] else b64decode(field["Value"])


def test_go_and_starlette_find_the_same_fields_in_each_form_that_is_read(tmp_path):
    program = tmp_path / "forms"
    subprocess.run([require("go"), "build", "-o", program, SOURCE], check=True, timeout=280)
    count, rng = int(os.environ.get("FORMS", "20000")), random.Random(os.environ.get("SEED", "1"))
    read = {}
    for number in range(count):
        if number % 2:
            data = forms.drawn_form(rng)
        else:
            data = blindly(rng, rng.choice(forms.FORMS), forms.FORM_WORDS)
        if (ours := forms.our_fields(data)) is not None:
            read[data] = ours
    assert len(read) > count // 50
    for (data, ours), theirs in zip(read.items(), go_fields(program, read), strict=True):
        assert (theirs, forms.starlette_fields(data)) == (ours, ours), data
    print(f"{count} forms, of which {len(read)} different ones were read")  # noqa: T201
