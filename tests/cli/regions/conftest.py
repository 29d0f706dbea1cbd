"""The fixture of the tests with two regions."""

import pytest

from tests.cli.regions.two_regions import Regions


@pytest.fixture
def both(make_valkey, tmp_path):
    return Regions(tmp_path, [make_valkey() for _ in range(6)])
