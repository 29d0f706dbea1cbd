"""Lifetimes of epochs, and `epochgate epoch renew`."""

import time

import pytest

from sidecar.runtime.host import clock
from tests.cli.operator_session import Operator
from tests.support.builders import DAY_MS

pytestmark = pytest.mark.redis


@pytest.fixture
def operator(valkeys, tmp_path):
    return Operator(tmp_path, valkeys)


def test_the_first_epoch_lives_a_year_and_later_ones_as_long_as_the_one_before(operator):
    assert "Epoch 1 ends in 365 days, at " in operator.issue().stderr
    assert operator.life_ms() == 365 * DAY_MS
    operator.issue("--not-after", "30d", "--service", "chat")
    for command in (("issue", *operator.files), ("renew",), ("rollback", "--to", 1)):
        assert operator.epoch(*command).exit_code == 0
        assert operator.life_ms() == 30 * DAY_MS


def test_an_expired_epoch_is_renewed_with_the_same_content(operator):
    assert "no epoch to renew" in operator.epoch("renew").stderr
    operator.issue("--not-after", "1s", "--service", "chat", "--max-unacked", "5s")
    first = operator.newest()
    time.sleep(max(0, first["not_after"] - clock.now().wall) / 1000)  # expiry is no event
    assert operator.epoch("renew", "--not-after", "1h").exit_code == 0
    assert {name for name, value in operator.newest().items() if value != first[name]} == {
        "sha256", "seq", "prev_sha256", "issued_at", "not_before", "not_after", "reason",
    }  # fmt: skip
