"""Load policies and route tables as canonical bytes."""

from pathlib import Path

import pytest

from sidecar.core.rules import policy
from sidecar.policy.manifests import loader
from sidecar.policy.manifests.manifest import ResourceError
from sidecar.runtime.host.file_kind import BY_NAME
from tests.cli.written import POLICY, ROUTES, found


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "f.yaml"


@pytest.mark.parametrize(("text", "kind"), [(POLICY, loader.POLICY), (ROUTES, loader.ROUTES)])
def test_canonical_bytes_are_loaded_unchanged(file: Path, text: str, kind: str) -> None:
    file.write_text(text)
    built = loader.load(file)
    file.write_bytes(built[1])
    assert loader.load(file, kind) == built


def test_canonical_bytes_that_sidecars_refuse_are_refused(file: Path) -> None:
    file.write_text(POLICY)
    built = loader.load_policy(file)
    for damaged in (built + b"x", built.replace(b"/v1/**", b"/v1/*x"), built[:-1]):
        file.write_bytes(damaged)
        with pytest.raises(ResourceError):
            loader.load_policy(file)


def test_each_kind_is_accepted_only_where_it_is_wanted(file: Path) -> None:
    for text, other in ((POLICY, loader.ROUTES), (ROUTES, loader.POLICY)):
        assert f", not {BY_NAME[other].title};" in found(file, text, other)[0]
        file.write_text(text)
        file.write_bytes(loader.load(file)[1])
        with pytest.raises(ResourceError):
            loader.load(file, other)


def test_all_problems_of_a_policy_are_reported_at_once(file: Path) -> None:
    text = POLICY.replace("permit", "x").replace("POST", "post").replace("name: rest", "nam: rest")
    text = text.replace("failurePolicy: Fail", "failurePolicy: Fail\n  failurePolicy: Fail")
    assert len(found(file, text, loader.POLICY)) == 4


@pytest.mark.campaign
def test_ten_thousand_rules_can_be_loaded(tmp_path: Path) -> None:
    rules = (
        f"    - name: r{number}\n      action: permit\n      methods: [POST]\n"
        f"      paths: [/t/{number}]\n"
        for number in range(10_000)
    )
    head = "apiVersion: epochgate.io/v1alpha1\nkind: GatePolicy\nmetadata: {name: big}\n"
    file = tmp_path / "big.yaml"
    file.write_text(f"{head}spec:\n  rules:\n{''.join(rules)}")
    made = policy.parse(loader.load_policy(file))
    assert len(made.rules) == 10_000
