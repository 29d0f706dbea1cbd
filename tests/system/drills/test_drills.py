"""Each incident has a drill, the harness notices what it should, and some short drills pass."""

import re

import pytest

from sidecar.explain import catalog
from tests.support.waiting import wait_until
from tests.system.drills.harness import runner, scripts
from tests.system.drills.harness.scripts import drill

pytestmark = pytest.mark.campaign

SHORT = ("peer-lost/rolled-back", "halted-after-clear")


def test_each_incident_has_a_drill_that_follows_its_runbook():
    names = {name.partition("/")[0] for name in scripts.find_all()}
    assert [one.name for one in catalog.incidents() if one.name not in names] == []


def test_each_drill_belongs_to_an_incident():
    entries = {one.name for one in catalog.incidents()}
    assert [name for name in scripts.find_all() if name.partition("/")[0] not in entries] == []


@drill("halted-after-clear/planted")
def a_gate_opens_and_another_closes_unannounced(fleet):
    fleet.start(services=("chat", "embed"))
    chat, embed = fleet.sidecars
    fleet.command("halt", "--reason", "drill")
    fleet.expect_closed(chat)
    wait_until(lambda: fleet.requests(embed)[-1].denial, "embed denies")
    fleet.command("clear")
    wait_until(lambda: not fleet.requests(chat)[-1].denial, "chat serves")


@pytest.mark.redis
@pytest.mark.slow
@pytest.mark.short_lease
def test_short_drills_pass(tmp_path):
    known = scripts.find_all()
    results = runner.run([known[name] for name in SHORT], tmp_path, len(SHORT))
    assert [result.figures.problems for result in results] == [[]] * len(SHORT)
    assert all(result.figures.requests for result in results)


@pytest.mark.redis
@pytest.mark.slow
@pytest.mark.short_lease
def test_a_drill_fails_if_a_closed_gate_opens_or_another_one_denies(tmp_path):
    (result,) = runner.run([a_gate_opens_and_another_closes_unannounced], tmp_path, 1)
    problems = "\n".join(result.figures.problems)
    assert re.search(r"sidecar-chat forwarded \d+ requests while it had to be closed", problems)
    assert re.search(r"sidecar-embed denied requests that it had to serve: \d+ x EG901", problems)
    assert result.word == "FAILED"
