"""The commands of the manual for a cluster without the chart, against a real API server."""

import base64

from tests.support.manual_commands import assigned
from tests.support.waiting import wait_until

NAMESPACE = "epochgate-k8s"


def test_the_manifests_of_init_are_applied_and_their_pods_admitted(cluster, api, tmp_path):
    try:
        for command in assigned(__file__, "docs/kubernetes/manifests.md"):
            cluster.run("sh", "-ec", command, cwd=tmp_path)
        wanted = {"chat", "epochgate-authority", "epochgate-peer"}

        def has_all_pods():
            names = [pod["metadata"]["name"] for pod in api.list("Pod", NAMESPACE)]
            return len(names) >= 6 and all(any(n.startswith(w) for n in names) for w in wanted)

        wait_until(has_all_pods, "the pods of the manifests")
    finally:
        api.delete("Namespace", NAMESPACE)


def test_the_secret_has_the_key_for_parent_decisions(cluster, api, tmp_path):
    cluster.run("epochgate", "init", "prod", cwd=tmp_path)
    for command in assigned(__file__, "docs/policy/parent-decisions.md"):
        cluster.run("sh", "-ec", command, cwd=tmp_path / "prod")
    stored = api.get("Secret", "epochgate-parent", "default")["data"]["key"]
    api.delete("Secret", "epochgate-parent", "default")
    assert base64.b64decode(stored) == (tmp_path / "prod/passwords/parent-key").read_bytes()
