"""The schemas accept all shipped files, and the same values as their readers and core."""

import json
import re
from functools import cache
from pathlib import Path
from typing import Any

import jsonschema  # type: ignore[import-untyped]
import msgspec
import pytest
import yaml

from sidecar.core import canonical
from sidecar.core.rules import path_patterns, policy_body
from sidecar.policy.manifests import case, schema, schema_parts
from tests.support.paths import ROOT

FOLDER = ROOT / "policies"
SHIPPED = [path for path in sorted(FOLDER.rglob("*.yaml")) if path.parent.name != "invalid"]


@cache
def validator(kind: str) -> Any:
    return jsonschema.Draft202012Validator(schema.schema(kind))


@pytest.mark.parametrize("kind", schema.KINDS)
def test_each_schema_is_a_valid_json_schema(kind: str) -> None:
    jsonschema.Draft202012Validator.check_schema(schema.schema(kind))


@pytest.mark.parametrize("kind", schema.KINDS)
def test_the_stored_schemas_are_up_to_date(kind: str) -> None:
    file = FOLDER / "schemas" / schema.file_name(kind)
    command = f"epochgate policy schema {kind} | python -m json.tool --compact > {file}"
    assert json.loads(file.read_text()) == schema.schema(kind), f"out of date; run: {command}"


@pytest.mark.parametrize("path", SHIPPED, ids=lambda path: str(path.relative_to(FOLDER)))
def test_shipped_files_are_valid_and_name_their_schema(path: Path) -> None:
    text = path.read_text()
    data = yaml.safe_load(text)
    assert list(validator(data["kind"]).iter_errors(data)) == []
    named = re.match(r"# yaml-language-server: \$schema=(\S+)\n", text)
    assert named is not None
    assert (path.parent / named[1]).resolve() == FOLDER / "schemas" / schema.file_name(data["kind"])


@pytest.mark.parametrize(
    "pattern",
    ["/", "/a", "/a/b", "/*", "/**", "/a/*/b", "/a/**", "/a//b", "/%2e", "/a.b/~c", "",
     "a", "/a*", "/**/a", "/a b", "/a?b", "/a#b", "/é", "/a\nb", "/***", "//*"],
)  # fmt: skip
def test_the_schema_accepts_the_paths_that_core_accepts(pattern: str) -> None:
    known = schema.schema("GatePolicy")["properties"]["spec"]["properties"]["match"]
    said = known["properties"]["paths"]["items"]
    valid = jsonschema.Draft202012Validator(said).is_valid(pattern)
    # "//*" only core refuses: a wildcard in a path that is not plain.
    assert valid == (path_patterns.problem(pattern) is None or pattern == "//*")


TEXTS = (
    "a",
    "a-b.c_1",
    "A",
    "-a",
    "a" * 63,
    "a" * 64,
    "",
    "a\n",
    "GET",
    "G",
    "x-y",
    "x y",
    "\u00e9",
)


@pytest.mark.parametrize("kind", [canonical.Name, policy_body.Method, policy_body.Identifier])
def test_a_pattern_refuses_what_core_refuses(kind: object) -> None:
    valid = jsonschema.Draft202012Validator(schema_parts.typed(kind)).is_valid
    for text in TEXTS:
        try:
            msgspec.convert(text, type=kind)
        except msgspec.ValidationError:
            # `$` of ECMA is the end of the text; of Python also before a last line feed.
            assert not valid(text) or text.endswith("\n")
        else:
            assert valid(text)


def test_a_mapping_has_only_its_keys() -> None:
    made = schema_parts.mapping(
        {"a": schema_parts.flag("x"), "b": schema_parts.listed(schema_parts.text("y"), "z")}, "a"
    )
    valid = jsonschema.Draft202012Validator(made).is_valid
    assert valid({"a": True})
    assert valid({"a": True, "b": ["t"]})
    assert not any(map(valid, ({}, {"a": 2}, {"a": True, "b": []}, {"a": True, "c": 1})))


def test_a_span_can_be_0_and_a_duration_cannot() -> None:
    span, duration = (
        jsonschema.Draft202012Validator(made("x")).is_valid
        for made in (schema_parts.span, schema_parts.duration)
    )
    assert [span(said) for said in ("0", 0, "5s", "5")] == [True, True, True, False]
    assert [duration(said) for said in ("0", 0, "5s", "5")] == [False, False, True, False]


def is_valid_case(test_case):
    spec = {"policies": ["p.yaml"], "routes": "r.yaml", "cases": [{"name": "c", **test_case}]}
    found = jsonschema.Draft202012Validator(case.SPEC.schema)
    return not list(found.iter_errors(spec))


@pytest.mark.parametrize("lease", [*case.LEASES, {"age": "1s", "anchor": "both"}])
def test_a_lease_is_a_word_or_a_mapping(lease: object) -> None:
    assert is_valid_case({"given": {"lease": lease}, "expect": {"decision": "permit"}})
    assert not is_valid_case({"given": {"lease": "broken"}, "expect": {"decision": "permit"}})


@pytest.mark.parametrize("verdict", case.VERDICTS)
def test_a_parent_has_a_known_verdict(verdict: str) -> None:
    parent = {"id": "x", "verdict": verdict}
    assert is_valid_case({"given": {"request": {"parent": parent}}, "expect": {"decision": "deny"}})
    assert not is_valid_case(
        {"given": {"request": {"parent": {"verdict": "?"}}}, "expect": {"decision": "deny"}}
    )
