"""A model as a team would deploy it: a Deployment and a Service that know nothing of the gate."""

import json

from tests.campaigns.kubernetes.end_to_end import load
from tests.campaigns.kubernetes.node import images

PORT = 8000


def manifests(name, arguments, replicas):
    # No route table exempts this path, so a probe that went through a closed gate would fail.
    probe = {
        "httpGet": {"path": "/loaded", "port": "http"},
        "periodSeconds": 1,
        "timeoutSeconds": 5,
    }
    container = {
        "name": "model",
        "image": images.MODEL,
        "args": list(arguments),
        "ports": [{"name": "http", "containerPort": PORT}],
        "startupProbe": probe | {"failureThreshold": 60},
        "readinessProbe": probe,
        "livenessProbe": probe | {"failureThreshold": 1},
        "securityContext": {
            "runAsNonRoot": True,
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    }
    labels = {"app": name}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
    deployment = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    service = {"selector": labels, "ports": [{"port": 80, "targetPort": "http"}]}
    return [
        {"kind": "Deployment", "metadata": {"name": name}, "spec": deployment},
        {"kind": "Service", "metadata": {"name": name}, "spec": service},
    ]


class Workload:
    def __init__(self, node, namespace, name, arguments=(), *, replicas=1):
        self.node, self.namespace, self.name, self.replicas = node, namespace, name, replicas
        node.namespaces.add(namespace)
        made = [node.api.create(one, namespace) for one in manifests(name, arguments, replicas)]
        self.address = made[1]["spec"]["clusterIP"], 80

    def pods(self, *, gone=False):
        return self.node.pods(self.namespace, {"app": self.name}, gone=gone)

    def running(self):
        return [pod for pod in self.pods() if not pod.ending.is_set()]

    def scale(self, replicas):
        change = {"spec": {"replicas": replicas}}
        self.node.api.patch("Deployment", self.name, change, self.namespace)
        self.replicas = replicas

    def _rolled_out(self):
        found = self.node.api.get("Deployment", self.name, self.namespace)
        status, pods = found["status"], self.running()
        counts = [status.get(key, 0) for key in ("replicas", "updatedReplicas", "readyReplicas")]
        return (
            status.get("observedGeneration") == found["metadata"]["generation"]
            and {*counts, len(pods)} == {self.replicas}
            and all(pod.ready for pod in pods)
            and self.node.services.get(self.address) == sorted((p.address, PORT) for p in pods)
        )

    def wait(self):
        """Return the pods when the rollout has finished and the Service leads to them only."""
        self.node.until(self._rolled_out, self._describe)
        return self.running()

    def _describe(self):
        events = self.node.api.list("Event", self.namespace)
        warnings = {event["message"] for event in events if event["type"] == "Warning"}
        return " ".join([f"the rollout of {self.namespace}/{self.name}", *warnings])

    def ask(self):
        return load.ask(self.node.network, self.address)

    def printed(self):
        """Return what the models of all pods have printed, also of those that are gone."""
        lines = [line for pod in self.pods(gone=True) for line in pod["model"].log.splitlines()]
        return [json.loads(line) for line in lines if line.startswith("{") and line.endswith("}")]

    def arrived(self):
        """Return for each request of a client that reached a model whether it came from a gate."""
        return {one["user"]: one["gated"] for one in self.printed() if one.get("user")}

    def delete(self):
        for kind in ("Deployment", "Service"):
            self.node.api.delete(kind, self.name, self.namespace)
        for pod in self.pods():  # nobody is interested in their drain
            pod.end(0)
