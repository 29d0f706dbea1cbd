"""`epochgate policy bench` prints lines that benchstat can read."""

import json
import re
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from sidecar.cli.policy.commands import policy
from sidecar.core import canonical
from sidecar.core.rules.policy import TYPE
from sidecar.terminal import BAD_DATA
from tests.cli.policy.made import CHAT, policy_file, table_file

# What golang.org/x/perf/benchfmt takes for a result.
LINE = re.compile(r"Benchmark\S*\s+[0-9]+\s+[0-9.]+ ns/op")


def call(*arguments: object) -> Result:
    return CliRunner().invoke(policy, ["bench", *(str(argument) for argument in arguments)])


@pytest.fixture
def cases_file(tmp_path: Path) -> Path:
    policy_file(tmp_path, "p", [CHAT])
    table_file(tmp_path)
    file = tmp_path / "cases.yaml"
    file.write_text(
        "apiVersion: epochgate.io/v1alpha1\nkind: GatePolicyTest\nmetadata: {name: n}\n"
        "spec:\n  policies: [p.yaml]\n  routes: routes.yaml\n  cases:\n"
        "    - {name: one by one, expect: {decision: deny}}\n"
        "    - {name: elsewhere, given: {workload: {region: eu}}, expect: {decision: deny}}\n"
    )
    return file


def test_count_sets_the_number_of_measurements(cases_file: Path) -> None:
    lines = call(cases_file, "--time", "1ms", "--count", "2").stdout.splitlines()
    found = [line.split()[0] for line in lines if LINE.fullmatch(line)]
    assert found == [
        "BenchmarkDecide/p/one_by_one", "BenchmarkDecide/p/one_by_one",
        "BenchmarkDecide/p/elsewhere", "BenchmarkDecide/p/elsewhere",
    ]  # fmt: skip
    assert lines[0].startswith("goos: ")
    assert lines[-1] == "PASS"


def test_one_request_is_measured_and_printed_as_json(cases_file: Path) -> None:
    folder = cases_file.parent
    words = ("--routes", folder / "routes.yaml", "--path", "/v1/chat", "--time", "1ms")
    (one,) = json.loads(call(folder / "p.yaml", *words, "-o", "json").stdout)
    assert one["name"] == "p/GET/v1/chat"
    assert one["loops"] >= 1
    assert one["ns_per_op"] > 0


def test_missing_or_superfluous_options_are_refused(cases_file: Path) -> None:
    done = call(cases_file, "--path", "/v1/chat")
    assert (done.exit_code, "omit --routes" in done.stderr) == (2, True)
    done = call(cases_file.parent / "p.yaml")
    assert (done.exit_code, "with --routes" in done.stderr) == (2, True)


@pytest.mark.campaign
def test_a_built_policy_can_be_measured(tmp_path: Path) -> None:
    rules = [
        {"action": "permit", "headers": [], "in_flight": "cut", "methods": ["POST"],
         "name": f"r{number}", "paths": [f"/t/{number}"]}
        for number in range(10_000)
    ]  # fmt: skip
    built = tmp_path / "policy.json"
    built.write_bytes(canonical.encode({"_type": TYPE, "name": "big", "rules": rules}))
    words = ("--routes", table_file(tmp_path), "--path", "/t/9999", "--time", "1ms", "-o", "json")
    (one,) = json.loads(call(built, *words).stdout)
    assert one["name"] == "big/GET/t/9999"


def test_a_request_that_sidecars_refuse_is_not_measured(cases_file: Path) -> None:
    words = ("--routes", cases_file.parent / "routes.yaml", "--path", "/<a>")
    done = call(cases_file.parent / "p.yaml", *words)
    assert (done.exit_code, "refuse this request" in done.stderr) == (BAD_DATA, True)
