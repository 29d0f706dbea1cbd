"""The shipped policies need no CEL library."""

import sys

import pytest

from sidecar.policy import cel
from sidecar.policy.cel import precompiled
from sidecar.policy.manifests.loader import load_policy
from sidecar.terminal import CliError
from tests.support.paths import ROOT
from tools import precompile


def remove_library(monkeypatch):
    monkeypatch.delattr(cel, "library", raising=False)
    monkeypatch.delitem(sys.modules, "sidecar.policy.cel.library", raising=False)
    monkeypatch.setitem(sys.modules, "cel_expr_python", None)


def test_the_compiled_expressions_are_up_to_date():
    assert precompiled.FILE.read_text() == precompile.render(), "run: make policies"


@pytest.mark.parametrize("path", precompile.POLICIES, ids=lambda path: path.stem)
def test_an_edited_copy_has_the_same_bytes_without_the_library(path, tmp_path, monkeypatch):
    copy = tmp_path / "mine.yaml"
    copy.write_text(path.read_text().replace("name: permit-", "name: my-"), newline="\r\n")
    compiled = load_policy(copy)
    remove_library(monkeypatch)
    assert load_policy(copy) == compiled


@pytest.mark.parametrize(("old", "new"), [("<= 128", "<= 64"), ("name: origin\n", "name: other\n")])
def test_a_changed_expression_or_variable_needs_the_library(old, new, tmp_path, monkeypatch):
    copy = tmp_path / "mine.yaml"
    copy.write_text((ROOT / "policies/mcp.yaml").read_text().replace(old, new))
    remove_library(monkeypatch)
    with pytest.raises(CliError, match=r"variables\..*install 'cel-expr-python"):
        load_policy(copy)
