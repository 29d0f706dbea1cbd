"""Nobody opens a way around the gate by changing a pod or a namespace that exists."""

import pytest

from sidecar.kubernetes.injector import injection
from tests.campaigns.kubernetes.api import ApiError
from tests.campaigns.kubernetes.release import GATED, NAMESPACE, POD_SECURITY
from tests.cli.check import pod_cases
from tests.support.waiting import wait_until

DEBUG = {"epochgate.io/debug": "true"}
TRUST = "epochgate.io/trust"


def refusal(call, *arguments, **options):
    try:
        call(*arguments, **options)
    except ApiError as error:
        return error.message
    return "admitted"


@pytest.fixture
def gated(api, cluster, pod_template):
    """Return a function that creates the gated pod `chat`, and returns its namespace."""

    def create(labels=None):
        namespace = cluster.namespace(GATED | (labels or {}))
        pod = injection.inject(pod_cases.plain_pod(), "redirect", pod_template)
        pod_cases.ISTIO(pod)
        api.create(pod, namespace)
        return namespace

    return create


def change(api, namespace, patch, subresource=None):
    options = {"subresource": subresource, "how": "strategic", "dry_run": True}
    return refusal(api.patch, "Pod", "chat", patch, namespace, **options)


def image(kind, name, new="example/other:1"):
    return {"spec": {kind: [{"name": name, "image": new}]}}


def debug(api, namespace, **fields):
    patch = {"spec": {"ephemeralContainers": [{"name": "d", "image": "example/shell", **fields}]}}
    return change(api, namespace, patch, "ephemeralcontainers")


def port_forward(api, namespace):
    return refusal(api.request, "POST", api.path("Pod", "chat", namespace, "portforward"))


@pytest.mark.parametrize("subresource", [None, "status"])
def test_the_configuration_of_a_gate_cannot_be_changed(api, gated, subresource):
    namespace = gated()
    for kind, key, value in (
        ("annotation", TRUST, "mine"),
        ("annotation", "epochgate.io/config", None),
        ("label", "epochgate.io/service", "embed"),
    ):
        patch = {"metadata": {f"{kind}s": {key: value}}}
        assert f"depends on the {kind} {key}" in change(api, namespace, patch, subresource)


@pytest.mark.parametrize("path", ["pods/chat/binding", "bindings"])
def test_a_scheduler_cannot_replace_the_trust_document(api, gated, path):
    def bind(**metadata):
        binding = {"metadata": {"name": "chat", **metadata}, "target": {"name": "node"}}
        binding |= {"apiVersion": "v1", "kind": "Binding"}
        return refusal(api.request, "POST", url, binding, dryRun="All")

    url = f"/api/v1/namespaces/{gated()}/{path}"
    assert f"depends on the annotation {TRUST}" in bind(annotations={TRUST: "mine"})
    assert bind(annotations={"a": "b"}) == "admitted"


def test_only_images_without_privileges_can_be_changed(api, gated):
    namespace = gated()
    for name in ("epochgate", "epochgate-intercept", "epochgate-agent", "istio-init"):
        refused = change(api, namespace, image("initContainers", name))
        assert f"image of the container {name} cannot be changed" in refused
    newer = image("initContainers", "istio-init", "docker.io/istio/proxyv2:2")
    assert change(api, namespace, newer) == "admitted"
    assert change(api, namespace, image("containers", "model")) == "admitted"


def test_a_pod_that_is_older_than_the_label_can_be_changed_and_deleted(api, cluster, pod_template):
    namespace, pod = cluster.namespace(), pod_cases.plain_pod()
    pod["metadata"]["finalizers"] = ["example.com/a"]
    pod["spec"] |= {"hostNetwork": True, "schedulingGates": [{"name": "example.com/queue"}]}
    pod["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "1"}}
    api.create(pod, namespace)
    api.patch("Namespace", namespace, {"metadata": {"labels": GATED}})
    new_image = image("containers", "model")
    wait_until(lambda: "cannot be changed" in change(api, namespace, new_image), "the label", 20)
    resize = {"spec": {"containers": [{"name": "model", "resources": {"requests": {"cpu": "2"}}}]}}
    for patch, subresource in (
        ({"metadata": {"labels": {"epochgate.io/service": "a"}, "annotations": {"a": "b"}}}, None),
        ({"spec": {"schedulingGates": None, "activeDeadlineSeconds": 60}}, None),
        ({"status": {"message": "a"}}, "status"),
        (resize, "resize"),
    ):
        assert change(api, namespace, patch, subresource) == "admitted"
    api.delete("Pod", "chat", namespace)
    api.patch("Pod", "chat", {"metadata": {"finalizers": None}}, namespace)
    assert api.get("Pod", "chat", namespace) is None


def test_debug_containers_and_port_forward_need_the_label(api, gated):
    closed, opened = gated(), gated(DEBUG)
    assert "could reach the service on 127.0.0.1" in debug(api, closed)
    assert "would reach the service on 127.0.0.1" in port_forward(api, closed)
    general = {"targetContainerName": "model", "securityContext": pod_cases.adding("SYS_PTRACE")}
    assert debug(api, opened, **general) == "admitted"
    assert "does not have a host assigned" in port_forward(api, opened)


def test_a_permitted_debug_container_cannot_reach_into_the_gate(api, gated):
    namespace = gated(DEBUG)
    for fields, message in (
        ({"targetContainerName": "epochgate"}, "would share the processes of the gate"),
        ({"securityContext": {"runAsUser": 17117}}, "user 17117 of the container d"),
        ({"securityContext": {"runAsUser": 1337}}, "user 1337 of the container d"),
        ({"securityContext": {"privileged": True}}, "container d is privileged"),
        ({"securityContext": pod_cases.RULES, "image": pod_cases.ISTIO_INIT["image"]}, "NET_ADMIN"),
        ({"volumeMounts": [{"name": "epochgate-state", "mountPath": "/a"}]}, "mounts a volume"),
        ({"envFrom": [{"secretRef": pod_cases.SECRET}]}, "Only the gate may read the Secret"),
    ):
        assert message in debug(api, namespace, **fields)


@pytest.fixture
def as_owner(api, cluster, pod_template):
    """Return a gated namespace, and a function that changes it as the team that owns it."""
    namespace = cluster.namespace(GATED)
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"}
    team = {"kind": "User", "name": "team"}
    binding = {"kind": "RoleBinding", "metadata": {"name": "a"}, "roleRef": role}
    api.create(binding | {"subjects": [team]}, namespace)

    def patch(subresource=None, **metadata):
        headers = {"Impersonate-User": "team", "Content-Type": "application/merge-patch+json"}
        path = api.path("Namespace", namespace, subresource=subresource)
        return refusal(api.request, "PATCH", path, {"metadata": metadata}, headers, dryRun="All")

    wait_until(lambda: patch(labels={"a": "b"}) == "admitted", "the role of the team", 20)
    return namespace, patch


def test_only_an_administrator_weakens_a_gated_namespace(api, as_owner):
    namespace, patch = as_owner
    for kind, key, value in (
        ("label", "epochgate.io/gate", None),
        ("label", "epochgate.io/debug", "true"),
        ("label", "epochgate.io/mode", "port"),
        ("label", POD_SECURITY, "baseline"),
        ("annotation", "epochgate.io/services", "a"),
        ("annotation", "epochgate.io/allow-exclude-ports", "8000"),
    ):
        metadata = {f"{kind}s": {key: value}}
        assert f"Changing the {kind} {key} of a gated namespace" in patch(**metadata)
        assert "Ask an administrator" in patch("status", **metadata)
        api.patch("Namespace", namespace, {"metadata": metadata}, dry_run=True)
    assert patch(labels={POD_SECURITY: "privileged"}) == "admitted"


def test_a_label_that_would_gate_nothing_or_stop_the_gates_is_refused(api, pod_template):
    misspelt = {"name": "a", "labels": {"epochgate.io/gate": "enabled"}}
    refused = api.refusal({"kind": "Namespace", "metadata": misspelt})
    assert 'the value "enabled", which does not switch the gate on' in refused
    for name in (NAMESPACE, "kube-system"):
        label = {"metadata": {"labels": GATED}}
        refused = refusal(api.patch, "Namespace", name, label, dry_run=True)
        assert f"The namespace {name} cannot be gated" in refused
