import pytest

from tests.campaigns.proxies import setting as settings


@pytest.fixture(scope="module")
def setting(request, tmp_path_factory):
    """A fleet for one file of tests. The file's `POLICY` has further fields of the policy."""
    policy = getattr(request.module, "POLICY", {})
    with settings.running(tmp_path_factory.mktemp("proxies"), **policy) as running:
        yield running


@pytest.fixture(scope="module")
def shipped(setting):
    return setting.wait_for_routes(setting.start_proxies())


@pytest.fixture(scope="module")
def failing_open(setting):
    return setting.wait_for_routes(setting.start_proxies(settings.FAIL_OPEN))


@pytest.fixture
def arrivals(setting):
    """The requests that reach the service during a test."""
    setting.service.arrivals.clear()
    return setting.service.arrivals
