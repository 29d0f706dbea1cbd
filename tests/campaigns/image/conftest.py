"""One build of the image for all tests, and a pod in which its containers run."""

from itertools import count

import pytest

from sidecar import __version__
from tests.campaigns.image.build import REGISTRY, Docker
from tests.campaigns.image.containers import Container
from tests.campaigns.walkthroughs.host import host
from tests.support import programs
from tests.support.manual_commands import assigned
from tests.system.integration.namespaces import Namespace


@pytest.fixture(scope="session")
def docker(tmp_path_factory):
    programs.require("runc")
    with host(tmp_path_factory.mktemp("host"), online=True) as terminal:
        yield Docker(terminal)


@pytest.fixture(scope="session")
def image(docker):
    """The image that the command of the manual builds."""
    (command,) = assigned(__file__, "docs/start/install.md")
    docker.terminal.run(command.replace("REGISTRY", REGISTRY))
    return docker.open(f"{REGISTRY}/epochgate:{__version__}")


@pytest.fixture
def network(docker):
    made = Namespace()
    made.run(programs.require("ip"), "link", "set", "lo", "up")
    with made.inside():
        yield made
    made.close()


@pytest.fixture
def start(image, network, tmp_path):
    """Return a function that starts a container; see `Container` for its arguments."""
    containers, numbers = [], count()

    def start_container(args=None, *, image=image, **options):
        folder = tmp_path / f"container-{next(numbers)}"
        containers.append(Container(image, folder, network, args, **options))
        return containers[-1]

    yield start_container
    for container in containers:
        container.remove()
