"""Values with mistakes are refused, with a message that names the value."""

import pytest

from tests.campaigns.kubernetes.chart.rendering import helm_template

URLS = ["redis://a", "redis://b", "redis://c"]


def refusal(values):
    done = helm_template(values)
    assert done.returncode != 0
    return done.stderr


def test_the_schema_names_each_misspelt_key_and_wrong_type(trust):
    said = refusal({
        "trust": trust,
        "namespace": ["models"],
        "namespaces": "models",
        "image": {"repository": "registry:5000/epochgate:1", "digest": "abc"},
        "authorities": {"count": 0, "config": {"beat": {"intervall": "1s"}}},
        "peers": {"urls": ["redis://reader:password@a"], "resources": {"limit": {}}},
        "services": {"Chat": {}, "embed": {"policy": "vlm", "port": "80"}},
        "sidecar": {"diskSize": "10GB", "config": {"trust": {}, "drain": {"delay": "soon"}}},
        "logStore": {"enabled": "no", "config": {"retension": "1h"}},
        "injection": {"mode": "on"},
        "networkPolicy": {"ports": [], "clients": [{"podSelector": {"app": "a"}}]},
    })  # fmt: skip
    expected = [
        "'namespace' not allowed", "/namespaces': got string, want array", "/image/repository",
        "/image/digest", "/authorities/count", "'intervall' not allowed", "/peers/urls/0",
        "'limit' not allowed", "'Chat'", "'vlm' does not match pattern '^(", "|vllm|",
        "/embed/port",
        "/sidecar/diskSize", "'trust' not allowed", "/drain/delay", "/logStore/enabled",
        "'retension' not allowed", "/injection/mode", "/networkPolicy/ports", "'app' not allowed",
    ]  # fmt: skip
    assert [part for part in expected if part not in said] == []


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"trust": ""}, "trust: the trust document is missing"),
        ({"trust": "trust/trust.json"}, "trust: this is not the text of a trust document"),
        ({"domain": "prod"}, 'domain: is "prod", but the trust document belongs to "example"'),
        ({"peers": {"urls": URLS[:2]}}, "peers.urls: must have 3 entries"),
        ({"peers": {"password": False}}, "apply only to your own servers"),
        ({"namespaces": ["epochgate-system"]}, "is the namespace of the release"),
        ({"services": {"chat": {"policy": "my.yaml"}}}, "services.chat.routes: is missing"),
        ({"services": {"chat": {"routes": "my.yaml"}}}, "services.chat.policy: is missing"),
        ({"sidecar": {"diskSize": "100Mi", "config": {"workers": 2}}}, "diskSize: is too small"),
        ({"sidecar": {"config": {"audit": {"diskBudget": "1TiB"}}}}, "from sidecar.diskSize"),
    ],
)
def test_values_that_contradict_each_other_are_refused(trust, values, message):
    assert message in refusal({"trust": trust} | values)


def test_a_private_key_in_place_of_the_trust_document_is_refused_and_not_printed(trust_file):
    key = (trust_file.parent / "keys" / "beat-1.key").read_text()
    said = refusal({"trust": key})
    assert "not the text of a trust document" in said
    assert [word for word in key.split('"') if len(word) > 30 and word in said] == []
