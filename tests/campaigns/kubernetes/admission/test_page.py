"""The commands of the page about admission, against a real API server."""

import yaml

from sidecar.kubernetes.injector import injection
from tests.campaigns.kubernetes.pages import commands_of
from tests.campaigns.kubernetes.release import GATED
from tests.cli.check import pod_cases
from tests.support.waiting import wait_until


def test_the_commands_find_a_refused_pod_and_debug_a_gated_one(
    api, cluster, pod_template, tmp_path
):
    namespace = cluster.namespace(GATED)
    commands = commands_of("docs/kubernetes/admission.md", namespace)
    live, both, offline, permit, debug, forbid = commands

    def run(command, *, check=False):
        return cluster.run("sh", "-ec", command, cwd=tmp_path, check=check)

    pod = injection.inject(pod_cases.plain_pod(), "redirect", pod_template)
    pod["metadata"]["name"] = "chat-0"
    api.create(pod, namespace)
    refused = pod_cases.plain_pod()
    refused["metadata"]["namespace"] = namespace
    refused["spec"]["hostNetwork"] = True
    (tmp_path / "k8s").mkdir()
    (tmp_path / "k8s/chat.yaml").write_text(yaml.safe_dump(refused))

    assert "policies and their bindings are intact" in run(live).stdout
    for command in (both, offline):
        done = run(command)
        assert done.returncode == 1
        assert f"Pod {namespace}/chat (k8s/chat.yaml:1) would be refused" in done.stdout

    def is_refused():
        return "could reach the service on 127.0.0.1" in run(debug).stderr

    assert is_refused()
    run(permit, check=True)
    wait_until(lambda: run(debug).returncode == 0, "the label", 20)
    assert api.get("Pod", "chat-0", namespace)["spec"]["ephemeralContainers"]
    run(forbid, check=True)
    wait_until(is_refused, "the removal of the label", 20)
    api.delete("Pod", "chat-0", namespace)
