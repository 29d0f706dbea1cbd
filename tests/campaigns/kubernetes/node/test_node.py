"""The node itself. The end-to-end tests prove something only if it behaves like a real one."""

import pytest

from tests.campaigns.kubernetes.node import images
from tests.campaigns.kubernetes.node.node import Node


@pytest.fixture(scope="module")
def where(cluster):
    name = cluster.namespace()
    yield name
    cluster.api.delete("Namespace", name)


@pytest.fixture(scope="module")
def node(cluster, where, tmp_path_factory):
    with Node(cluster, tmp_path_factory.mktemp("node"), [where]) as running:
        yield running


def start(node, where, name, **spec):
    metadata = {"name": name, "labels": {"app": name}}
    node.api.create({"kind": "Pod", "metadata": metadata, "spec": spec}, where)
    (pod,) = node.until(lambda: node.pods(where, {"app": name}), "the pod")
    node.until(lambda: pod.ready, pod.describe)
    return pod


def server(name, port, **more):
    probe = {"httpGet": {"path": "/health", "port": port}, "failureThreshold": 60}
    arguments = [f"--port={port}"]
    return {"name": name, "image": images.MODEL, "args": arguments, "startupProbe": probe} | more


def test_containers_start_and_end_in_the_order_of_the_kubelet(node, where):
    hook = {"preStop": {"exec": {"command": ["true"]}}}
    pod = start(
        node, where, "order",
        initContainers=[
            {"name": "init", "image": images.MODEL, "command": ["true"]},
            server("first", 1025, restartPolicy="Always", lifecycle=hook),
            server("second", 1026, restartPolicy="Always"),
        ],
        containers=[server("main", 1027, lifecycle={"preStop": {"sleep": {"seconds": 1}}})],
    )  # fmt: skip
    node.api.delete("Pod", "order", where)
    node.until(pod.gone.is_set, pod.describe)
    assert [event for event in pod.events if event != "main preStop began"] == [
        "init started", "init ended with 0", "first started", "second started", "main started",
        "first preStop began", "first preStop returned", "main preStop returned",
        "main got SIGTERM", "main ended with 0", "second got SIGTERM", "second ended with 0",
        "first got SIGTERM", "first ended with 0",
    ]  # fmt: skip
    assert node.api.get("Pod", "order", where) is None


def test_a_container_has_only_the_rights_and_files_of_its_specification(node, where):
    secret = {"kind": "Secret", "metadata": {"name": "s"}, "stringData": {"key": "text"}}
    node.api.create(secret, where)
    limited = {"runAsUser": 0, "capabilities": {"drop": ["ALL"], "add": ["NET_ADMIN"]}}
    variables = [{"name": "A", "value": "a"}, {"name": "B", "value": "$(A) $$(A) $(C)"}]
    pod = start(
        node, where, "rights",
        securityContext={"fsGroup": 7},
        containers=[
            server("root", 1025, securityContext=limited | {"readOnlyRootFilesystem": True}),
            server("user", 1026, env=variables, volumeMounts=[{"name": "s", "mountPath": "/s"}]),
        ],
        volumes=[{"name": "s", "secret": {"secretName": "s", "defaultMode": 0o400}}],
    )  # fmt: skip

    def shell(name, line):
        done = pod[name].execute("sh", "-c", line)
        return (done.stdout + done.stderr).strip()

    assert shell("root", "grep CapEff /proc/1/status") == "CapEff:\t0000000000001000"
    assert shell("user", "grep CapEff /proc/1/status") == "CapEff:\t0000000000000000"
    assert "Read-only file system" in shell("root", "touch /tmp/a")
    assert "No such file" in shell("root", "cat /s/key")
    assert shell("user", "stat -Lc '%u %g %a' /s/key; cat /s/key") == "0 7 440\ntext"
    assert shell("user", 'echo "$B"; stat -c %u /proc/1') == "a $(A) $(C)\n1000"


def test_a_container_that_fails_its_liveness_probe_is_restarted(node, where):
    probe = {"tcpSocket": {"port": 9}, "periodSeconds": 1, "failureThreshold": 1}
    metadata = {"name": "sick", "labels": {"app": "sick"}}
    spec = {"containers": [server("main", 1025, livenessProbe=probe)]}
    node.api.create({"kind": "Pod", "metadata": metadata, "spec": spec}, where)
    (pod,) = node.until(lambda: node.pods(where, {"app": "sick"}), "the pod")
    node.until(lambda: pod["main"].restarts, pod.describe)
    node.api.delete("Pod", "sick", where)


def test_a_pod_reaches_a_service_by_name_unless_a_network_policy_forbids_it(node, where):
    spec = {"selector": {"app": "target"}, "ports": [{"port": 80, "targetPort": 1025}]}
    service = node.api.create({"kind": "Service", "metadata": {"name": "t"}, "spec": spec}, where)
    address = service["spec"]["clusterIP"], 80
    with pytest.raises(ConnectionRefusedError):
        node.network.connect(*address)
    start(node, where, "target", containers=[server("main", 1025)])
    client = start(node, where, "client", containers=[server("main", 1025)])["main"]
    node.until(lambda: node.services.get(address), "endpoints")

    def reaches():
        line = f"exec 3<>/dev/tcp/t.{where}.svc/80"
        return client.execute("timeout", "0.5", "bash", "-c", line).returncode == 0

    node.until(reaches, "the connection")
    rule = {"from": [{"podSelector": {"matchLabels": {"app": "other"}}}]}
    spec = {"podSelector": {"matchLabels": {"app": "target"}}, "ingress": [rule]}
    node.api.create({"kind": "NetworkPolicy", "metadata": {"name": "p"}, "spec": spec}, where)
    node.until(lambda: not reaches(), "the policy")
