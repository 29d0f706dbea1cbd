"""Find the services that run in a namespace, and so need the password of their account there."""

from collections.abc import Iterable, Sequence

from sidecar import terminal
from sidecar.cli import kubectl
from sidecar.deployment.inventory import Document, Inventory, table_at
from sidecar.deployment.scaffold import accounts
from sidecar.kubernetes.checks import workload
from sidecar.kubernetes.checks.namespaces import Namespace
from sidecar.kubernetes.injector import injection
from sidecar.terminal import CliError

_KINDS = "pods,replicationcontrollers,deployments,replicasets,statefulsets,daemonsets,jobs,cronjobs"


def read_namespace(name: str) -> Namespace:
    """Return the labels and annotations of a namespace.

    Raises:
        CliError: it does not exist.
    """
    found = kubectl.find("namespace", name)
    if found is None:
        message = f"the namespace {name} does not exist; create it with `kubectl create namespace`"
        raise CliError(message, terminal.UNAVAILABLE)
    labels, annotations = (table_at(found, "metadata", key) for key in ("labels", "annotations"))
    return Namespace(name, labels, annotations, is_defined=True)


def running_in(namespace: Namespace) -> list[str]:
    """Return the services of the workloads in a namespace, as far as it permits their names."""
    inventory = Inventory()
    for value in kubectl.list_objects(_KINDS, f"--namespace={namespace.name}"):
        inventory.add(Document("", value, is_live=True))
    found = {injection.service_of(one.pod) for one in workload.find(inventory)}
    return sorted(
        name for name in found if accounts.is_name(name) and namespace.permits_service(name)
    )


def for_release(namespaces: Sequence[str], listed: Iterable[str]) -> dict[str, list[str]]:
    """Return the services of each namespace of a release.

    A service that the values list, and that runs nowhere yet, may start in any of the namespaces.
    """
    running = [(one, running_in(one)) for one in map(read_namespace, namespaces)]
    expected = set(listed).difference(*(services for _, services in running))
    return {
        one.name: sorted({*services, *filter(one.permits_service, expected)})
        for one, services in running
    }
