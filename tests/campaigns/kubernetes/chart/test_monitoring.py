"""The monitors find the status ports, and give the series the labels that the alerts expect."""

import json
import re

import pytest
import yaml

from tests.campaigns.kubernetes.chart.rendering import render
from tests.campaigns.kubernetes.chart.test_workloads import pod_template
from tests.campaigns.kubernetes.release import NAMESPACE
from tests.support.paths import ROOT


@pytest.fixture(scope="module")
def objects(trust):
    values = {"trust": trust, "injection": {"mode": "webhook"}}
    return render(values, "--api-versions", "monitoring.coreos.com/v1/PodMonitor")


def target(endpoint, namespace, pod, **labels):
    """Return the labels of a target. `labels` are those that the Prometheus operator sets."""
    labels |= {"namespace": namespace, "pod": pod, "endpoint": endpoint["port"], "container": "c"}
    meta = {"__meta_kubernetes_namespace": namespace, "__meta_kubernetes_pod_name": pod}
    for rule in endpoint["relabelings"]:
        if rule["action"] == "labeldrop":
            labels = {k: v for k, v in labels.items() if not re.fullmatch(rule["regex"], k)}
        else:
            joined = rule.get("separator", ";").join(map(meta.get, rule.get("sourceLabels", [])))
            labels[rule["targetLabel"]] = rule.get("replacement", joined)
    return labels


def test_each_process_is_scraped_and_equals_differ_only_in_instance_and_pod(objects):
    monitor = objects.of("ServiceMonitor")["epochgate"]["spec"]
    targets = {
        name: target(
            endpoint, NAMESPACE, f"{name}-0", service=name, job=labels[monitor["jobLabel"]]
        )
        for name, service in objects.of("Service").items()
        if monitor["selector"]["matchLabels"].items()
        <= (labels := service["metadata"]["labels"]).items()
        for endpoint in monitor["endpoints"]
        if endpoint["port"] in [port["name"] for port in service["spec"]["ports"]]
    }
    assert {labels["job"] for labels in targets.values()} == {
        "epochgate-authority", "epochgate-log-store", "epochgate-injector",
    }  # fmt: skip
    first, second = targets["epochgate-authority-1"], targets["epochgate-authority-2"]
    assert {name for name in first if first[name] != second[name]} == {"instance", "pod"}


def test_injected_pods_are_scraped_in_all_namespaces(objects):
    monitor, pod = objects.of("PodMonitor")["epochgate-sidecar"]["spec"], pod_template(objects)
    [selected], [endpoint] = monitor["selector"]["matchExpressions"], monitor["podMetricsEndpoints"]
    assert monitor["namespaceSelector"] == {"any": True}
    assert selected["key"] in pod["labels"]
    assert endpoint["port"] in [port["name"] for port in pod["gate"]["ports"]]
    assert target(endpoint, "models", "chat-1", job="other") == {
        "job": "epochgate-sidecar", "instance": "models/chat-1", "namespace": "models",
        "pod": "chat-1",
    }  # fmt: skip


def test_alerts_and_dashboards_are_the_shipped_ones(objects):
    alerts = yaml.safe_load((ROOT / "deploy/prometheus/alerts.yaml").read_text())
    assert objects.of("PrometheusRule")["epochgate"]["spec"] == alerts
    dashboards = {
        name: json.loads(text)
        for item in objects.of("ConfigMap").values()
        if item["metadata"]["labels"].get("grafana_dashboard") == "1"
        for name, text in item["data"].items()
    }
    assert dashboards == {
        f"epochgate-{path.name}": json.loads(path.read_text())
        for path in (ROOT / "deploy/grafana/dashboards").iterdir()
    }


def test_a_cluster_without_the_operator_gets_none_of_its_kinds(defaults):
    assert [item for item in defaults if item["apiVersion"].startswith("monitoring.")] == []
