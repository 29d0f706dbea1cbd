"""`helm install` and `helm upgrade` against a real API server, as a user runs them."""

import base64
import json
import re
import shutil
from itertools import takewhile

import pytest

from tests.campaigns.kubernetes.chart import monitoring_kinds
from tests.campaigns.kubernetes.pages import commands_of
from tests.campaigns.kubernetes.release import CHART, NAME, NAMESPACE, POD_SECURITY
from tests.cli.check.pod_cases import plain_pod
from tests.support.waiting import wait_until

CREDENTIALS = "epochgate-credentials"
SHARED = "epochgate-redis-reader"
DIGEST_KEY = "epochgate-digest-key"


def upgrade(cluster, values, *flags, check=True):
    command = ["upgrade", "--install", NAME, CHART, "--namespace", NAMESPACE, "--values", "-"]
    return cluster.helm(*command, *flags, given=json.dumps(values), check=check)


def steps(notes):
    """Return the commands of each numbered step, by the first word of the step."""
    parts = re.split(r"^\d\. (\w+)", notes, flags=re.MULTILINE)[1:]
    return {
        word: "\n".join(re.findall(r"^    .*", text, re.MULTILINE))
        for word, text in zip(parts[::2], parts[1::2], strict=True)
    }


def content(secret):
    return {key: base64.b64decode(value).decode() for key, value in secret["data"].items()}


@pytest.fixture
def folder(release, tmp_path):
    """The folder of a user who has run only `epochgate trust init`."""
    release.uninstall()
    release.cluster.namespace(name=NAMESPACE)
    shutil.copytree(release.folder, tmp_path / "trust")
    release.values = {}  # the test installs the chart itself
    yield tmp_path
    release.uninstall()


@pytest.fixture
def operator(api):
    """The kinds of the Prometheus operator."""
    for definition in monitoring_kinds.definitions():
        api.create(definition)
    wait_until(lambda: all(map(api.version_of, monitoring_kinds.SPECS)), "the new kinds")
    yield
    for definition in monitoring_kinds.definitions():
        api.delete(definition["kind"], definition["metadata"]["name"])


def test_the_notes_lead_from_an_empty_cluster_to_a_signed_epoch(
    cluster, api, release, folder, valkeys
):
    urls = [f"redis://127.0.0.1:{server.port}" for server in valkeys]
    (folder / "my.yaml").write_text((CHART.parents[1] / "policies/http.yaml").read_text())
    (folder / "my.routes.yaml").write_text(
        (CHART.parents[1] / "policies/http.routes.yaml").read_text()
    )
    values = {
        "trust": release.trust,
        "peers": {"urls": urls, "password": False},
        "namespaces": ["not-yet"],
        "services": {
            "chat": {"policy": "vllm", "port": 8080},
            "other": {"policy": "my.yaml", "routes": "my.routes.yaml"},
        },
    }
    notes = upgrade(cluster, values).stdout
    assert notes.splitlines()[-1] == "    kubectl -n not-yet rollout restart deployment"
    assert list(steps(notes)) == ["Create", "Sign", "Gate"]
    try:
        cluster.run("sh", "-ec", "\n".join(steps(notes).values()), cwd=folder)
        key = content(api.get("Secret", DIGEST_KEY, NAMESPACE))
        assert re.fullmatch("[0-9a-f]{64}", key["digest-key"])
        assert content(api.get("Secret", CREDENTIALS, "not-yet")) == key
        shown = cluster.run(
            "epochgate", "epoch", "show", "--config=authority.yaml", cwd=folder / "trust"
        )
        assert re.findall(r"^(chat|other) ", shown.stdout, re.MULTILINE) == ["chat", "other"]
        assert "127.0.0.1:8080" in (folder / "chat.routes.yaml").read_text()
        # Helm takes over what `epochgate cluster credentials` has created, and can change it.
        # Gates get a shared token of the log store only if the installation has one.
        shared = {"metadata": {"name": "epochgate-log-store"}, "stringData": {"token": "new"}}
        api.create({"kind": "Secret", **shared}, NAMESPACE)
        values["services"]["chat"]["port"] = 8081
        assert "cluster credentials" not in upgrade(cluster, values).stdout
        assert content(api.get("Secret", CREDENTIALS, "not-yet")) == {"log-store": "new", **key}
    finally:
        api.delete("Secret", "epochgate-log-store", NAMESPACE)
        api.delete("Namespace", "not-yet")


def test_the_page_leads_from_an_empty_folder_to_a_gated_namespace(cluster, api, folder, valkeys):
    """No pod starts here, so the values get other peers. test_plain.py runs the last commands."""
    shutil.rmtree(folder / "trust")
    models = cluster.namespace()
    save, *commands = commands_of("docs/kubernetes/helm.md", models)
    cluster.run("sh", "-ec", save, cwd=folder)
    peers = {"urls": [f"redis://127.0.0.1:{server.port}" for server in valkeys], "password": False}
    with (folder / "values.yaml").open("a") as values:
        values.write(f"peers: {json.dumps(peers)}\n")
    with_helm = takewhile(lambda command: not command.startswith("openssl"), commands)
    cluster.run("sh", "-ec", "\n".join(with_helm), cwd=folder)
    cluster.run("epochgate", "epoch", "show", "--config=trust/authority.yaml", cwd=folder)
    assert "digest-key" in content(api.get("Secret", CREDENTIALS, models))
    cluster.wait_for_policies()
    pod = api.create(plain_pod(), models, dry_run=True)
    assert pod["spec"]["initContainers"][0]["image"].startswith("registry.example.com/epochgate:")


@pytest.mark.usefixtures("operator")
def test_a_trial_is_installed_and_upgraded(cluster, api, release, folder, make_trust):
    models, managed = cluster.namespace(), cluster.namespace()
    own = {"kind": "Secret", "metadata": {"name": CREDENTIALS}, "stringData": {"reader": "own"}}
    api.create(own, managed)
    values = {
        "trust": release.trust,
        "namespaces": [models, managed],
        "injection": {"mode": "webhook"},
    }
    notes = upgrade(cluster, values).stdout
    assert api.get("Secret", CREDENTIALS, models) is None
    assert f"epochgate cluster credentials {models}" in notes
    assert [len(api.list(kind, NAMESPACE)) for kind in monitoring_kinds.SPECS] == [1, 1, 1]
    stored = api.get("Secret", f"sh.helm.release.v1.{NAME}.v1", NAMESPACE)
    assert len(content(stored)["release"]) < 2**20 / 2

    cluster.run("sh", "-ec", steps(notes)["Create"], cwd=folder)
    for name, expected in release.secrets().items():
        found = content(api.get("Secret", name, NAMESPACE))
        assert found == expected if "authority" in name else found.keys() == expected.keys()

    restricted = cluster.namespace({POD_SECURITY: "restricted"})
    workloads = api.list("StatefulSet", NAMESPACE) + api.list("Deployment", NAMESPACE)
    assert len(workloads) == 7
    for workload in workloads:
        spec = workload["spec"]["template"]["spec"]
        spec["volumes"].append({"name": "data", "persistentVolumeClaim": {"claimName": "data"}})
        pod = {"kind": "Pod", "metadata": {"name": "pod"}, "spec": spec}
        assert api.refusal(pod, restricted) is None

    api.create(own | {"metadata": {"name": SHARED}, "stringData": {"reader": "shared"}}, NAMESPACE)
    notes = upgrade(cluster, values | {"image": {"tag": "next"}}).stdout
    assert content(api.get("Secret", CREDENTIALS, models)) == {
        "reader": "shared",
        **content(api.get("Secret", DIGEST_KEY, NAMESPACE)),
    }
    assert content(api.get("Secret", CREDENTIALS, managed)) == {"reader": "own"}
    assert api.get("NetworkPolicy", "epochgate-gated", models)
    assert "for name in authority-1 authority-2 peer-1 peer-2 peer-3; do" in notes
    replaced_at_once = [
        item["metadata"]["name"]
        for item in api.list("StatefulSet", NAMESPACE)
        if item["spec"]["updateStrategy"]["type"] != "OnDelete"
    ]
    assert replaced_at_once == ["epochgate-log-store"]

    def refusal(changes):
        return upgrade(cluster, values | changes, check=False).stderr

    assert "run twice?" in refusal({"trust": make_trust().read_text()})
    assert "the cluster runs example" in refusal({"trust": make_trust(domain="new").read_text()})
    closed = cluster.namespace()
    policy = {"kind": "NetworkPolicy", "metadata": {"name": "deny"}, "spec": {"podSelector": {}}}
    api.create(policy, closed)
    assert "already has the NetworkPolicy deny" in refusal({"namespaces": [closed]})
    body = json.loads(base64.b64decode(json.loads(release.trust)["payload"])) | {"version": 2}
    newer = json.dumps({"payload": base64.b64encode(json.dumps(body).encode()).decode()})
    api.patch("ConfigMap", "epochgate-trust", {"data": {"trust.json": newer}}, NAMESPACE)
    assert "the cluster has version 2" in refusal({})
    assert refusal({"trust": newer}) == ""
