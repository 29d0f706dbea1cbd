"""Pods whose probes Istio has rewritten before the gate is injected."""

import json

import pytest

from sidecar.kubernetes.injector.injection import inject
from tests.campaigns.kubernetes.injection.meshes import meshed
from tests.kubernetes.injector.samples import (
    FOR_ISTIO,
    TEMPLATE,
    UNREADABLE_FOR_ISTIO,
    named,
    variable,
)

LIST = "ISTIO_KUBE_APP_PROBERS"


def test_the_agent_gets_the_original_probes_and_hooks():
    rewritten = meshed("istio", FOR_ISTIO)
    assert len(json.loads(variable(rewritten, "istio-proxy", LIST))) == 7
    made, expected = (inject(one, "redirect", TEMPLATE) for one in (rewritten, FOR_ISTIO))
    assert named(made, "epochgate-agent") == named(expected, "epochgate-agent")
    assert "/app-" not in json.dumps(made)


def test_istio_keeps_its_list_if_a_probe_cannot_be_restored():
    made = inject(meshed("istio", UNREADABLE_FOR_ISTIO), "redirect", TEMPLATE)
    assert variable(made, "istio-proxy", LIST)
    assert inject(made, "redirect", TEMPLATE) == made
    assert variable(made, "epochgate-agent", "PROBES").splitlines()[:2] == [
        "1 /probe/model/liveness/http/8000/live",
        "1 /probe/model/readiness/http/15020/app-health/model/readyz",
    ]


@pytest.mark.parametrize("text", ["{", "[]", '{"/app-health/model/livez": {"grpc": {}}}'])
def test_a_list_that_is_not_istios_restores_nothing(text):
    rewritten = meshed("istio", FOR_ISTIO)
    named(rewritten, "istio-proxy")["env"] = [{"name": LIST, "value": text}]
    made = inject(rewritten, "redirect", TEMPLATE)
    assert variable(made, "istio-proxy", LIST) == text
    assert "/app-health/model/livez" in variable(made, "epochgate-agent", "PROBES")
