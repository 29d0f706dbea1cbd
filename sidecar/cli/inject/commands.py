"""`epochgate inject`: print manifests with the gate in each of their pods."""

from collections.abc import Callable, Iterable
from pathlib import Path

import click

from sidecar import terminal
from sidecar.cli import kubectl
from sidecar.cli.inject import documents, template_source
from sidecar.cli.inject.template_source import Installation
from sidecar.cli.options.common_options import Word
from sidecar.kubernetes.injector import injection, names, resources, workloads
from sidecar.kubernetes.injector.injection import PodRefusedError, choose_mode
from sidecar.kubernetes.injector.template import MODES, Mode, Object
from sidecar.terminal import CliError

EXAMPLE = """\b
Example:
  epochgate inject -f chat.yaml > chat-gated.yaml
  epochgate inject -f chat.yaml --template epochgate.yaml --mode port
"""
_INPUT = click.Path(path_type=Path, dir_okay=False, exists=True, allow_dash=True)
_UNKNOWN_KIND = (
    "gets no sidecar, because this command cannot change the pods of this kind; run it in a "
    "namespace with the label epochgate.io/gate=required and an injector"
)
_BURSTABLE = (
    "loses the class Guaranteed; to keep it, make the requests equal to the limits in the chart's "
    "values sidecar.resources and sidecar.agentResources"
)


@click.command(epilog=EXAMPLE)
@click.option(
    "-f",
    "--filename",
    "files",
    type=_INPUT,
    multiple=True,
    required=True,
    help="File with Kubernetes manifests, or - for standard input. Can be repeated.",
)
@click.option(
    "--template",
    "template_file",
    type=_INPUT,
    help="Output of `helm template` for the chart of Epochgate. With it, no cluster is asked.",
)
@click.option(
    "--mode",
    type=Word(MODES),
    help="How connections reach the sidecar.  [default: by the labels of the namespace]",
)
@click.option(
    "-n",
    "--namespace",
    metavar="NAME",
    default="",
    help="Namespace of the objects that name none.  [default: the current one of kubectl]",
)
@click.option(
    "--system-namespace",
    metavar="NAME",
    default=names.SYSTEM_NAMESPACE,
    show_default=True,
    help="Namespace in which the Helm chart is installed.",
)
@kubectl.kube_context_option
def inject(
    files: tuple[Path, ...],
    template_file: Path | None,
    mode: Mode | None,
    namespace: str,
    system_namespace: str,
) -> int:
    """Print Kubernetes manifests with the sidecar added to their pods.

    The pods get what they would get in a namespace with the label epochgate.io/gate=required. The
    command changes Pods, Deployments, StatefulSets, DaemonSets, ReplicaSets, Jobs, CronJobs,
    LeaderWorkerSets and Argo Rollouts, also in a List. It prints other documents as they are, and
    names those that may start pods. A pod that has a sidecar already gets the current one.

    Exit status: 0, 65 if a file is invalid or a pod cannot be gated, and 69 if the cluster does not
    answer. After an error, nothing is printed on standard output.
    """
    if [*files, template_file].count(documents.STANDARD_INPUT) > 1:
        raise click.UsageError("Standard input (-) can be read only once")
    manifests = [document for path in files for document in documents.read(path)]
    if template_file is None:
        installation = template_source.from_cluster(system_namespace)
    else:
        installation = template_source.from_file(template_file)
    objects = [found for document in manifests for found in workloads.objects(document.value)]
    modes = NamespaceModes(objects, has_cluster=template_file is None)
    run = _Run(installation, namespace, lambda name: mode or modes.mode(name))
    output = documents.join([(document, run.gated_text(document)) for document in manifests])
    for problem in run.problems:
        terminal.print_text(f"error: {problem}", err=True)
    if run.problems:
        return terminal.BAD_DATA
    if not run.pod_count:
        terminal.print_text("note: the input describes no pod to gate; nothing changed", err=True)
    terminal.print_document(output)
    return terminal.OK


class _Run:
    """Injects documents, and collects the reasons of all refusals."""

    def __init__(
        self, installation: Installation, namespace: str, mode_of: Callable[[str], Mode]
    ) -> None:
        self._installation, self._namespace, self._mode_of = installation, namespace, mode_of
        self.problems: list[str] = []
        self.pod_count = 0

    def gated_text(self, document: documents.Document) -> str:
        has_changed = False
        for workload in workloads.objects(document.value):
            try:
                has_changed |= self._inject(workload, document.place)
            except PodRefusedError as error:
                self.problems.append(f"{document.place}: {workloads.title(workload)}: {error}")
        return document.rewritten() if has_changed else document.text

    def _inject(self, workload: Object, place: str) -> bool:
        """Change the pods of an object in place, and return whether they are different now."""
        namespace = workloads.metadata(workload, "namespace") or self._namespace
        pods = list(workloads.pods(workload))
        if pods and namespace and namespace == self._installation.namespace:
            skipped = f"{workloads.title(workload)} gets no sidecar"
            terminal.print_text(f"note: {skipped}: {namespace} is Epochgate's namespace", err=True)
            return False
        title = f"{place}: {workloads.title(workload)}"
        if not pods and workloads.may_start_pods(workload):
            terminal.print_text(f"warning: {title} {_UNKNOWN_KIND}", err=True)
        has_changed = False
        for pod in pods:
            self.pod_count += 1
            gated = injection.inject(pod, self._mode_of(namespace), self._installation.template)
            if resources.is_guaranteed(pod) and not resources.is_guaranteed(gated):
                terminal.print_text(f"warning: {title} {_BURSTABLE}", err=True)
            has_changed |= gated != pod
            pod.update(gated)
        return has_changed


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
