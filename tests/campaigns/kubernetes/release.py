"""The Helm release that the tests share, with its keys, its trust document and its Secrets."""

import json
import secrets
from pathlib import Path

CHART = Path(__file__).resolve().parents[3] / "deploy" / "helm"
NAME = "epochgate"
NAMESPACE = "epochgate-system"
DOMAIN = "example"
GATED = {"epochgate.io/gate": "required"}
OPTIONAL_SECRETS = [
    f"epochgate-{name}"
    for name in ("digest-key", "redis-reader", "redis-master", "peer-accounts", "log-store")
]
POD_SECURITY = "pod-security.kubernetes.io/enforce"


class Release:
    """The chart in one cluster. `folder` has what `epochgate trust init` wrote."""

    def __init__(self, cluster, folder):
        self.cluster, self.folder = cluster, folder
        cluster.run("epochgate", "trust", "init", "--domain", DOMAIN, "--out", folder)
        self.trust = (folder / "trust.json").read_text()
        self.passwords = {name: secrets.token_hex(16) for name in ("writer", "token")}
        self.values = None  # of the installed release
        self._chart = None
        self.notes = ""

    def secrets(self):
        """Return the content of each Secret that the chart expects, by name."""
        keys = self.folder / "keys"
        authorities = {
            f"epochgate-authority-{number}": {
                f"{role}.json": (keys / f"{role}-{number}.key").read_text()
                for role in ("beat", "log")
            }
            for number in (1, 2)
        }
        return authorities | {
            "epochgate-redis-writer": {"writer": self.passwords["writer"]},
            "epochgate-log-store-master": {"master": self.passwords["token"]},
        }

    def install(self, values=None, *, chart=CHART):
        """Install or upgrade the release, and return when its admission policies are in force.

        `values` are added to the domain and the trust document. If the release has these values
        already, nothing is done, so tests with the same values share one installation.
        """
        values = {"domain": DOMAIN, "trust": self.trust} | (values or {})
        if (values, chart) == (self.values, self._chart):
            return self
        self.cluster.namespace(name=NAMESPACE)
        for name, content in self.secrets().items():
            secret = {"kind": "Secret", "metadata": {"name": name}, "stringData": content}
            self.cluster.api.apply(secret, NAMESPACE)
        self.values = {}  # a failed installation may have created objects
        self.notes = self.cluster.helm(
            "upgrade", "--install", NAME, chart, "--namespace", NAMESPACE, "--values", "-",
            "--history-max=1", given=json.dumps(values),
        ).stdout  # fmt: skip
        self.cluster.wait_for_policies()
        self.values, self._chart = json.loads(json.dumps(values)), chart
        return self

    def uninstall(self):
        """Remove the release and its Secrets, and return when its policies no longer apply."""
        if self.values is None:
            return
        self.cluster.helm("uninstall", NAME, "--namespace", NAMESPACE, "--ignore-not-found")
        for name in (*self.secrets(), *OPTIONAL_SECRETS):
            self.cluster.api.delete("Secret", name, NAMESPACE)
        self.cluster.wait_for_policies()
        self.values = None
