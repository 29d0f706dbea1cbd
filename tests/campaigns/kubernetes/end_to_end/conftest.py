import pytest

from tests.campaigns.kubernetes.end_to_end.fleet import IMAGE, Fleet
from tests.campaigns.kubernetes.node.node import Node

_NODE = pytest.StashKey[Node]()


@pytest.fixture(scope="module")
def node(request, tmp_path_factory):
    """A new cluster takes less time than clearing an old one. Each parameter gets its own."""
    with Node(tmp_path_factory.mktemp("node")) as running:
        running.add_image(IMAGE)
        request.config.stash[_NODE] = running
        yield running
        del request.config.stash[_NODE]


@pytest.fixture(scope="module")
def fleet(node):
    running = Fleet(node)
    running.install()
    running.add_port_mode()
    return running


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
