"""The API server refuses each pod that could go around the gate, and `check` says the same."""

import copy
import json

import msgspec
import pytest

from sidecar.deployment import manifest_files
from sidecar.kubernetes.checks import admission_checks, workload_checks
from sidecar.kubernetes.injector import injection, names
from tests.campaigns.kubernetes.release import NAMESPACE
from tests.cli.check import pod_cases
from tests.cli.check.pod_cases import CASES, NAMESPACES
from tests.kubernetes.injector.samples import PODS, named
from tests.support.waiting import wait_until


@pytest.fixture(scope="module")
def namespaces(cluster):
    return {key: cluster.namespace(**metadata) for key, metadata in NAMESPACES.items()}


@pytest.mark.parametrize("name", CASES)
def test_the_policy_and_the_check_give_the_same_answer(
    api, pod_template, namespaces, name, tmp_path
):
    case = CASES[name]
    pod, namespace = case.pod(pod_template), namespaces[case.namespace]
    refusal = api.refusal(pod, namespace)
    objects = [
        pod,
        api.get("Namespace", namespace),
        api.get("ConfigMap", names.TEMPLATE_CONFIG_MAP, NAMESPACE),
    ]
    (tmp_path / "all.json").write_text(json.dumps(objects))
    findings = workload_checks.workloads(manifest_files.read([tmp_path], namespace))
    failures = [one for one in findings if one.result == "failed"]
    if case.refusal is None:
        assert (refusal, failures) == (None, [])
    else:
        message = refusal.partition("denied request: ")[2]
        assert case.refusal in message, refusal
        (failure,) = failures
        said = f"{failure.text.partition('would be refused: ')[2]}. {failure.advice}"
        assert said.lower() == message.lower()


def test_a_pod_without_any_gate_is_refused_while_no_injector_runs(
    api, cluster, pod_template, namespaces
):
    refusal = api.refusal(pod_cases.plain_pod(), namespaces["redirect"])
    assert "This namespace requires the gate" in refusal
    assert api.refusal(pod_cases.plain_pod(), cluster.namespace()) is None


def test_a_large_pod_stays_within_the_cost_limits(api, pod_template, namespaces):
    """An expression that is too expensive refuses the pod, with a message that helps nobody."""
    pod = pod_cases.plain_pod()
    volumes = [{"name": f"v{n}", "projected": {"sources": [{"secret": {"name": "a"}}]}}
               for n in range(200)]  # fmt: skip
    container = {
        "image": "example/model:1",
        "env": [{"name": f"V{n}", "valueFrom": {"secretKeyRef": {"name": "a", "key": "b"}}}
                for n in range(150)],
        "volumeMounts": [{"name": f"v{n}", "mountPath": f"/v/{n}"} for n in range(50)],
        "ports": [{"containerPort": 8000 + n} for n in range(5)],
        "securityContext": pod_cases.adding("IPC_LOCK", "SYS_NICE"),
    }  # fmt: skip
    containers = [{"name": f"c{n}", **container} for n in range(64)]
    pod["spec"] = {"initContainers": containers[:32], "containers": containers[32:]}
    pod["spec"]["volumes"] = volumes
    pod = injection.inject(pod, "redirect", pod_template)
    name = api.create(pod, namespaces["redirect"])["metadata"]["name"]
    images = [{"name": one["name"], "image": "example/model:2"} for one in containers[32:]]
    change = {"spec": {"containers": images}}
    api.patch("Pod", name, change, namespaces["redirect"], how="strategic", dry_run=True)
    api.delete("Pod", name, namespaces["redirect"])


def test_the_expressions_have_no_type_errors(api, pod_template):
    for name in admission_checks.POLICIES:

        def status(name=name):
            return api.get("ValidatingAdmissionPolicy", name).get("status")

        assert wait_until(status, "the type check", 20).get("typeChecking", {}) == {}


@pytest.mark.parametrize("name", ["storage limit", "guaranteed", "low port", "knative"])
def test_a_pod_from_the_webhook_of_an_older_chart_is_admitted(api, pod_template, namespaces, name):
    """That webhook still answers for a moment after an upgrade has replaced the policy."""
    older = msgspec.structs.replace(
        pod_template, when_limited=None, low_port_sysctl="", autoscaler_annotations={}
    )
    pod = copy.deepcopy(PODS[name])
    pod["metadata"]["labels"][names.SERVICE_LABEL] = pod["metadata"]["labels"]["app"]
    assert api.refusal(injection.inject(pod, "port", older), namespaces["port"]) is None


def test_the_refusal_of_an_added_digest_names_the_value_that_helps(api, pod_template, namespaces):
    pod = injection.inject(pod_cases.plain_pod(), "redirect", pod_template)
    named(pod, "epochgate")["image"] += f"@sha256:{'0' * 64}"
    assert "image.digest" in api.refusal(pod, namespaces["redirect"])
