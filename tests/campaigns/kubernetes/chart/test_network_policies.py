"""Who can reach what under the chart's NetworkPolicies.

The test cluster has no network plugin, so `admits` applies the rules of Kubernetes to the objects.
"""

import re

import pytest

from sidecar.kubernetes.injector import injection
from tests.campaigns.kubernetes.chart.rendering import render
from tests.campaigns.kubernetes.release import GATED, NAMESPACE
from tests.kubernetes.injector.samples import TEMPLATE, pod
from tests.support.paths import ROOT

SERVICE, NAME = "epochgate.io/service", "app.kubernetes.io/name"
NAMESPACES = {"models": GATED, "gitops": {}, "web": {"team": "web"}, "metrics": {"team": "metrics"}}
PODS = {
    "chat": ("models", {SERVICE: "chat"}),
    "large": ("models", {SERVICE: "large_model"}),
    "unlisted": ("models", {SERVICE: "unlisted"}),
    "ungated": ("models", {}),
    "from a file": ("gitops", {SERVICE: "chat"}),
    "web": ("web", {}),
    "prometheus": ("metrics", {}),
    **{
        name: (NAMESPACE, {NAME: f"epochgate-{name}"})
        for name in ("peer", "authority", "log-store", "injector")
    },
}


def selects(selector, labels):
    tests = {
        "Exists": lambda rule: rule["key"] in labels,
        "NotIn": lambda rule: labels.get(rule["key"]) not in rule["values"],
    }
    return selector.get("matchLabels", {}).items() <= labels.items() and all(
        tests[rule["operator"]](rule) for rule in selector.get("matchExpressions", [])
    )


def admits(objects, source, target, port, protocol="TCP"):
    (source_namespace, source_labels), (namespace, labels) = PODS[source], PODS[target]

    def is_source(entry):
        return selects(entry.get("podSelector", {}), source_labels) and (
            selects(entry["namespaceSelector"], NAMESPACES.get(source_namespace, {}))
            if "namespaceSelector" in entry
            else source_namespace == namespace
        )

    def is_port(entry):
        last = entry.get("endPort", entry["port"])
        return entry["protocol"] == protocol and entry["port"] <= port <= last

    specs = [policy["spec"] for policy in objects.of("NetworkPolicy", namespace).values()]
    specs = [spec for spec in specs if selects(spec["podSelector"], labels)]
    return not specs or any(
        (not rule.get("from") or any(map(is_source, rule["from"])))
        and (not rule.get("ports") or any(map(is_port, rule["ports"])))
        for spec in specs
        for rule in spec["ingress"]
    )


@pytest.fixture(scope="module")
def values(trust):
    services = {"chat": {"port": 8080, "otherPorts": [8002]}, "large_model": {"multiNode": True}}
    return {"trust": trust, "namespaces": ["models"], "services": services}


def wrong(objects, expected):
    return [case for *case, wanted in expected if admits(objects, *case) != wanted]


def test_only_the_needed_connections_are_open(values):
    expected = [
        ("web", "chat", 8080, True), ("web", "chat", 8002, True), ("web", "chat", 8000, False),
        ("web", "chat", 15008, True), ("prometheus", "chat", 17011, True),
        ("web", "unlisted", 8000, True), ("web", "unlisted", 8000, "UDP", False),
        ("web", "unlisted", 17014, False), ("unlisted", "unlisted", 45000, False),
        ("large", "large", 45000, True), ("large", "large", 4791, "UDP", True),
        ("chat", "large", 45000, False), ("web", "large", 8000, True),
        ("web", "ungated", 45000, True),
        ("chat", "peer", 6379, True), ("from a file", "peer", 6379, True),
        ("authority", "peer", 6379, True), ("web", "peer", 6379, False),
        ("chat", "log-store", 17015, True), ("prometheus", "log-store", 17015, True),
        ("prometheus", "authority", 17012, True), ("chat", "authority", 17013, True),
        ("web", "injector", 17443, True), ("web", "injector", 22, False),
        ("web", "authority", 22, False),
    ]  # fmt: skip
    assert wrong(render(values | {"injection": {"mode": "webhook"}}), expected) == []


def test_clients_and_monitoring_can_be_limited(values):
    def team(name):
        return [{"namespaceSelector": {"matchLabels": {"team": name}}}]

    limits = {"networkPolicy": {"clients": team("web"), "monitoring": team("metrics")}}
    expected = [
        ("web", "chat", 8080, True), ("prometheus", "chat", 8080, False),
        ("web", "unlisted", 8000, True), ("chat", "unlisted", 8000, False),
        ("prometheus", "unlisted", 17011, True), ("web", "unlisted", 17011, False),
        ("prometheus", "log-store", 17015, True), ("web", "log-store", 17015, False),
        ("from a file", "log-store", 17015, True), ("web", "authority", 17012, False),
    ]  # fmt: skip
    assert wrong(render(values | limits), expected) == []


def test_they_can_be_left_out_and_no_secret_is_made_up_without_a_cluster(values):
    objects = render(values | {"networkPolicy": {"enabled": False}})
    assert [item for item in objects if item["kind"] == "NetworkPolicy"] == []
    assert objects.of("Secret", "models") == {}


def test_pods_for_prefill_and_decode_reach_each_other_with_the_advice_of_the_manual(
    trust, monkeypatch
):
    page = (ROOT / "docs/reference/kubernetes.md").read_text()
    note = re.search(r"prefill and decode.*? `(\w+)` opens.*? label `(.*?)`.* set `(\w+)`", page)
    assert note, "the manual says nothing about such pods"
    value, label, refused = note.groups()
    services = {name: {"port": 8000, value: True} for name in ("prefill", "decode", "split")}
    objects = render({"trust": trust, "namespaces": ["models"], "services": services})
    for shared in ({}, {label: "split"}):
        for name in ("prefill", "decode"):
            made = injection.inject(pod(labels={"app": name} | shared), "redirect", TEMPLATE)
            monkeypatch.setitem(PODS, name, ("models", made["metadata"]["labels"]))
        assert admits(objects, "decode", "prefill", 55555) == bool(shared)
        assert not admits(objects, "chat", "prefill", 55555)
    with pytest.raises(injection.PodRefusedError, match=refused):
        injection.inject(pod(**{refused: True}), "redirect", TEMPLATE)
