"""The files of deploy/proxies that no proxy reads in tests agree with the rest."""

import pytest
import yaml

from sidecar.runtime.config import read
from tests.support.paths import ROOT

EXAMPLES = ROOT / "deploy" / "proxies"


def objects(name):
    return {one["kind"]: one for one in yaml.safe_load_all((EXAMPLES / name).read_text())}


@pytest.mark.parametrize(
    "text",
    [
        (EXAMPLES / "sidecar.yaml").read_text(),
        objects("gate.yaml")["ConfigMap"]["data"]["sidecar.yaml"],
    ],
    ids=["beside the proxy", "in a pod of its own"],
)
def test_the_sidecar_accepts_its_configuration(tmp_path, text):
    (tmp_path / "sidecar.yaml").write_text(text)
    config = read.read_sidecar(tmp_path / "sidecar.yaml", {}, files=False).config
    assert config.service == "chat"


def test_istio_and_the_gateway_ask_the_service_of_the_gates():
    service = objects("gate.yaml")["Service"]
    name, namespace = service["metadata"]["name"], service["metadata"]["namespace"]
    port = service["spec"]["ports"][0]["port"]
    mesh = objects("istio/mesh.yaml")["IstioOperator"]["spec"]["meshConfig"]
    [provider] = mesh["extensionProviders"]
    asked = provider["envoyExtAuthzGrpc"]
    assert (asked["service"], asked["port"]) == (f"{name}.{namespace}.svc.cluster.local", port)
    policy = objects("istio/policy.yaml")["AuthorizationPolicy"]["spec"]
    assert policy["provider"] == {"name": provider["name"]}
    [rule] = objects("gateway-api/route.yaml")["HTTPRoute"]["spec"]["rules"]
    reference = rule["filters"][-1]["externalAuth"]["backendRef"]
    assert reference == {"name": name, "namespace": namespace, "port": port}
