"""A peer that a pod fills may evict the claim with which a command signs the next epoch."""

import pytest

from sidecar.authority.signing import object_signer
from sidecar.core.peers import redis_keys
from tests.cli.operator_session import Operator

pytestmark = [pytest.mark.campaign, pytest.mark.redis]


@pytest.mark.parametrize("is_taken", [False, True])
def test_an_evicted_claim_stops_the_command_only_if_another_one_took_it(
    tmp_path, make_valkey, monkeypatch, is_taken
):
    """Two epochs with one number would stop the beats of the whole domain."""
    operator = Operator(tmp_path, [make_valkey() for _ in range(3)])
    key = redis_keys.successor_key("test", operator.fleet.trust.sha256)
    make_epoch = object_signer.make_epoch

    def sign_while_evicted(*arguments):
        operator.on_peers(*(("SET", key, "other") if is_taken else ("DEL", key)))
        return make_epoch(*arguments)

    monkeypatch.setattr(object_signer, "make_epoch", sign_while_evicted)
    done = operator.issue()
    assert ("another command is signing" in done.output) == is_taken
    assert operator.on_peers("EXISTS", redis_keys.head_key("test")) == [not is_taken] * 3
