"""Each runbook is complete, and names only alerts, reason codes and commands that exist."""

import re
import subprocess

import msgspec
import pytest

from sidecar.core.reason import BY_CODE, Reason
from sidecar.explain import catalog
from sidecar.explain.alerts import ALERTS
from sidecar.explain.runbook import Runbook, Step, read_runbooks
from tests.test_docs import unknown_words

PLANTED = "- {name: planted-fault, title: t, symptoms: s, cause: c, steps: [{text: Look.}]}"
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


@each_runbook
def test_yaml_has_read_each_value_of_a_runbook_with_its_type(runbook):
    assert msgspec.convert(msgspec.to_builtins(runbook), Runbook) == runbook


def test_a_new_file_is_found_without_a_list(tmp_path, monkeypatch):
    (tmp_path / "incidents").mkdir()
    (tmp_path / "incidents/planted.yaml").write_text(PLANTED)
    monkeypatch.setattr(catalog, "FOLDER", tmp_path)
    planted = Runbook("planted-fault", "t", "s", "c", (Step("Look."),))
    assert catalog.incidents.__wrapped__() == (planted,)


@pytest.mark.parametrize("key", ["text", "cause"])
def test_an_unknown_key_is_refused(tmp_path, key):
    (tmp_path / "planted.yaml").write_text(PLANTED.replace(key, f"remark: x, {key}"))
    with pytest.raises(TypeError, match="remark"):
        read_runbooks(tmp_path / "planted.yaml")


def test_an_incident_and_what_leads_to_it_refer_to_each_other():
    incident = catalog.find("expired-epoch")
    for name in ("EG109", "EpochgateExpired"):
        assert incident in catalog.related(catalog.find(name))
        assert catalog.find(name) in catalog.related(incident)
    assert incident not in catalog.related(catalog.find("EG001"))


def test_steps_without_a_command_are_left_out_of_the_commands():
    steps = (Step("First.", "true"), Step("Restart it."), Step("Last.", "false"))
    assert Runbook("a-b", "t", "s", "c", steps).commands == ["true", "false"]
