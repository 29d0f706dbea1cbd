"""What a record tells the policy that wrote it."""

from sidecar.core.log import record
from sidecar.core.request.parent_decision import NO_CLAIM
from tests.cli.policy.made import CHAT
from tests.policy.replay.test_signed_replay import Gated, head, written


def test_the_recorded_model_is_used_unless_it_may_come_from_the_path(tmp_path):
    rule = "{name: all, action: permit, paths: [/v1/**]}"
    raw = written(tmp_path, rule, budgets="{models: [small]}", model="{from: body, maxBytes: 1KiB}")
    heads = [head(model=b"small"), head(model=b"large"), head("GET", "/v1/models/large")]
    gated = Gated(tmp_path, raw, heads)
    assert [one.decision for one in gated.records] == ["permit", "deny", "permit"]
    assert gated.results() == ["agree", "agree", "not replayable"]
    assert gated.results(annotations={record.MODEL_ANNOTATION: "large"})[0] == "differ"


def test_a_permit_without_a_parent_differs_only_if_the_policy_requires_one(tmp_path):
    request = head()
    request.parent = NO_CLAIM
    for required, result in (("false", "agree"), ("true", "differ")):
        raw = written(tmp_path, CHAT, parent=f"{{required: {required}, maxAge: 1m}}")
        gated = Gated(tmp_path / required, raw, [request])
        assert gated.results(decision="permit", reason=None, rule="chat", route="api") == [result]
