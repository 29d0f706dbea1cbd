"""One control plane and one Helm release for all tests of a session.

Tests create their objects in namespaces of their own, from `cluster.namespace(labels)`. A test that
creates objects outside of namespaces, such as admission policies, deletes them again.
"""

import pytest

from tests.campaigns.kubernetes.control_plane import ControlPlane
from tests.campaigns.kubernetes.release import Release


@pytest.fixture(scope="session")
def cluster(tmp_path_factory):
    with ControlPlane(tmp_path_factory.mktemp("cluster")) as running:
        yield running


@pytest.fixture(scope="session")
def api(cluster):
    return cluster.api


@pytest.fixture(scope="session")
def release(cluster, tmp_path_factory):
    """The release as the last test left it. Call `install(values)` or `uninstall()` first."""
    return Release(cluster, tmp_path_factory.mktemp("release") / "trust")


@pytest.fixture
def chart(release):
    """The release with the default values. This takes no time if the last test used it, too."""
    return release.install()
