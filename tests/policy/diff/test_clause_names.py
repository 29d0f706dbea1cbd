"""A decision depends on the names in conditions and validations, and in the variables they use."""

from sidecar.core.rules.policy_body import (
    AnnotationBody,
    ConditionBody,
    ExpressionBody,
    VariableBody,
)
from sidecar.policy.diff.clause_names import deciding_names
from tests.policy.diff.test_differences import CHAT, body, with_


def reading(name):
    return ExpressionBody(code=[["name", name]], text=name)


def test_unused_variables_and_annotations_do_not_count():
    variables = (
        VariableBody(reading("request.tool"), "a"), VariableBody(reading("variables.a"), "b"),
        VariableBody(reading("request.path"), "unused"),
    )  # fmt: skip
    rule = with_(CHAT, conditions=(ConditionBody(reading("variables.b"), "c"),))
    annotations = (AnnotationBody("key", reading("request.model")),)
    found = deciding_names(body(rule, variables=variables, annotations=annotations))
    assert found == {"variables.a", "variables.b", "request.tool"}
