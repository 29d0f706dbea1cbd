"""A trust document and a default rendering for the tests that need no cluster."""

import pytest
from click.testing import CliRunner

from sidecar.cli.main import epochgate
from tests.campaigns.kubernetes.chart.rendering import render


@pytest.fixture(scope="session")
def make_trust(tmp_path_factory):
    """Run `epochgate trust init` with more options, and return the path of the trust document."""

    def make(*options, domain="example"):
        folder = tmp_path_factory.mktemp("fleet") / "trust"
        arguments = ["trust", "init", "--domain", domain, "--out", str(folder), *options]
        done = CliRunner().invoke(epochgate, arguments, catch_exceptions=False)
        assert done.exit_code == 0, done.output
        return folder / "trust.json"

    return make


@pytest.fixture(scope="session")
def trust_file(make_trust):
    return make_trust()


@pytest.fixture(scope="session")
def trust(trust_file):
    return trust_file.read_text()


@pytest.fixture(scope="session")
def defaults(trust):
    return render({"trust": trust})
