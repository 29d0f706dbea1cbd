"""Finds out in which mode the pods of a namespace are gated."""

from collections.abc import Iterable

from sidecar import terminal
from sidecar.cli import kubectl
from sidecar.kubernetes.injector import workloads
from sidecar.kubernetes.injector.injection import choose_mode
from sidecar.kubernetes.injector.template import Mode, Object
from sidecar.terminal import CliError


class NamespaceModes:
    """The mode of each namespace, from the manifests and from the cluster.

    Args:
        objects: All objects of the manifests. The labels of a Namespace there count as applied.
        has_cluster: Whether the cluster may be asked.
    """

    def __init__(self, objects: Iterable[Object], *, has_cluster: bool) -> None:
        self._written = {
            workloads.metadata(found, "name"): found
            for found in objects
            if (found.get("apiVersion"), found.get("kind")) == ("v1", "Namespace")
        }
        self._has_cluster = has_cluster
        self._modes: dict[str, Mode] = {}

    def mode(self, namespace: str) -> Mode:
        """Return the mode of a namespace; for the empty name, of kubectl's current one.

        Raises:
            CliError: The cluster does not answer.
        """
        if namespace not in self._modes:
            self._modes[namespace] = self._find_mode(namespace or self._current_namespace())
        return self._modes[namespace]

    def _current_namespace(self) -> str:
        if not self._has_cluster:
            return next(iter(self._written)) if len(self._written) == 1 else ""
        name = kubectl.run("config", "view", "--minify", "--output=jsonpath={..namespace}")
        return name.strip() or "default"

    def _find_mode(self, namespace: str) -> Mode:
        try:
            stored = kubectl.find("namespace", namespace) if self._has_cluster else None
        except CliError as error:
            raise CliError(f"{error.message}; or choose with --mode", error.exit_code) from None
        written = self._written.get(namespace)
        if stored is None and written is None:
            name = f"the namespace {namespace}" if namespace else "the namespace"
            terminal.print_text(
                f"note: the labels of {name} are not known, so its pods get the mode redirect; if "
                "it enforces the standard baseline or restricted, add --mode port",
                err=True,
            )
        return choose_mode(_labels(stored) | _labels(written))


def _labels(namespace: Object | None) -> Object:
    metadata = (namespace or {}).get("metadata")
    labels = metadata.get("labels") if isinstance(metadata, dict) else None
    return labels if isinstance(labels, dict) else {}
