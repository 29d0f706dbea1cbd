import pytest

from tests.campaigns.kubernetes.end_to_end.fleet import Fleet
from tests.campaigns.kubernetes.node.node import Node
from tests.campaigns.kubernetes.release import NAMESPACE

_NODE = pytest.StashKey[Node]()


@pytest.fixture(scope="module")
def fleet(request, cluster, release, tmp_path_factory):
    release.uninstall()
    with Node(cluster, tmp_path_factory.mktemp("node"), [NAMESPACE]) as node:
        request.config.stash[_NODE] = node
        running = Fleet(node, tmp_path_factory.mktemp("home"))
        try:
            running.install()
            yield running
        finally:
            running.remove()


@pytest.fixture
def deploy(fleet):
    """Deploy models that are deleted after the test."""
    before = len(fleet.workloads)
    yield fleet.deploy
    for workload in fleet.workloads[before:]:
        workload.delete()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    """Add the events and logs of the pods to the report of a failure."""
    report = yield
    if report.failed and (node := item.config.stash.get(_NODE, None)):
        report.sections.append((f"the pods in {node.folder}", node.describe()))
    return report
