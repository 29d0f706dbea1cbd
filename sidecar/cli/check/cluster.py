"""Read the objects of a cluster for `epochgate check --cluster`."""

import json
from collections.abc import Iterator, Sequence
from dataclasses import replace

from sidecar import terminal
from sidecar.cli import kubectl
from sidecar.deployment.finding import Finding
from sidecar.deployment.inventory import Document, Inventory, table_at, tables_at
from sidecar.kubernetes.injector import names
from sidecar.terminal import CliError

_ADMISSION = "admissionregistration.k8s.io"
RESOURCES = (
    "namespaces",
    "pods",
    "services",
    "configmaps",
    "replicationcontrollers",
    "deployments.apps",
    "replicasets.apps",
    "statefulsets.apps",
    "daemonsets.apps",
    "jobs.batch",
    "cronjobs.batch",
    "resourcequotas",
    "limitranges",
    "networkpolicies.networking.k8s.io",
    "ingresses.networking.k8s.io",
    f"validatingadmissionpolicies.{_ADMISSION}",
    f"validatingadmissionpolicybindings.{_ADMISSION}",
    f"mutatingwebhookconfigurations.{_ADMISSION}",
)
# These are read if the API server has them.
OPTIONAL_RESOURCES = (
    f"mutatingadmissionpolicies.{_ADMISSION}",
    f"mutatingadmissionpolicybindings.{_ADMISSION}",
    "envoyfilters.networking.istio.io",
    "authorizationpolicies.security.istio.io",
    "istiooperators.install.istio.io",
    "httproutes.gateway.networking.k8s.io",
    "grpcroutes.gateway.networking.k8s.io",
    "securitypolicies.gateway.envoyproxy.io",
    "middlewares.traefik.io",
    "ingressroutes.traefik.io",
    "ingressroutetcps.traefik.io",
    "traefikservices.traefik.io",
    "tcproutes.gateway.networking.k8s.io",
    "tlsroutes.gateway.networking.k8s.io",
    "ingressclasses.networking.k8s.io",
    "virtualservices.networking.istio.io",
    "sidecars.networking.istio.io",
    "wasmplugins.extensions.istio.io",
    "envoypatchpolicies.gateway.envoyproxy.io",
    "envoyextensionpolicies.gateway.envoyproxy.io",
    "backends.gateway.envoyproxy.io",
)
_UNKNOWN_KIND = "doesn't have a resource type"


def read_into(inventory: Inventory) -> None:
    """Add the objects of all namespaces. Secrets are added without their values.

    Raises:
        CliError: kubectl is missing, or the cluster does not answer.
    """
    listed = tables_at(_parse(kubectl.run("get", "--raw", "/apis")), "groups")
    groups = {group.get("name") for group in listed}
    optional = [kind for kind in OPTIONAL_RESOURCES if kind.partition(".")[2] in groups]
    objects = [*_list(RESOURCES, inventory), *_list(optional, inventory)]
    for name in names.GATE_SECRETS:
        if "secrets" not in inventory.unread_resources:
            secrets = _list(["secrets"], inventory, f"--field-selector=metadata.name={name}")
            objects += map(_without_values, secrets)
    for value in objects:
        document = Document("", value, is_live=True)
        inventory.add(replace(document, origin=document.title))
    inventory.has_cluster = True
    inventory.sources.append(Finding("ok", f"read {len(objects):,} objects of the cluster"))


def _without_values(secret: kubectl.Object) -> kubectl.Object:
    metadata = {key: table_at(secret, "metadata").get(key) for key in ("name", "namespace")}
    return {
        "kind": "Secret",
        "metadata": metadata,
        "data": dict.fromkeys(table_at(secret, "data"), ""),
    }


def _parse(text: str) -> object:
    try:
        return json.loads(text)
    except ValueError:
        message = "kubectl get: the answer is not that of an API server; check --kube-context"
        raise CliError(message, terminal.UNAVAILABLE) from None


def _list(kinds: Sequence[str], inventory: Inventory, *options: str) -> Iterator[kubectl.Object]:
    if not kinds:
        return
    try:
        yield from kubectl.list_objects(",".join(kinds), "--all-namespaces", *options)
    except CliError as error:
        if len(kinds) > 1:  # one kind must not hide the others
            for kind in kinds:
                yield from _list([kind], inventory, *options)
        elif not (kinds[0] in OPTIONAL_RESOURCES and _UNKNOWN_KIND in error.message):
            inventory.unread_resources.add(kinds[0].partition(".")[0])
            # Many people may see workloads but no Secrets, and no pod passes ungated because of it.
            inventory.sources.append(
                Finding(
                    "warning" if kinds[0] == "secrets" else "failed",
                    f"{kinds[0]} cannot be read: {error.message}",
                    "Use an account that may list these objects in all namespaces.",
                )
            )
