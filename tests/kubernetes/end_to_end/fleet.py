"""A cluster with one model, and what the first commands of docs/kubernetes.md make of it."""

import re

from tests.kubernetes.end_to_end.workload import Workload
from tests.kubernetes.node.images import ROOT
from tests.kubernetes.release import GATED, NAME, NAMESPACE, POD_SECURITY

MODELS, RESTRICTED = "models", "restricted-models"
LOOPBACK = ["--host=127.0.0.1"]


def documented_commands(text):
    """Return the lines of the first example in docs/kubernetes.md that contains a text."""
    page = (ROOT / "docs" / "kubernetes.md").read_text()
    examples = re.findall(r"```sh\n(.*?)\n *```", page, re.DOTALL)
    example = next(one for one in examples if text in one)
    return example.replace("\\\n", "").splitlines()


class Fleet:
    """`chat` is the model of the documentation. `models` has one for each mode of the gate."""

    def __init__(self, node, folder):
        self.node, self.cluster, self.api, self.folder = node, node.cluster, node.api, folder
        self.workloads = []

    def install(self):
        self.chat = self.deploy(self.cluster.namespace(name=MODELS), "chat", replicas=2)
        self.chat.wait()
        self.answer_before = self.chat.ask()
        self.commands = documented_commands("epochgate cluster install")
        for line in self.commands[1:]:  # tests/image builds the image
            self.shell(line)
        (self.deployment,) = (file.parent for file in self.folder.glob("*/values.yaml"))
        self.chat.wait()
        self.first_answer = self.chat.ask()
        self.cluster.namespace(GATED | {POD_SECURITY: "restricted"}, name=RESTRICTED)
        self.node.namespaces.add(RESTRICTED)
        self.shell(f"epochgate cluster credentials {RESTRICTED}")
        restricted = self.deploy(RESTRICTED, "chat", LOOPBACK, replicas=2)
        self.models = {"redirect": self.chat, "port": restricted}

    def shell(self, line):
        return self.cluster.run("sh", "-c", line, cwd=self.folder).stdout

    def deploy(self, namespace, name, arguments=(), **options):
        self.workloads.append(Workload(self.node, namespace, name, arguments, **options))
        return self.workloads[-1]

    def pods_of(self, part):
        return self.node.pods(NAMESPACE, {"app.kubernetes.io/name": f"epochgate-{part}"})

    def scale(self, part, replicas):
        """Stop or start all StatefulSets of a part of the chart, such as `authority`."""
        labels = f"app.kubernetes.io/name=epochgate-{part}"
        names = [one["metadata"]["name"] for one in self.api.list("StatefulSet", labels=labels)]
        assert names
        for name in names:
            self.api.patch("StatefulSet", name, {"spec": {"replicas": replicas}}, NAMESPACE)
        wanted = [True] * replicas * len(names)
        self.node.until(lambda: [pod.ready for pod in self.pods_of(part)] == wanted, part)

    def remove(self):
        """Leave the cluster as other tests expect it."""
        for workload in self.workloads:
            workload.delete()
        self.cluster.helm("uninstall", NAME, "--namespace", NAMESPACE, "--ignore-not-found")
        for kind in ("Secret", "PersistentVolumeClaim"):
            self.api.request("DELETE", self.api.path(kind, None, NAMESPACE))
        for namespace in self.node.namespaces - {NAMESPACE}:
            self.api.delete("Namespace", namespace)
        self.cluster.wait_for_policies()
