"""The table of sink kinds agrees with their type."""

from typing import get_args

from sidecar.runtime.config.sink_kinds import SINK_KINDS, SinkKindName, names_with


def test_each_kind_has_a_row_from_which_the_reference_takes_its_keys():
    assert tuple(SINK_KINDS) == get_args(SinkKindName)
    assert names_with("tokenFile") == "`http`, `otlp`, `otlp-traces` and `log-store`"
    assert names_with("maxLen") == "`redis`"
