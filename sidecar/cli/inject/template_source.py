"""Finds the rendered pod template in a cluster or in a file."""

from dataclasses import dataclass
from pathlib import Path

from sidecar import terminal
from sidecar.cli import kubectl
from sidecar.cli.inject import documents
from sidecar.kubernetes.injector import names, template, workloads
from sidecar.kubernetes.injector.template import Object, Template
from sidecar.terminal import CliError

_RENDER = "helm template epochgate CHART --values VALUES > epochgate.yaml"


@dataclass(frozen=True, slots=True)
class Installation:
    """The template of a Helm release, and its namespace, in which no pod is gated."""

    template: Template
    namespace: str


def from_cluster(namespace: str) -> Installation:
    """Return the template of the release in a namespace.

    Raises:
        CliError: The cluster does not answer, or has no usable template.
    """
    advice = "without a cluster, give the output of `helm template` with --template FILE"
    try:
        found = kubectl.find("configmap", names.TEMPLATE_CONFIG_MAP, namespace)
    except CliError as error:
        raise CliError(f"{error.message}; {advice}", error.exit_code) from None
    place = f"ConfigMap {namespace}/{names.TEMPLATE_CONFIG_MAP}"
    if found is None:
        raise CliError(
            f"{place}: does not exist; install the Helm chart, or name its namespace with "
            f"--system-namespace; {advice}",
            terminal.UNAVAILABLE,
        )
    return _installation(found, place)


def from_file(path: Path) -> Installation:
    """Return the template in the output of `helm template` or of `kubectl get configmap`.

    Raises:
        CliError: The file has no usable template.
        OSError: The file cannot be read.
    """
    for document in documents.read(path):
        for found in workloads.objects(document.value):
            if workloads.title(found) == f"ConfigMap {names.TEMPLATE_CONFIG_MAP}":
                return _installation(found, document.place)
    raise CliError(
        f"{path}: contains no ConfigMap {names.TEMPLATE_CONFIG_MAP}; create it with: {_RENDER}",
        terminal.BAD_DATA,
    )


def _installation(config_map: Object, place: str) -> Installation:
    data = config_map.get("data")
    text = data.get(names.TEMPLATE_KEY) if isinstance(data, dict) else None
    try:
        loaded = template.load(text if isinstance(text, str) else "")
    except ValueError as error:
        raise CliError(f"{place}: {names.TEMPLATE_KEY}: {error}", terminal.BAD_DATA) from None
    return Installation(loaded, workloads.metadata(config_map, "namespace"))
