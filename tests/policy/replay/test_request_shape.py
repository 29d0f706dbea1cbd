"""Requests that no rule can tell apart are decided once."""

import msgspec

from sidecar.policy.replay import signed_replay
from tests.policy.replay.test_signed_replay import Gated, head, written


def test_paths_that_differ_in_an_id_share_a_result_only_if_no_rule_can_tell(tmp_path, monkeypatch):
    deny = "{name: secret, action: deny, paths: [/v1/*/secret]}"
    permit = "{name: all, action: permit, paths: [/v1/**]"
    paths = ("/v1/a7/b7", "/v1/c7/d7", "/v1/c7/secret", "/v1/%61/d7", "/v1/e7/f7")
    heads, calls, real = [head(path=path) for path in paths], [], signed_replay._compare
    monkeypatch.setattr(signed_replay, "_compare", lambda *given: calls.append(1) or real(*given))
    by_expression = ", matchConditions: [{name: c, expression: \"!request.path.contains('d7')\"}]}"
    for name, rule, decided in (("a", f"{permit}}}", 3), ("b", permit + by_expression, 5)):
        calls.clear()
        gated = Gated(tmp_path / name, written(tmp_path, deny, rule), heads)
        # Each record now claims what is true of the first one.
        first, replace_fields = gated.records[0], msgspec.structs.replace
        found = gated.replay(replace_fields(first, path=path) for path in paths)
        denied = sum(one.decision == "deny" for one in gated.records)
        assert (found.count("differ"), len(calls)) == (denied, decided)
