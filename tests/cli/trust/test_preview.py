"""On a terminal, a change that would stop the fleet needs a confirmation."""

from pathlib import Path

import click
import pytest

from sidecar.cli.output import questions
from sidecar.core.peers import redis_keys

pytestmark = pytest.mark.redis

STEPS = (
    "trust rotate --role beat --generate 2 --out-keys new PEERS {}",
    "trust sign trust-2.draft.json --previous trust.json --key root-1.key --key root-2.key",
    "trust publish trust-2.draft.json PEERS",
)


@pytest.fixture
def answers_no(monkeypatch):
    monkeypatch.setattr(questions, "can_answer", lambda: True)
    monkeypatch.setattr(click, "confirm", lambda *_, **__: False)


@pytest.mark.usefixtures("answers_no")
def test_each_step_asks_before_it_changes_anything(operator):
    def everything():
        files = {
            path: path.read_bytes()
            for path in Path().rglob("*")
            if path.suffix in {".json", ".key"}
        }
        return files, operator.fleet.servers[0].do("GET", redis_keys.trust_key("test", 2))

    name = operator.put_running_fleet()
    for step in STEPS:
        before = everything()
        said = operator.run(step.format("--replace"), status=1).stderr
        assert "sidecars would deny all requests (EG604)" in said
        assert (name in said) == ("PEERS" in step)
        assert everything() == before
        operator.run(step.format("--replace") + " --yes")
        assert everything() != before


@pytest.mark.usefixtures("answers_no")
def test_a_rotation_with_overlap_asks_nothing(operator):
    operator.put_running_fleet()
    for step in STEPS:
        assert "warning" not in operator.run(step.format("")).stderr


def test_a_script_is_warned_but_not_asked(operator):
    for step in STEPS:
        assert "EG604" in operator.run(step.format("--replace")).stderr
