"""A signed file as text for people."""

import pytest
import yaml

from sidecar.core.reason import ProtocolError
from sidecar.policy.diff.readable_form import to_text
from sidecar.policy.manifests.loader import load_policy
from tests.cli.policy.made import policy_file
from tests.support import builders


def test_a_policy_has_its_expressions_as_text_and_no_methods_means_any(tmp_path):
    condition = "{name: short, expression: 'size(request.path) < 20'}"
    rule = f"{{name: all, action: permit, paths: [/**], matchConditions: [{condition}]}}"
    (shown,) = yaml.safe_load(to_text(load_policy(policy_file(tmp_path, "p", [rule]))))["rules"]
    assert shown["methods"] == "any"
    assert shown["conditions"] == [{"expression": "size(request.path) < 20", "name": "short"}]


def test_a_profile_is_shown_and_any_other_file_is_refused():
    assert to_text(builders.profile_bytes()).startswith("# profile\n")
    for raw in (b'{"_type":[]}', b"[]", b"text"):
        with pytest.raises(ProtocolError):
            to_text(raw)
