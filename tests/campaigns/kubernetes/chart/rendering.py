"""Render the chart without a cluster, as `helm template` and Argo CD do."""

import json
import subprocess

import yaml

from tests.campaigns.kubernetes.release import CHART, NAME, NAMESPACE
from tests.support import programs

POLICY_API = "admissionregistration.k8s.io/v1/MutatingAdmissionPolicy"


def helm_template(values, *flags, chart=CHART):
    """Return the CompletedProcess of `helm template` for Kubernetes 1.36."""
    command = [programs.require("helm"), "template", NAME, chart, "--namespace", NAMESPACE]
    return subprocess.run(
        [*command, "--values", "-", "--api-versions", POLICY_API, *flags],
        input=json.dumps(values), capture_output=True, text=True, check=False,
    )  # fmt: skip


class Objects(list):
    """The objects in a YAML text."""

    def __init__(self, text):
        super().__init__(item for item in yaml.load_all(text, yaml.CSafeLoader) if item)

    def of(self, kind, namespace=NAMESPACE):
        """Return the objects of one kind, by name."""
        return {
            item["metadata"]["name"]: item
            for item in self
            if (item["kind"], item["metadata"].get("namespace")) == (kind, namespace)
        }

    def pods(self):
        """Return the pod template of each workload, by name."""
        workloads = self.of("StatefulSet") | self.of("Deployment")
        return {name: item["spec"]["template"] for name, item in workloads.items()}


def render(values, *flags, chart=CHART):
    done = helm_template(values, *flags, chart=chart)
    assert (done.returncode, done.stderr) == (0, ""), done.stderr
    return Objects(done.stdout)
