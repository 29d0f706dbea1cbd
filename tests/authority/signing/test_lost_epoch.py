"""No epoch is signed with a number that the fleet uses, after the peers have lost their data."""

import pytest

from sidecar.core.objects.trust import Mark, TrustRef
from sidecar.core.peers import redis_keys
from sidecar.terminal import BAD_DATA
from tests.cli.operator_session import Operator

pytestmark = pytest.mark.redis


@pytest.fixture
def operator(valkeys, tmp_path):
    return Operator(tmp_path, valkeys)


def report_epoch(operator, number, trust=None):
    ours = TrustRef(version=operator.fleet.trust.version, sha256=operator.fleet.trust.sha256)
    return operator.report(epoch=Mark(seq=number, sha256="a" * 64), trust=trust or ours)


def test_empty_peers_get_no_first_epoch_while_a_sidecar_uses_one(operator):
    name = report_epoch(operator, 1)
    refused = operator.issue()
    assert refused.exit_code == BAD_DATA
    assert f"they hold no epoch, but sidecar {name} uses epoch 1" in refused.stderr
    assert "epochgate explain peers-lost-data" in refused.stderr
    assert operator.on_peers("GET", redis_keys.head_key("test")) == [None] * 3


def test_only_a_higher_number_than_that_on_the_peers_counts(operator):
    operator.issue()
    report_epoch(operator, 1)
    assert operator.epoch("renew").exit_code == 0
    report_epoch(operator, 3)
    assert "they hold only epoch 2, but" in operator.epoch("renew").stderr
    assert operator.newest()["seq"] == 2


def test_force_overrides_a_report_because_any_sidecar_can_write_one(operator):
    report_epoch(operator, 99)
    forced = operator.issue("--force")
    assert (forced.exit_code, operator.newest()["seq"]) == (0, 1)
    assert "warning: the peers have lost data" in forced.stderr


@pytest.mark.parametrize(("version", "exit_code"), [(1, 0), (2, BAD_DATA)])
def test_a_report_under_another_trust_document_counts_if_that_is_later(
    operator, version, exit_code
):
    report_epoch(operator, 5, TrustRef(version=version, sha256="b" * 64))
    assert operator.issue().exit_code == exit_code
