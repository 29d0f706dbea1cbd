"""Queries, counts and `explain` find and show the models and tools that records name."""

import json

import pytest
from click.testing import CliRunner

from sidecar.audit.read import recorded_names
from sidecar.cli.audit.commands import audit
from sidecar.cli.explain.commands import explain
from sidecar.core.request import requested_model
from tests.audit_report.builders import Pod
from tests.support import builders

EPOCH = builders.make_epoch(builders.make_trust())
REQUESTS = {
    "plain": {"requested-model": "tiny"},
    "spelled": {"requested-model": "registry.ollama.ai/library/Tiny:latest"},
    "several": {"requested-model": "down,tiny"},
    "alias": {"requested-model": "gpt-4", "served-model": "tiny"},
    "comma": {"requested-model": requested_model.recorded_names([b"small, big"])},
    "other": {"requested-model": "tiny:7b"},
    "batch": {"requested-tool": "search,Wipe", "rpc-method": "tools/call"},
    "one-tool": {"requested-tool": requested_model.recorded_names([b"a,wipe"])},
    "list": {"runs": "nothing"},
}


@pytest.fixture
def pod(tmp_path):
    pod = Pod(tmp_path)
    pod.ids = {
        name: pod.permit(EPOCH, at=1, rule=name, annotations=annotations)
        for name, annotations in REQUESTS.items()
    }
    pod.write()
    return pod


def call(pod, command, *words):
    return CliRunner().invoke(audit, [command, str(pod.folder), *words]).stdout


@pytest.mark.parametrize(
    ("option", "name", "rules"),
    [
        ("--model", "TINY:latest", ["plain", "spelled", "several", "alias"]),
        ("--model", "gpt-4", ["alias"]),
        ("--model", "big", ["comma"]),
        ("--model", "small, big", ["comma"]),
        ("--model", "tiny:7b", ["other"]),
        ("--model", "wipe", []),
        ("--tool", "wipe", ["batch"]),
        ("--tool", "a,wipe", ["one-tool"]),
        ("--tool", "wip", []),
    ],
)
def test_a_query_finds_the_decisions_and_outcomes_for_a_name(pod, option, name, rules):
    found = [json.loads(line) for line in call(pod, "query", option, name, "-ojson").splitlines()]
    assert [one.get("rule") for one in found] == [word for rule in rules for word in (rule, None)]


def test_a_name_that_was_cut_or_escaped_is_not_exact():
    recorded = requested_model.recorded_names([b"x" * 200, b"a,b", b"tiny"])
    names = recorded_names.names_in({"key": recorded}, "key")
    assert [recorded_names.is_exact(name) for name in names] == [False, False, True]


def test_lines_counts_and_explanations_name_the_served_model_and_the_tool(pod):
    lines = call(pod, "query")
    assert " model=gpt-4 served=tiny " in lines
    assert " rpc=tools/call tool=" in lines
    assert " runs=nothing " in lines
    assert "served under another name: 1 tiny\n" in call(pod, "stats")
    assert json.loads(call(pod, "stats", "-ojson"))["tools"]["search,Wipe"] == 1
    for rule, row in ("alias", "Served as   tiny"), ("batch", "Tool        search,Wipe"):
        done = CliRunner().invoke(explain, [pod.ids[rule], "--audit", str(pod.folder)])
        assert row in done.stdout, done.output
