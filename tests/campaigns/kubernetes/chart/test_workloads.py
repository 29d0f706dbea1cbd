"""Authorities, peers and the log store as the chart renders them, and the gate's configuration."""

import re
import stat
import subprocess

import pytest
import yaml
from click.testing import CliRunner

from sidecar.cli.examples import examples
from sidecar.cli.main import epochgate
from sidecar.kubernetes.injector import injection, resources, template
from tests.campaigns.kubernetes.chart.rendering import render
from tests.campaigns.kubernetes.release import CHART
from tests.kubernetes.injector.samples import PODS, TEMPLATE
from tests.support.waiting import wait_until

OWN_PEERS = {
    "urls": [f"rediss://redis-{number}.example.com:6380" for number in range(3)],
    "readerUser": "gates",
    "tls": {"ca": True, "clientCertificate": True},
}
OVERLAY = {
    "workers": 4,
    "audit": {"retention": 0, "sinks": [{"name": "out", "kind": "stdout"}]},
    "limits": {"connections": 1_000_000},
}


def pod_template(objects):
    return yaml.safe_load(objects.of("ConfigMap")["epochgate-pod-template"]["data"]["pod.yaml"])


def gate_config(objects):
    return pod_template(objects)["annotations"]["epochgate.io/config"]


def secrets_of(pod):
    return {v["secret"]["secretName"] for v in pod["spec"]["volumes"] if "secret" in v}


@pytest.mark.parametrize(
    "values",
    [
        {},
        {"peers": OWN_PEERS, "sidecar": {"diskSize": "256Mi", "config": OVERLAY}},
        {"peers": {"urls": OWN_PEERS["urls"], "password": False}},
    ],
    ids=["defaults", "own peers and an overlay", "no password"],
)
def test_each_configuration_is_valid_and_names_only_mounted_files(trust_file, values, tmp_path):
    objects = render({"trust": trust_file.read_text()} | values)
    maps, pods = objects.of("ConfigMap"), objects.pods()
    configs = [
        (gate_config(objects), pod_template(objects)["gate"]),
        *(
            (maps[f"epochgate-{role}"]["data"][f"{role}.yaml"], pods[pod]["spec"]["containers"][0])
            for role, pod in [
                ("authority", "epochgate-authority-2"), ("log-store", "epochgate-log-store"),
            ]
        ),
    ]  # fmt: skip
    for text, container in configs:
        mounts = tuple(mount["mountPath"] + "/" for mount in container["volumeMounts"])
        paths = re.findall(r": (/\S+)", text)
        assert paths
        assert [path for path in paths if not (path + "/").startswith(mounts)] == []
        # The files that the configuration names are missing here, which is only a warning.
        (tmp_path / "config.yaml").write_text(text.replace(": /", f": {tmp_path}/"))
        arguments = ["config", "check", str(tmp_path / "config.yaml"), "--offline"]
        arguments += [] if "LogStoreConfig" in text else ["--trust", str(trust_file)]
        done = CliRunner().invoke(epochgate, arguments)
        assert done.exit_code == 0, done.output


def test_own_peers_and_an_overlay_reach_the_gate(trust):
    objects = render({"trust": trust, "peers": OWN_PEERS, "sidecar": {"config": OVERLAY}})
    spec = yaml.safe_load(gate_config(objects))["spec"]
    folder = "/etc/epochgate/credentials"
    assert spec["sync"]["peers"][2] == {
        "id": "peer-3", "url": OWN_PEERS["urls"][2], "username": "gates",
        "passwordFile": f"{folder}/reader", "caFile": f"{folder}/ca.crt",
        "certFile": f"{folder}/tls.crt", "keyFile": f"{folder}/tls.key",
    }  # fmt: skip
    assert [name for name in objects.pods() if "peer" in name] == []
    assert spec["audit"]["retention"] == 0
    sinks = spec["audit"]["sinks"]
    assert [(sink["kind"], sink.get("required")) for sink in sinks] == [
        ("stdout", None), ("log-store", None),
    ]  # fmt: skip
    # Each of the four workers may use this much of the 10 GiB.
    assert (spec["audit"]["diskBudget"], spec["limits"]["bodyFiles"]) == ("2048MiB", "256MiB")
    assert {"sizeLimit": "10Gi"} in [v.get("emptyDir") for v in pod_template(objects)["volumes"]]


def test_each_authority_has_only_its_own_keys_and_its_own_volume(defaults):
    for name in ("epochgate-authority-1", "epochgate-authority-2"):
        assert secrets_of(defaults.pods()[name]) == {name, "epochgate-redis-writer"}
        assert defaults.of("StatefulSet")[name]["spec"]["volumeClaimTemplates"]


def test_pods_share_a_node_only_if_they_must_and_drains_leave_enough_of_them(defaults):
    for name in ("epochgate-authority-1", "epochgate-peer-3"):
        apart = defaults.pods()[name]["spec"]["affinity"]["podAntiAffinity"]
        assert list(apart) == ["preferredDuringSchedulingIgnoredDuringExecution"]
    budgets = defaults.of("PodDisruptionBudget")
    assert budgets["epochgate-authority"]["spec"]["minAvailable"] == 1
    assert budgets["epochgate-peer"]["spec"]["minAvailable"] == 2


def test_the_trust_document_sets_the_number_of_peers_and_the_need_for_a_log_key(make_trust):
    trust = make_trust("--peers", "1", "--log-keys", "0").read_text()
    objects = render({"trust": trust, "authorities": {"count": 1, "spread": "required"}})
    assert [name for name in objects.pods() if "peer" in name] == ["epochgate-peer-1"]
    assert (
        "log.json" not in objects.of("ConfigMap")["epochgate-authority"]["data"]["authority.yaml"]
    )
    assert objects.of("PodDisruptionBudget") == {}
    apart = objects.pods()["epochgate-authority-1"]["spec"]["affinity"]["podAntiAffinity"]
    assert "requiredDuringSchedulingIgnoredDuringExecution" in apart


def test_a_new_trust_document_changes_no_pod_of_the_fleet(defaults, make_trust):
    changed = render({"trust": make_trust().read_text()})
    assert changed.of("StatefulSet") == defaults.of("StatefulSet")
    assert changed.of("ConfigMap")["epochgate-trust"] != defaults.of("ConfigMap")["epochgate-trust"]


def test_changed_keys_are_copied_for_their_owner_only(tmp_path):
    secret, keys = tmp_path / "secret", tmp_path / "keys"
    secret.mkdir()
    keys.mkdir()
    (secret / "beat.json").write_text("old\n")
    command = ["sh", CHART / "files" / "copy-keys.sh"]
    subprocess.run([*command, "once", secret, keys], check=True, timeout=30)
    assert (keys / "beat.json").read_text() == "old\n"
    assert stat.S_IMODE((keys / "beat.json").stat().st_mode) == 0o600
    (keys / "beat.json").chmod(0o660)
    with subprocess.Popen([*command, "always", secret, keys]) as copying:
        try:
            wait_until(
                lambda: stat.S_IMODE((keys / "beat.json").stat().st_mode) == 0o600, "the mode"
            )
            (secret / "beat.json").write_text("new\n")
            wait_until(
                lambda: (keys / "beat.json").read_text() == "new\n", "the new key", limit_s=20
            )
        finally:
            copying.terminate()
    assert copying.returncode == 0


def test_the_chart_from_epochgate_examples_is_complete(defaults, trust, tmp_path):
    CliRunner().invoke(examples, ["deploy/helm", "--out", str(tmp_path)], catch_exceptions=False)
    objects = render({"trust": trust}, chart=tmp_path / "deploy" / "helm")
    assert objects.of("ConfigMap") == defaults.of("ConfigMap")
    assert objects.of("StatefulSet") == defaults.of("StatefulSet")


def test_the_limits_of_the_gate_follow_its_workers_its_disk_and_its_requests(defaults, trust):
    def limits(sidecar):
        own = pod_template(render({"trust": trust, "sidecar": sidecar}))["whenLimited"]
        return own["cpuLimit"], own["storageLimit"]

    assert template.convert(pod_template(defaults)).when_limited == TEMPLATE.when_limited
    assert limits({"diskSize": "1Gi", "config": {"workers": 4}}) == ("4", "1280Mi")
    for cpu, storage in (("2500m", "20Gi"), (2.5, 20 * 2**30)):
        requests = {"cpu": cpu, "ephemeral-storage": storage}
        assert limits({"resources": {"requests": requests}}) == ("3", "20480Mi")


def test_with_the_values_of_the_manual_a_pod_stays_guaranteed(trust):
    page = (CHART.parents[1] / "docs/reference/kubernetes.md").read_text()
    values = yaml.safe_load(re.search(r"```yaml\n(sidecar:.*?)```", page, re.DOTALL)[1])
    own = template.convert(pod_template(render({"trust": trust} | values)))
    assert resources.is_guaranteed(injection.inject(PODS["guaranteed"], "redirect", own))


def test_without_a_sink_the_autoscaler_may_not_delete_the_only_audit_log(defaults, trust):
    assert pod_template(defaults)["autoscalerAnnotations"]
    objects = render({"trust": trust, "logStore": {"enabled": False}})
    assert pod_template(objects)["autoscalerAnnotations"] == {}


def test_authorities_and_peers_have_the_priority_class_of_the_chart_or_yours(defaults, trust):
    def classes(objects):
        pods = [objects.pods()[f"epochgate-{part}-1"] for part in ("authority", "peer")]
        used = [one["spec"].get("priorityClassName") for one in pods]
        return used, list(objects.of("PriorityClass", None))

    assert classes(defaults) == (["epochgate-fleet"] * 2, ["epochgate-fleet"])
    own = {"trust": trust, "authorities": {"priorityClassName": "a"}}
    assert classes(render(own)) == (["a", "epochgate-fleet"], ["epochgate-fleet"])
    assert classes(render(own | {"peers": {"priorityClassName": "b"}})) == (["a", "b"], [])


def test_another_chart_can_switch_this_one_on_with_the_usual_condition(defaults, trust):
    assert render({"trust": trust, "enabled": True}) == defaults
