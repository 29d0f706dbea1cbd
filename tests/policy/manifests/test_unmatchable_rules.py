"""Find the rules that no request can match, and no others."""

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.core.rules import path_patterns, policy
from sidecar.gate.proxy.http1.request_parser import TARGET
from sidecar.policy.manifests import loader, unmatchable_rules
from sidecar.policy.manifests.manifest import ResourceError
from tests.support.paths import ROOT

SIGNED = ROOT / "tests/system/policies/signed_before/policy.json"


@pytest.mark.parametrize(
    ("pattern", "says"),
    [
        ("/v1/files/{id}", "'{' is not allowed in a path; use * for one segment"),
        ("/a/<id>", "'<' is not allowed in a path; use * for one segment"),
        ("/a\\b", r"'\\' is not allowed in a path; percent-encode it"),
        ('/a"', "is not allowed in a path; percent-encode it"),
        ("/100%", "'%' is not a valid percent-encoding; write % as %25"),
        ("/a%2f%zz", "'%zz' is not a valid percent-encoding"),
        ("/a%00", "'%00' is not a valid percent-encoding"),
        ("/a%c0%af", "'%c0' is not a valid percent-encoding"),
    ],
)
def test_paths_that_no_request_can_have(pattern: str, says: str) -> None:
    found = unmatchable_rules.path_problem(pattern)
    assert found is not None
    assert says in found


@pytest.mark.parametrize(
    "pattern", ["/", "/v1/**", "/v1/*/x", "/a%2fb", "/a%2Fb", "/a//b", "/x:y", "/a|b", "/~a;v=1"]
)
def test_paths_that_requests_can_have(pattern: str) -> None:
    assert unmatchable_rules.path_problem(pattern) is None


@given(st.text('/{}<>%0aAzZ"\\|^`[]*.;~2fcC', max_size=12))
def test_exactly_the_paths_that_sidecars_refuse_are_found(text: str) -> None:
    pattern = f"/{text}"
    if path_patterns.problem(pattern) is None:
        served = TARGET.fullmatch(pattern.encode()) and not {"{", "}"} & {*pattern}
        assert (unmatchable_rules.path_problem(pattern) is None) == bool(served)


def test_methods_that_sidecars_refuse_are_found() -> None:
    assert unmatchable_rules.method_problem("DELETE") is None
    assert unmatchable_rules.method_problem("TRACE") is None, "always denied, as the rule wants it"
    assert "can never match" in str(unmatchable_rules.method_problem("DELTE"))


def test_unmatchable_rules_are_refused_only_in_new_files(tmp_path: Path) -> None:
    policy.parse(loader.load_policy(SIGNED))
    for file in (SIGNED, SIGNED.with_suffix(".yaml")):
        assert loader.load(file, maybe_signed=True)[1] == SIGNED.read_bytes()
        with pytest.raises(ResourceError) as caught:
            loader.load(file)
        assert len(caught.value.problems) == 5
    other = (
        SIGNED.with_suffix(".yaml")
        .read_text()
        .replace("  variables:", "  rollout: {percent: 1, otherwise: other.yaml}\n  variables:")
    )
    (tmp_path / "other.yaml").write_text(SIGNED.with_suffix(".yaml").read_text())
    (tmp_path / "p.yaml").write_text(other)
    with pytest.raises(ResourceError) as caught:
        loader.load(tmp_path / "p.yaml")
    assert len(caught.value.problems) == 10
