"""The check `workloads` says "ok" only about what it understands."""

import pytest
import yaml

from tests.cli.check import pod_cases
from tests.cli.check.pod_cases import EXCLUDE, GATED, NAMESPACES, append, put, volume
from tests.cli.check.test_workloads import (
    EXPLICIT,
    TRANSPARENT,
    changed,
    deployment,
    model,
    namespace,
    problems,
    run,
    running,
    service,
)
from tests.support.paths import ROOT

PORT_MODE = namespace(**NAMESPACES["port"])
TGI = "ghcr.io/huggingface/text-generation-inference"


def custom(group, kind, **spec):
    version = f"{group}/v1".lstrip("/")
    return {"apiVersion": version, "kind": kind, "metadata": {"name": "a"}, "spec": spec}


@pytest.mark.parametrize(
    ("value", "part"),
    [
        (custom("helm.toolkit.fluxcd.io", "HelmRelease"), "helm template"),
        (custom("argoproj.io", "Application"), "argocd app manifests"),
        (custom("kustomize.toolkit.fluxcd.io", "Kustomization"), "kubectl kustomize"),
        (custom("argoproj.io", "Rollout", workloadRef={"name": "b"}), "--cluster"),
        (custom("serving.knative.dev", "Service", template=model()), "--cluster"),
        (custom("example.org", "ConfigMap"), "example.org/v1"),
        (custom("discovery.k8s.io", "EndpointSlice"), "leads to"),
        (custom("admissionregistration.k8s.io", "MutatingWebhookConfiguration"), "changes"),
        (custom("", "Service"), "no selector"),
        (custom("", "Service", type="ExternalName", externalName="b"), "another name for b"),
        (custom("", "Service", selector={"app": "b"}), "selects no pod"),
    ],
)
def test_an_object_whose_pods_were_not_seen_is_unknown(value, part):
    for labels in (None, GATED):
        found = problems(value, namespace(labels))
        assert found.startswith(f"unknown: {value['kind']} models/a (a.yaml:1): cannot tell")
        assert part in found


@pytest.mark.parametrize(
    "fields",
    [
        {"resources": {"limits": {"nvidia.com/gpu": 1}}, "ports": []},
        {"resources": {"claims": [{"name": "gpu"}]}},
        {"command": ["sh", "-c", "cd /a && vllm serve b"]},
        {"image": "${IMAGE}"},
    ],
)
def test_an_ungated_pod_that_may_be_a_server_is_unknown(fields):
    assert problems(model(**fields)).startswith("unknown")


def test_a_ray_service_is_a_server():
    ray = custom("ray.io", "RayService", head={"template": model()})
    assert problems(ray).startswith("failed: RayService models/a (a.yaml:1) passes ungated")


def test_a_runtime_of_kserve_is_no_server():
    containers = model(image="kserve/huggingfaceserver")["spec"]
    assert problems(custom("serving.kserve.io", "ClusterServingRuntime", **containers)) == ""


@pytest.mark.parametrize(
    ("fields", "ports", "result"),
    [
        ({"image": "vllm"}, "1024-65535", "failed"),
        ({}, "8000", "failed"),
        ({"image": "vllm", "args": ["--port=9000"]}, "9000", "failed"),
        ({"image": "tritonserver"}, "8001", "failed"),
        ({"image": "tritonserver"}, "8002", "warning"),
        ({"image": "vllm", "ports": [{"containerPort": 6379}]}, "6379", "warning"),
    ],
)
def test_excluding_the_port_of_the_service_fails(fields, ports, result):
    pod = model(**fields)
    pod["metadata"]["annotations"] = {EXCLUDE: ports}
    permitting = namespace(GATED, annotations={"epochgate.io/allow-exclude-ports": ports})
    assert problems(pod, permitting).startswith(result)


def test_the_image_auto_is_that_of_istio():
    pod = model()
    pod["spec"]["containers"].append({"name": "istio-proxy", "image": "auto"})
    assert problems(pod, namespace(GATED)) == ""


@pytest.mark.parametrize(
    ("fields", "is_closed"),
    [
        ({"image": "tritonserver", "args": ["--grpc-address=127.0.0.1"]}, False),
        ({"image": "tritonserver", "args": ["--http-address=127.0.0.1"]}, False),
        ({"image": "tritonserver", "args": ["--grpc-address=::1", "--allow-http=0"]}, True),
        ({"image": TGI, "args": ["--hostname", "localhost"]}, False),
        ({"image": TGI, "args": ["--hostname", "127.0.0.1"]}, True),
        ({"image": "vllm", "args": [], "env": [{"name": "HOST", "value": "127.0.0.1"}]}, False),
        ({"image": "ollama", "args": []}, False),
        ({"image": "ollama", "env": [{"name": "OLLAMA_HOST", "value": "127.0.0.1:8000"}]}, True),
    ],
)
def test_a_server_is_on_loopback_only_by_its_own_settings(fields, is_closed):
    assert ("directly" in problems(*changed(EXPLICIT, put("model", **fields)))) != is_closed
    assert ("all addresses" in problems(model(**fields), PORT_MODE)) != is_closed


@pytest.mark.parametrize("name", ["extra", "other"])
def test_a_secret_of_a_sidecar_is_found_in_a_projected_volume(name):
    source = {"projected": {"sources": [{"secret": {"name": "password"}}]}}
    changes = [volume(one, **source) for one in ("extra", "other")]
    for container, mounted in (("epochgate", "extra"), ("model", name)):
        changes.append(
            append(container, "volumeMounts", name=mounted, mountPath="/a", readOnly=True)
        )
    assert "reads the Secret password" in problems(*changed(EXPLICIT, *changes))


def test_what_may_lead_around_a_sidecar_is_unknown():
    def add_proxy(pod):
        pod["spec"]["containers"].append({"name": "front", "image": "nginx"})

    assert problems(*changed(EXPLICIT, add_proxy)).startswith("unknown")
    without_ports = [one for one in TRANSPARENT if one["kind"] == "Deployment"]
    assert problems(*changed(without_ports, put("model", args=["--port=9"]))) != ""


def test_a_port_for_tls_needs_a_certificate_and_one_for_grpc_nothing():
    gated, secure = namespace(GATED), service(8000)
    assert problems(model(ports=[{"name": "grpc", "containerPort": 8001}]), gated) == ""
    secure["spec"]["ports"][0]["appProtocol"] = "https"
    assert "has no certificate" in problems(model(), secure, gated)
    pod = pod_cases.plain_pod(annotations={"epochgate.io/tls-secret": "a"})
    assert problems(pod, secure, gated) == ""


def test_a_model_on_several_pods_needs_excluded_ports():
    for size in (1, 2):
        group = {"size": size, "leaderTemplate": model(), "workerTemplate": model()}
        value = custom("leaderworkerset.x-k8s.io", "LeaderWorkerSet", leaderWorkerTemplate=group)
        assert ("multiNode" in problems(value, namespace(GATED))) == (size == 2)


def test_workloads_that_share_a_name_by_accident_are_a_warning():
    for label, is_accident in (("app", True), ("epochgate.io/service", False)):
        one = deployment(pod_cases.plain_pod({label: "chat"}))
        found = problems(one, one | {"metadata": {"name": "b"}}, namespace(GATED))
        assert ("share one account" in found) == is_accident
    pods = [running(pod_cases.plain_pod({"app": "kuberay", "ray.io/cluster": c})) for c in "ab"]
    for pod in pods:
        pod["metadata"]["ownerReferences"][0]["kind"] = "RayCluster"
    assert "name kuberay" in problems(*pods, namespace(GATED), is_live=True)


def limits(kind="Container", **item):
    return custom("", "LimitRange", limits=[{"type": kind, **item}])


@pytest.mark.parametrize(
    ("value", "part"),
    [
        (custom("", "ResourceQuota", hard={"limits.cpu": 9}), "limits.cpu of the container model"),
        (custom("", "ResourceQuota", hard={"memory": "1Gi"}), "need more requests.memory"),
        (custom("", "ResourceQuota", hard={"limits.cpu": 9}, scopes=["Terminating"]), ""),
        (custom("", "ResourceQuota", hard={"memory": "2Gi", "pods": 3}), ""),
        (limits(min={"cpu": "80m"}), "sidecar.agentResources.requests.cpu to at least 80m"),
        (limits(maxLimitRequestRatio={"memory": 2}), "sidecar.resources.limits.memory to at most"),
        (limits(default={"cpu": "60m"}), "sidecar.resources.limits.cpu to at least the request"),
        (limits("Pod", max={"memory": "1.1Gi"}), "the sum must be at most 1.1Gi"),
        (limits(min={"cpu": "5m"}, max={"cpu": 4}), ""),
    ],
)
def test_a_limit_that_refuses_the_gated_pod_is_reported_with_the_value_to_set(value, part):
    found = problems(model(resources={"limits": {"memory": "1Gi"}}), value, namespace(GATED))
    assert found.startswith("failed") if part else found == ""
    assert part in found


def test_losing_the_class_guaranteed_is_a_warning():
    pod = model(resources={"limits": {"memory": "1Gi", "cpu": 2}})
    assert "loses the class Guaranteed" in problems(pod, namespace(GATED))


@pytest.mark.parametrize(
    ("keys", "part"),
    [
        ({}, ""),
        ({"patches": [{"path": "patch.yaml"}]}, "patch.yaml) passes ungated"),
        ({"patches": [{"patch": "[]"}]}, "cannot tell"),
        ({"images": []}, "has the key images"),
        ({"resources": ["../base"]}, "no file that was checked"),
    ],
)
def test_a_kustomization_is_followed_or_unknown(capsys, tmp_path, keys, part):
    files = {"a": deployment(model()), "kustomization": {"resources": ["a.yaml"]} | keys}
    if "patch.yaml" in part:
        files["patch"] = deployment(model(image="vllm"))
    for name, value in files.items():
        (tmp_path / f"{name}.yaml").write_text(yaml.safe_dump(value))
    status, out, _ = run(capsys, "--manifests", tmp_path, "--strict", "-o", "json")
    assert (status, part in out) == (int(bool(part)), True)


@pytest.mark.parametrize("folder", ["plain", "proxies"])
def test_the_workloads_of_the_chart_and_of_the_examples_are_understood(capsys, folder):
    path = ROOT / "deploy" / folder
    status, out, _ = run(capsys, "--manifests", path, "--strict", "--only", "workloads")
    assert status == 0, out
