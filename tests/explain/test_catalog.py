"""Each runbook is complete, and names only alerts, reason codes and commands that exist."""

import importlib
import re
import subprocess
import sys

import pytest

from sidecar.core.reason import BY_CODE, Reason
from sidecar.explain import catalog, incidents
from sidecar.explain.alerts import ALERTS
from sidecar.explain.runbook import Runbook, Step
from tests.test_docs import unknown_words

WRITTEN = [*ALERTS, *catalog.incidents()]
each_runbook = pytest.mark.parametrize("runbook", WRITTEN, ids=lambda runbook: runbook.name)


def test_no_two_runbooks_have_one_name_and_none_hides_a_slug():
    names = [runbook.name.lower() for runbook in catalog.runbooks()]
    names += [reason.slug for reason in Reason]
    assert sorted(name for name in set(names) if names.count(name) > 1) == []


@each_runbook
def test_a_runbook_is_complete(runbook):
    assert re.fullmatch(r"Epochgate[A-Za-z]+|[a-z]+(-[a-z0-9]+)+", runbook.name)
    assert all([runbook.title, runbook.symptoms, runbook.cause, runbook.steps])
    assert all(step.text and "\n" not in step.command for step in runbook.steps)


@each_runbook
def test_a_runbook_names_alerts_and_reason_codes_that_exist(runbook):
    assert set(runbook.alerts) <= {alert.name for alert in ALERTS}
    assert set(runbook.reasons) <= set(BY_CODE)


@each_runbook
def test_a_runbook_describes_exactly_the_variables_of_its_commands(runbook):
    used = set(re.findall(r"\$\{?([A-Z][A-Z0-9_]*)", "\n".join(runbook.commands)))
    assert used == set(runbook.variables)


@each_runbook
def test_the_commands_of_a_runbook_are_valid_and_their_options_exist(runbook):
    script = "\n".join(runbook.commands)
    subprocess.run(["sh", "-n"], input=script, text=True, check=True)
    texts = " ".join([runbook.symptoms, runbook.cause, *(step.text for step in runbook.steps)])
    lines = [line for line in runbook.commands if line.startswith("epochgate ")]
    lines += re.findall(r"`(epochgate [^`]+)`", texts)
    assert {line: bad for line in lines if (bad := unknown_words(line))} == {}


def test_a_new_module_is_found_without_a_list(tmp_path, monkeypatch):
    (tmp_path / "planted.py").write_text(
        "from sidecar.explain.runbook import Runbook\n"
        "INCIDENTS = (Runbook('planted-fault', 't', 's', 'c', ()),)"
    )
    monkeypatch.setattr(incidents, "__path__", [str(tmp_path)])
    importlib.invalidate_caches()
    assert [runbook.name for runbook in catalog.incidents.__wrapped__()] == ["planted-fault"]
    del sys.modules[f"{incidents.__name__}.planted"]


def test_an_incident_and_what_leads_to_it_refer_to_each_other():
    incident = catalog.find("expired-epoch")
    for name in ("EG109", "EpochgateExpired"):
        assert incident in catalog.related(catalog.find(name))
        assert catalog.find(name) in catalog.related(incident)
    assert incident not in catalog.related(catalog.find("EG001"))


def test_steps_without_a_command_are_left_out_of_the_commands():
    steps = (Step("First.", "true"), Step("Restart it."), Step("Last.", "false"))
    assert Runbook("a-b", "t", "s", "c", steps).commands == ["true", "false"]
