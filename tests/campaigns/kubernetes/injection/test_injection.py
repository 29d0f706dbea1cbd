"""The policy, the webhook and `epochgate inject` against a real API server."""

import copy
import functools
import json
import re
import socket
from types import SimpleNamespace

import pytest
import yaml

from sidecar.cli.inject import commands
from sidecar.kubernetes.injector import manifest_yaml, template
from sidecar.kubernetes.injector.injection import inject
from tests.campaigns.kubernetes.injection import meshes
from tests.campaigns.kubernetes.injection.local_webhook import (
    BY_WEBHOOK,
    INJECTOR,
    local_webhook,
    render,
)
from tests.campaigns.kubernetes.pages import commands_of
from tests.campaigns.kubernetes.release import GATED, NAMESPACE, POD_SECURITY
from tests.kubernetes.injector.samples import (
    FOR_ISTIO,
    OURS,
    PODS,
    REFUSED,
    TEMPLATE,
    UNREADABLE_FOR_ISTIO,
    init_names,
    named,
    pod,
    template_text,
    variable,
)
from tests.kubernetes.injector.test_manifest_yaml import MEANINGS
from tests.support.waiting import wait_until

INJECTORS = {"policy": GATED, "webhook": BY_WEBHOOK}
NAMESPACES = {
    "redirect": {},
    "port": {"epochgate.io/mode": "port"},
    "baseline": {POD_SECURITY: "baseline"},
    "restricted": {POD_SECURITY: "restricted", "epochgate.io/mode": "port"},
}
each_injector = pytest.mark.parametrize("injector", INJECTORS)


@pytest.fixture(scope="module")
def setup(cluster, release, api, tmp_path_factory):
    release.install()
    text, objects = render(release, {"mode": "webhook"})
    folder = tmp_path_factory.mktemp("injection")
    (folder / "epochgate.yaml").write_text(text)

    @functools.cache
    def namespace(injector, kind="redirect"):
        labels = INJECTORS.get(injector, {}) | NAMESPACES[kind]
        permitted = {"epochgate.io/allow-exclude-ports": "79-81,8125,32768-60999"}
        return cluster.namespace(labels, annotations=permitted)

    with local_webhook(cluster, objects, folder) as process, meshes.mesh_webhooks(api, folder):
        # The API server learns of webhooks in their order, and this one was created last.
        probe = with_mesh(pod(), "variables", "last")
        wait_until(lambda: "AWS_REGION" in str(api.create(probe, namespace(None), dry_run=True)))
        refusal = functools.partial(api.refusal, pod(), namespace("webhook"))
        wait_until(lambda: refusal() is None, lambda: f"the webhook: {refusal()}")
        yield SimpleNamespace(namespace=namespace, objects=objects, folder=folder, webhook=process)


@pytest.fixture
def admit(setup, api):
    """Return a function that shows what the API server would store for a pod."""

    def stored(sample, injector, kind="redirect"):
        made = api.create(sample, setup.namespace(injector, kind), dry_run=True)
        made = json.loads(re.sub("kube-api-access-[a-z0-9]+", "token", json.dumps(made)))
        # The token's volume is added before the API server injects, but after a command has.
        made["spec"]["volumes"] = sorted(
            made["spec"]["volumes"], key=lambda v: v["name"] == "token"
        )
        metadata = {key: made["metadata"].get(key) for key in ("labels", "annotations")}
        return {"metadata": metadata, "spec": made["spec"]}

    return stored


def with_mesh(sample, mesh, order):
    sample = copy.deepcopy(sample)
    sample["metadata"]["labels"] |= {meshes.LABEL: mesh, "test.example/order": order}
    return sample


@each_injector
def test_after_the_label_a_restarted_deployment_has_the_gate(setup, cluster, api, injector):
    where = cluster.namespace()
    cluster.kubectl("create", "deployment", "chat", "-n", where, "--image=model:1")
    [old] = wait_until(lambda: api.list("Pod", where), "the first pod")
    assert init_names(old) == []
    api.patch("Namespace", where, {"metadata": {"labels": INJECTORS[injector]}})
    # The server learns of namespaces in their order, so it knows the label once it knows this one.
    api.create(pod(), cluster.namespace(INJECTORS[injector]), dry_run=True)
    api.patch("Pod", old["metadata"]["name"], {"metadata": {"labels": {"a": "b"}}}, where)
    cluster.kubectl("rollout", "restart", "deployment/chat", "-n", where)
    [new] = wait_until(lambda: list(filter(init_names, api.list("Pod", where))), "a gated pod")
    api.delete("Deployment", "chat", where)
    assert init_names(new) == OURS
    assert variable(new, "epochgate", "EPOCHGATE_SERVICE") == "chat"


def test_the_pod_of_a_job_has_the_gate_as_a_native_sidecar_so_that_it_can_end(setup, api):
    where, sample = setup.namespace("policy"), PODS["of a job"]
    spec = {"template": {"metadata": sample["metadata"], "spec": sample["spec"]}}
    api.create({"kind": "Job", "metadata": {"name": "batch"}, "spec": spec}, where)
    [made] = wait_until(lambda: api.list("Pod", where), "the pod of the Job")
    assert [one["name"] for one in made["spec"]["containers"]] == ["model"]
    assert [named(made, name)["restartPolicy"] for name in OURS[1:]] == ["Always", "Always"]


@pytest.mark.parametrize("kind", ["redirect", "restricted"])
def test_policy_webhook_and_command_give_the_same_pod(setup, cluster, admit, kind):
    """The command takes the template and the labels of the namespace from the cluster."""
    pods = dict(PODS)
    if kind == "restricted":
        del pods["probe with a host"]  # the standard refuses it, also without the gate
    given = json.dumps({"apiVersion": "v1", "kind": "List", "items": list(pods.values())})
    where = setup.namespace("policy", kind)
    done = cluster.run("epochgate", "inject", "-f", "-", "-n", where, given=given)
    [warning] = done.stderr.splitlines()
    assert "Pod chat loses the class Guaranteed" in warning
    for (name, sample), written in zip(pods.items(), json.loads(done.stdout)["items"], strict=True):
        expected = admit(written, None, kind)
        assert init_names(expected)[:2] == (OURS[:2] if kind == "redirect" else OURS[1:]), name
        for injector in INJECTORS:
            assert admit(sample, injector, kind) == expected, (name, injector)
            assert admit(written, injector, kind) == expected, (name, injector, "a second time")


def test_kubectl_accepts_what_the_command_writes_without_a_cluster(setup, cluster, admit):
    annotations = {f"text-{number}": text for number, text in enumerate(MEANINGS)}
    sample = pod(annotations=annotations)
    chart = setup.folder / "epochgate.yaml"
    given = manifest_yaml.dump(sample)
    written = cluster.run("epochgate", "inject", "-f", "-", "--template", chart, given=given).stdout
    values = "".join(f"  - {text}\n" for text in MEANINGS)
    read = cluster.kubectl(
        "annotate", "--local", "-f", "-", "-o", "json", "a=b", given=f"{written}values:\n{values}"
    )  # fmt: skip
    parsed = json.loads(read.stdout)
    assert parsed.pop("values") == list(MEANINGS.values())
    del parsed["metadata"]["annotations"]["a"]
    assert admit(parsed, None) == admit(sample, "policy")


def test_the_examples_of_the_help_and_the_page_work(setup, cluster, api):
    where = cluster.namespace()
    label, restart, events, *examples = commands_of("docs/kubernetes/injection.md", where)
    cluster.kubectl("create", "deployment", "chat", "-n", where, "--image=model:1", "--port=17001")
    wait_until(lambda: api.list("Pod", where), "the first pod")
    cluster.run("sh", "-ec", label)
    wait_until(lambda: init_names(api.create(pod(), where, dry_run=True)), "the label")
    cluster.run("sh", "-ec", restart)
    wait_until(lambda: "17001" in cluster.run("sh", "-ec", events).stdout, "the refusal")
    api.delete("Deployment", "chat", where)

    assert examples == re.findall(r"^ *(epochgate inject .*)", commands.EXAMPLE, re.MULTILINE)
    (setup.folder / "chat.yaml").write_text(yaml.dump(pod()))
    offline = cluster.run("sh", "-ec", "\n".join(examples), cwd=setup.folder).stdout
    assert init_names(yaml.safe_load((setup.folder / "chat-gated.yaml").read_text())) == OURS
    assert init_names(yaml.safe_load(offline)) == OURS[1:]


@each_injector
@pytest.mark.parametrize("kind", ["baseline", "port"])
def test_a_namespace_without_interception_admits_the_pod(admit, injector, kind):
    made = admit(pod(), injector, kind)
    assert init_names(made) == OURS[1:]
    assert variable(made, "epochgate", "PORTS") == "8000"


@each_injector
def test_a_pod_of_an_older_release_gets_the_current_gate(admit, injector):
    older = template.load(template_text(
        image="epochgate:0.1", imagePullPolicy="Always", resources={"limits": {"cpu": "1"}}
    ))  # fmt: skip
    for name in ("http probes", "hooks", "init containers and volumes"):
        stale = inject(PODS[name], "redirect", older)
        for kind in ("redirect", "restricted"):
            assert admit(stale, injector, kind) == admit(PODS[name], injector, kind), name


@each_injector
def test_our_containers_pass_a_limit_range_and_keep_its_defaults(setup, cluster, api, injector):
    where = cluster.namespace(INJECTORS[injector])
    limits = [{
        "type": "Container", "min": {"cpu": "50m"}, "max": {"cpu": "4"},
        "maxLimitRequestRatio": {"cpu": "10"}, "default": {"cpu": "2", "ephemeral-storage": "1Gi"},
    }]  # fmt: skip
    api.create({"kind": "LimitRange", "metadata": {"name": "a"}, "spec": {"limits": limits}}, where)

    def limited():
        made = api.create(pod(), where, dry_run=True)
        return made if named(made, "model")["resources"] else None

    made = wait_until(limited, "the LimitRange")
    assert [named(made, name)["resources"]["limits"] for name in OURS] == [
        {"cpu": "1", "memory": "256Mi", "ephemeral-storage": "1Gi"},
        {"cpu": "1", "memory": "256Mi", "ephemeral-storage": "10496Mi"},
        {"cpu": "500m", "memory": "64Mi", "ephemeral-storage": "1Gi"},
    ]


@each_injector
def test_a_pod_that_passes_a_quota_of_cpu_limits_also_passes_it_with_the_gate(
    setup, cluster, api, injector
):
    where, hard = cluster.namespace(INJECTORS[injector]), {"limits.cpu": "8"}
    api.create({"kind": "ResourceQuota", "metadata": {"name": "a"}, "spec": {"hard": hard}}, where)
    status = {"status": {"hard": hard, "used": {"limits.cpu": "0"}}}
    api.patch("ResourceQuota", "a", status, where, subresource="status")
    wait_until(lambda: "must specify limits.cpu" in (api.refusal(pod(), where) or ""), "the quota")
    assert init_names(api.create(PODS["guaranteed"], where, dry_run=True)) == OURS


@each_injector
def test_our_limit_of_storage_goes_when_the_pod_no_longer_has_one(admit, injector):
    made = admit(PODS["storage limit"], injector)
    sample = pod(initContainers=[named(made, "epochgate")])
    del named(sample, "epochgate")["volumeMounts"]
    again = admit(sample, injector)
    assert "ephemeral-storage" not in named(again, "epochgate")["resources"]["limits"]


@each_injector
def test_a_pod_that_cannot_be_gated_is_refused_with_the_reason(setup, api, injector):
    for name, (mode, sample, message) in REFUSED.items():
        refusal = api.refusal(sample, setup.namespace(injector, mode)) or ""
        assert refusal.endswith(getattr(TEMPLATE.refusals, message)), (name, refusal)


def in_each_order(admit, sample, mesh):
    """Return the specs of a pod for which the mesh came first, and for which Epochgate did."""
    first = [
        admit(meshes.meshed(mesh, sample), "policy"),  # policies run before all webhooks
        admit(with_mesh(sample, mesh, "before"), "webhook"),
    ]
    second = [admit(with_mesh(sample, mesh, "after"), injector) for injector in INJECTORS]
    specs = [made["spec"] for made in first + second]
    for spec in specs:
        for container in spec["initContainers"] + spec["containers"]:
            container["volumeMounts"] = sorted(container["volumeMounts"], key=str)
    return specs


@pytest.mark.parametrize(
    ("mesh", "name"),
    [("linkerd", "http probes"), ("linkerd", "init containers and volumes"), ("istio", "hooks")],
)
def test_a_second_injector_gives_one_result_in_either_order(admit, mesh, name):
    first, *others = in_each_order(admit, PODS[name], mesh)
    assert init_names({"spec": first})[:4] == [*OURS, f"{mesh}-init"]
    assert variable({"spec": first}, "model", "AWS_REGION")
    assert others == [first] * 3


def test_probes_and_hooks_that_istio_has_rewritten_first_give_the_same_pod(admit):
    for sample in (PODS["http probes"], PODS["init containers and volumes"], FOR_ISTIO):
        first, *others = in_each_order(admit, sample, "istio")
        assert "/app-" not in json.dumps(first)
        assert others == [first] * 3


def test_a_probe_that_cannot_be_restored_stays_with_istio(admit):
    rewritten = meshes.meshed("istio", UNREADABLE_FOR_ISTIO)
    made = admit(rewritten, "policy")
    assert variable(made, "istio-proxy", "ISTIO_KUBE_APP_PROBERS")
    assert admit(rewritten, "webhook") == made


def test_an_injector_that_adds_a_variable_after_our_last_call_does_not_stop_the_pod(admit):
    made = admit(with_mesh(pod(), "variables", "last"), "policy")
    assert variable(made, "epochgate", "AWS_REGION") == "eu-1"


def test_the_server_accepts_the_objects_of_the_webhook(setup, api):
    deployment = setup.objects["Deployment", INJECTOR]
    for kind in ("Deployment", "PodDisruptionBudget", "ConfigMap"):
        assert api.refusal(setup.objects[kind, INJECTOR]) is None
    assert deployment["spec"]["replicas"] == 2
    strict = setup.namespace(None, "restricted")
    written = {"kind": "Pod", **copy.deepcopy(deployment["spec"]["template"])}
    written["metadata"]["name"] = "injector"
    assert api.refusal(written, strict) is None


def test_the_webhook_leaves_out_its_own_namespace_even_with_the_label(setup, cluster, api):
    api.patch("Namespace", NAMESPACE, {"metadata": {"labels": BY_WEBHOOK}})
    try:
        later = cluster.namespace(BY_WEBHOOK)  # the server learns of namespaces in their order
        assert init_names(api.create(pod(), later, dry_run=True))
        assert init_names(api.create(pod(), NAMESPACE, dry_run=True)) == []
    finally:
        api.patch("Namespace", NAMESPACE, {"metadata": {"labels": dict.fromkeys(BY_WEBHOOK)}})


def test_an_upgrade_keeps_the_certificate(setup, release, api):
    secret = setup.objects["Secret", f"{INJECTOR}-tls"]
    api.create(secret)
    try:
        _, again = render(release, {"mode": "webhook"}, "--dry-run=server", "--take-ownership")
    finally:
        api.delete("Secret", f"{INJECTOR}-tls", NAMESPACE)
    for key in (("Secret", f"{INJECTOR}-tls"), ("MutatingWebhookConfiguration", INJECTOR),
                ("Deployment", INJECTOR)):  # fmt: skip
        assert again[key] == setup.objects[key]


def test_a_certificate_of_cert_manager_replaces_that_of_helm(release):
    own = {"existingSecret": "own", "certManagerCertificate": "mine"}
    _, objects = render(release, {"webhook": own})  # without a server, `auto` finds no policy
    webhooks = objects["MutatingWebhookConfiguration", INJECTOR]
    assert webhooks["metadata"]["annotations"] == {
        "cert-manager.io/inject-ca-from": f"{NAMESPACE}/mine"
    }
    assert "caBundle" not in yaml.dump(webhooks)
    assert ("Secret", f"{INJECTOR}-tls") not in objects
    assert "secretName: own" in yaml.dump(objects["Deployment", INJECTOR])
    with pytest.raises(AssertionError, match="must know the CA"):
        render(release, {"webhook": {"existingSecret": "own"}})


def test_auto_chooses_the_newest_version_of_the_policy(release):
    group = "--api-versions=admissionregistration.k8s.io"
    versions = [f"{group}/{version}/MutatingAdmissionPolicy" for version in ("v1", "v1beta1")]
    _, objects = render(release, {}, *versions)
    assert objects["MutatingAdmissionPolicy", "epochgate-injection"]["apiVersion"].endswith("/v1")
    assert ("Deployment", INJECTOR) not in objects


def test_no_pod_is_created_while_the_webhook_is_down(setup, api):
    where, kind = setup.namespace("webhook"), "MutatingWebhookConfiguration"

    def use_port(port):
        path = "/webhooks/0/clientConfig/service/port"
        api.patch(kind, INJECTOR, [{"op": "replace", "path": path, "value": port}], how="json")

    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))  # nobody listens on it
        use_port(closed.getsockname()[1])
        try:
            refusal = wait_until(lambda: api.refusal(pod(), where), "a refusal", limit_s=15)
        finally:
            use_port(setup.webhook.port)
    wait_until(lambda: api.refusal(pod(), where) is None, "the webhook to be called again")
    assert "failed calling webhook" in refusal
