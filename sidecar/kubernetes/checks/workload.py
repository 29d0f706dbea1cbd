"""Find the pods and templates of pods in an inventory, and the objects that select them."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from sidecar.deployment.inventory import Document, Inventory, table_at, tables_at, text_at
from sidecar.kubernetes.checks import known_kinds
from sidecar.kubernetes.checks.pod_fields import (
    Container,
    Pod,
    at,
    containers,
    without_nulls,
    words,
)
from sidecar.kubernetes.injector import workloads

_SERVER = re.compile(
    r"(?<![a-z])(vllm|sglang|text-generation-inference|text-embeddings-inference|tritonserver|"
    r"ollama|llama[.-]?cpp|llama-server|localai|lmdeploy|torchserve|tensorflow/serving|mlserver|"
    r"tensorrt-llm|trtllm-serve|huggingfaceserver|ray-llm|nvcr\.io/nim)(?![a-z])"
)
_ACCELERATOR = re.compile(r"/(gpu|tpu|neuron|gaudi|mig-)")
# The operators of these kinds start inference servers, although the objects name no container.
_SERVING_KINDS = (
    "InferenceService",
    "LLMInferenceService",
    "NIMService",
    "SeldonDeployment",
    "RayService",
)
# Controllers add these labels to pods. Their values are numbers, or begin with the owner's name.
_ADDED_LABEL = re.compile(
    r"(statefulset|apps|batch)\.kubernetes\.io/.*|job-name|leaderworkerset\.sigs\.k8s\.io/.*"
)
# Their templates stand for the templates of the objects that they own.
_PARENTS = ("Deployment", "CronJob")


@dataclass(frozen=True, slots=True)
class Workload:
    """A pod or the template of a pod.

    Attributes:
        document: The object that contains it.
        pod: Its `metadata` and `spec`.
        is_complete: False if an operator of an unknown kind may still add labels and containers.
    """

    document: Document
    pod: Pod
    is_complete: bool = True

    @property
    def is_running(self) -> bool:
        """Whether it is a pod that the API server has admitted already."""
        return self.document.is_live and self.document.kind == "Pod"

    @property
    def labels(self) -> dict[str, Any]:
        """The labels of the pod."""
        return table_at(self.pod, "metadata", "labels")

    @property
    def title(self) -> str:
        """Its name for a message, with the file that contains it."""
        document = self.document
        return document.title if document.is_live else f"{document.title} ({document.origin})"

    def has_inference_server(self) -> bool:
        """Return whether its kind, an image or a command is that of a known inference server."""
        return self.document.kind in _SERVING_KINDS or any(map(is_server, containers(self.pod)))

    def serves_with_accelerator(self) -> bool:
        """Return whether a container has a GPU or the like, and a port."""
        return any(
            one.get("ports") and any(map(_ACCELERATOR.search, at(one, "resources.limits", ())))
            for one in containers(self.pod)
        )

    def doubt(self) -> str:
        """Return why it may be an inference server although none was recognised."""
        for one in containers(self.pod):
            name = one["name"]
            amounts = [*at(one, "resources.limits", ()), *at(one, "resources.requests", ())]
            if at(one, "resources.claims") or any(map(_ACCELERATOR.search, amounts)):
                return f"the container {name} has a GPU or another device"
            if not re.fullmatch(r"\w[\w.:/@-]*", one.get("image", "")):
                return f"the image of the container {name} is not filled in"
            script = [w for w in " ".join(words(one)).split() if w[0] != "-" and ":" not in w]
            if found := _SERVER.search(" ".join(script).lower()):
                return f"the command of the container {name} mentions {found[0]}"
        return ""

    def spans_pods(self) -> bool:
        """Return whether it is a part of a model whose pods connect to each other."""
        size = table_at(self.document.value, "spec", "leaderWorkerTemplate").get("size", 1)
        annotations = table_at(self.pod, "metadata", "annotations")
        size = annotations.get("leaderworkerset.sigs.k8s.io/size", size)
        return str(size) != "1" or self.labels.get("ray.io/node-type") == "worker"

    def is_behind(self, selector: Mapping[str, Any]) -> bool:
        """Return whether the selector of a Service selects its pods."""
        return all(
            self.labels[key] == value
            if key in self.labels
            else self.document.kind != "Pod"
            and _ADDED_LABEL.fullmatch(str(key))
            and (str(value).isdecimal() or str(value).startswith(self.document.name))
            for key, value in selector.items()
        )

    def neighbours(self, inventory: Inventory, kind: str) -> list[Document]:
        """Return the objects of a kind in its namespace."""
        return [
            one
            for one in inventory.objects(kind)
            # Calico and Knative have kinds with the same names and other meanings.
            if one.namespace == self.document.namespace
            and known_kinds.group_of(one) in ("", "networking.k8s.io")
        ]

    def service_ports(self, inventory: Inventory) -> Iterator[tuple[str, int]]:
        """Yield the name of each Service that selects the pod, with each of its target ports."""
        return ((name, number) for name, number, _ in self.service_entries(inventory))

    def service_entries(self, inventory: Inventory) -> Iterator[tuple[str, int, dict[str, Any]]]:
        """Yield the same as `service_ports`, with the entry of the Service."""
        declared = [port for one in containers(self.pod) for port in one.get("ports", ())]
        for service in self.neighbours(inventory, "Service"):
            selector = table_at(service.value, "spec", "selector")
            if not selector or not self.is_behind(selector):
                continue
            for port in tables_at(service.value, "spec", "ports"):
                target = port.get("targetPort") or port.get("port")
                by_name = (one["containerPort"] for one in declared if one.get("name") == target)
                if number := target if isinstance(target, int) else next(by_name, None):
                    yield service.name, number, port


def is_server(container: Container) -> bool:
    """Return whether a container runs a known inference server."""
    program = [*container.get("command", ()), *container.get("args", ())][:3]
    # A script or an option may only mention a server, so only the image and programs count.
    names = [container.get("image", ""), *(str(word).partition(" ")[0] for word in program)]
    named = [word for word in names if not word.startswith(("--", "http"))]
    return bool(_SERVER.search(" ".join(named).lower()))


def is_selected(labels: Mapping[str, Any], selector: Mapping[str, Any]) -> bool:
    """Return whether labels fulfil a label selector."""
    for term in tables_at(selector, "matchExpressions"):
        key, operator = text_at(term, "key"), text_at(term, "operator")
        is_listed = labels.get(key) in (term.get("values") or ())
        results = {"In": is_listed, "NotIn": not is_listed, "Exists": key in labels}
        if not results.get(operator, key not in labels):
            return False
    return all(labels.get(key) == one for key, one in table_at(selector, "matchLabels").items())


def find(inventory: Inventory) -> Iterator[Workload]:
    """Yield all templates of pods, and then the pods of the cluster that have not ended."""
    for document in sorted(inventory.documents, key=lambda one: one.is_live and one.kind == "Pod"):
        if not document.kind or (document.is_live and _is_represented_or_ended(document)):
            continue
        pods = list(workloads.pods(document.value))
        yield from (Workload(document, without_nulls(pod)) for pod in pods)
        if pods or document.is_live or known_kinds.has_no_pods(document):
            continue
        nested = [without_nulls(pod) for pod in _nested_pods(document.value)]
        if document.kind in _SERVING_KINDS and not nested:
            nested = [{"spec": {"containers": []}}]
        yield from (Workload(document, pod, is_complete=False) for pod in nested)


def _is_represented_or_ended(document: Document) -> bool:
    owners = [
        text_at(one, "kind") for one in tables_at(document.value, "metadata", "ownerReferences")
    ]
    has_ended = text_at(document.value, "status", "phase") in ("Succeeded", "Failed") or any(
        text_at(one, "type") in ("Complete", "Failed") and one.get("status") == "True"
        for one in tables_at(document.value, "status", "conditions")
    )
    return has_ended or (document.kind != "Pod" and any(kind in _PARENTS for kind in owners))


def _nested_pods(value: object) -> Iterator[Pod]:
    if tables_at(value, "spec", "containers"):
        yield table_at(value)
    elif isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from _nested_pods(inner)
