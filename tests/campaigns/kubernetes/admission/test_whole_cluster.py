"""`epochgate check --cluster` against a real API server, which other tests use as well."""

import json

import pytest

from sidecar.cli.main import main
from sidecar.deployment.inventory import Document, Inventory
from sidecar.kubernetes.checks import admission_checks
from sidecar.kubernetes.injector import injection, names
from tests.campaigns.kubernetes.release import GATED, NAMESPACE
from tests.cli.check import pod_cases
from tests.support.waiting import wait_until

POLICY, BINDING = "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"
OTHER = {"matchLabels": {"a": "b"}}


@pytest.fixture
def check(cluster, monkeypatch, capsys):
    """Return a function that runs the command, and returns its status and its findings as lines."""
    for name in ("KUBECONFIG", "PATH"):
        monkeypatch.setenv(name, cluster.environment[name])

    def run(*arguments):
        with pytest.raises(SystemExit) as ended:
            main(["check", "--cluster", "-o", "json", *arguments])
        rows = json.loads(capsys.readouterr().out)["findings"]
        return ended.value.code, "\n".join(f"{row['result']}: {row['text']}" for row in rows)

    return run


def deployment(pod):
    selector = {"matchLabels": pod["metadata"]["labels"]}
    template = {"metadata": pod["metadata"], "spec": pod["spec"]}
    spec = {"selector": selector, "template": template}
    return {"kind": "Deployment", "metadata": {"name": "chat"}, "spec": spec}


def test_a_pod_that_is_older_than_an_upgrade_is_a_warning_and_can_be_changed(
    api, cluster, pod_template, check
):
    namespace = cluster.namespace()
    pod = injection.inject(pod_cases.plain_pod(), "redirect", pod_template)
    for container in pod["spec"]["initContainers"]:
        container["image"] = "epochgate:0.0.1"
    pod["metadata"]["annotations"]["epochgate.io/trust"] = "an earlier document"
    api.create(pod, namespace)
    api.patch("Namespace", namespace, {"metadata": {"labels": GATED}})
    wait_until(lambda: "was changed" in api.refusal(pod, namespace), "the label", 20)
    api.patch("Pod", "chat", {"metadata": {"labels": {"a": "b"}}}, namespace)
    found = check("--only", "workloads")[1]
    assert f"warning: Pod {namespace}/chat has another image, configuration or trust" in found


@pytest.mark.parametrize(
    ("kind", "spec"),
    [
        (POLICY, {"failurePolicy": "Ignore"}),
        (POLICY, {"validations": [{"expression": "true"}]}),
        (POLICY, {"matchConditions": [{"name": "a", "expression": "false"}]}),
        (POLICY, {"matchConstraints": {"objectSelector": OTHER}}),
        (BINDING, {"validationActions": ["Warn"]}),
        (BINDING, {"policyName": "other"}),
        (BINDING, {"matchResources": {"objectSelector": OTHER}}),
        (BINDING, {"matchResources": {"namespaceSelector": OTHER}}),
        (BINDING, None),
    ],
)
def test_a_changed_or_missing_policy_fails(api, pod_template, kind, spec):
    name = "epochgate-port-forward"
    objects = [*api.list(POLICY), *api.list(BINDING)]
    kinds = [BINDING if "policyName" in one["spec"] else POLICY for one in objects]
    objects = [one | {"kind": its} for one, its in zip(objects, kinds, strict=True)]
    objects = [one for one in objects if (one["kind"], one["metadata"]["name"]) != (kind, name)]
    objects += [api.patch(kind, name, {"spec": spec}, dry_run=True)] if spec else []
    inventory = Inventory(has_cluster=True)
    for value in [*objects, api.get("ConfigMap", names.TEMPLATE_CONFIG_MAP, NAMESPACE)]:
        inventory.add(Document("cluster", value, is_live=True))
    failed = [one.text for one in admission_checks.admission(inventory) if one.result == "failed"]
    assert failed == [f"{kind} {name} {'was changed' if spec else 'is missing'}"]


def test_an_account_that_may_not_list_everything_is_told_what_was_left_out(
    api, cluster, pod_template, check, monkeypatch, tmp_path
):
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"}
    binding = {"kind": "ClusterRoleBinding", "metadata": {"name": "viewer"}, "roleRef": role}
    api.apply(binding | {"subjects": [{"kind": "User", "name": "viewer"}]})
    config = json.loads(cluster.kubeconfig.read_text())
    config["users"][0]["user"]["as"] = "viewer"
    config["clusters"][0]["cluster"]["certificate-authority"] = str(cluster.folder / "ca.pem")
    (tmp_path / "config").write_text(json.dumps(config))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    status, found = check("--only", "admission")
    api.delete("ClusterRoleBinding", "viewer")
    assert status == 1
    assert "failed: validatingadmissionpolicies.admissionregistration.k8s.io cannot be" in found
    assert "warning: secrets cannot be read" in found
    assert "is missing" not in found


def test_lists_what_passes_ungated_and_what_is_refused(api, cluster, release, check):
    """This test needs the injector. It comes last, so that the release is changed only once."""
    older, unlabelled, sound, refused = (cluster.namespace() for _ in range(4))
    api.create(pod_cases.plain_pod(), older)
    api.create(pod_cases.plain_pod({names.SERVICE_LABEL: "chat"}), unlabelled)
    for name in (older, sound, refused):
        api.patch("Namespace", name, {"metadata": {"labels": GATED}})
    release.install()
    content = {"digest-key": "do-not-print"}
    secret = {"kind": "Secret", "metadata": pod_cases.SECRET, "stringData": content}
    api.create(secret, sound)
    keys = dict.fromkeys(("chat", names.token_key("chat")), "do-not-print")
    own = {"metadata": {"name": pod_cases.ACCOUNTS}, "stringData": keys}
    api.create(secret | own, sound)
    wait_until(lambda: api.refusal(pod_cases.plain_pod({"a": "b"}), refused), "the label", 20)
    api.create(pod_cases.plain_pod(), sound)
    api.create(deployment(pod_cases.plain_pod({"a": "b"})), refused)
    status, found = check()
    api.delete("Deployment", "chat", refused)
    assert status == 1
    assert "ok: the 5 validating policies and their bindings are intact" in found
    assert f"failed: Pod {older}/chat passes ungated: it is older than the label" in found
    assert f"failed: Pod {unlabelled}/chat passes ungated: its namespace lacks the label" in found
    assert f"failed: Deployment {refused}/chat would be refused: the gate needs the name" in found
    assert f"failed: namespace {older} has no token for the log store for chat" in found
    assert f"failed: namespace {older} has no password for the peers for chat" in found
    expected = ("ok", "warning: these workloads all get the service name chat")
    problems = [line for line in found.splitlines() if not line.startswith(expected)]
    assert [line for line in problems if f"{sound}/" in line or f"{sound} " in line] == []
    assert "no injector" not in found
