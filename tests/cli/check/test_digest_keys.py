"""`epochgate check` warns if the records of a caller cannot be found with one key."""

from types import SimpleNamespace

import pytest

from sidecar.cli.check import digest_keys
from sidecar.core.decision.report_counters import encode_digest_key
from tests.audit.subjects import logs
from tests.support import builders

SHARED, SECOND = (encode_digest_key(digit * 16, is_own=False) for digit in "ab")
OWN = encode_digest_key("c" * 16, is_own=True)


def results(policy, counters):
    sidecars = {
        str(number): SimpleNamespace(body=builders.report_body(counters=one))
        for number, one in enumerate(counters)
    }
    fleet = SimpleNamespace(sidecars=sidecars, plans=lambda: {"": SimpleNamespace(policy=policy)})
    return [finding.result for finding in digest_keys.subjects(SimpleNamespace(fleet=fleet))]


@pytest.mark.parametrize(
    ("counters", "result"),
    [([SHARED, SHARED], "ok"), ([OWN], "warning"), ([SHARED, SECOND], "warning"),
     ([SHARED, {}], "skipped")],
)  # fmt: skip
def test_keys_matter_only_if_the_policy_records_callers(counters, result):
    assert results(logs.PERMIT.snapshot.policy.raw, counters) == [result]
    assert results(builders.POLICY, counters) == []
