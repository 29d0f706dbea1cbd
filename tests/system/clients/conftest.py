"""The fleet that the tests of clients and servers share."""

import pytest

from tests.system.clients.fleet import gate_fleet


@pytest.fixture(scope="package")
def fleet(tmp_path_factory):
    with gate_fleet(tmp_path_factory.mktemp("fleet")) as started:
        yield started
