"""Write an order while peers are frozen."""

import pytest

from tests.cli.operator_session import Operator

pytestmark = pytest.mark.redis


@pytest.fixture
def operator(valkeys, tmp_path):
    return Operator(tmp_path, valkeys)


@pytest.mark.campaign
def test_the_user_learns_what_a_frozen_peer_means(operator, monkeypatch):
    monkeypatch.setattr("sidecar.cli.options.peer_options.TIMEOUT_MS", 1000)
    operator.servers[0].pause()
    assert "Waiting for the other peers" in operator.halt().stderr
    for server in operator.servers:
        server.pause()
    assert "a slow peer may still do so" in operator.halt().stderr
