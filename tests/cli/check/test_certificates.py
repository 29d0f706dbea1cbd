"""The check `workloads` warns of certificates that a gated namespace keeps from being renewed."""

import pytest

from tests.cli.check import pod_cases
from tests.cli.check.pod_cases import GATED
from tests.cli.check.test_unknown_workloads import custom
from tests.cli.check.test_workloads import namespace, problems

GROUP = "cert-manager.io"


def issuer(kind, *solvers):
    return custom(GROUP, kind, acme={"solvers": [{name: {}} for name in solvers]})


def certificate(**reference):
    return custom(GROUP, "Certificate", issuerRef={"name": "a", **reference})


def annotated(group, kind, key):
    return custom(group, kind) | {"metadata": {"name": "b", "annotations": {f"{GROUP}/{key}": "a"}}}


def test_the_pod_for_a_challenge_is_refused():
    solver = pod_cases.plain_pod({"acme.cert-manager.io/http01-solver": "true"})
    assert "would be refused: the gate needs the name" in problems(solver, namespace(GATED))


@pytest.mark.parametrize(
    ("asking", "kind"),
    [
        (certificate(), "Issuer"),
        (certificate(kind="ClusterIssuer", group=GROUP), "ClusterIssuer"),
        (annotated("networking.k8s.io", "Ingress", "cluster-issuer"), "ClusterIssuer"),
        (annotated("gateway.networking.k8s.io", "Gateway", "issuer"), "Issuer"),
    ],
)
def test_a_certificate_that_needs_such_a_pod_is_a_warning_in_a_gated_namespace(asking, kind):
    gated, by_http = namespace(GATED), issuer(kind, "dns01", "http01")
    found = problems(asking, by_http, gated)
    assert found.startswith(f"warning: {asking['kind']} models/"), found
    assert "Use DNS-01" in found
    assert problems(asking, by_http, namespace()) == ""
    assert problems(asking, issuer(kind, "dns01"), gated) == ""
    assert problems(asking, custom(GROUP, kind, selfSigned={}), gated) == ""
    assert f"the {kind} a was not checked" in problems(asking, gated)


def test_an_issuer_of_another_namespace_or_program_is_not_taken_for_the_named_one():
    gated, by_http = namespace(GATED), issuer("Issuer", "http01")
    elsewhere = by_http | {"metadata": {"name": "a", "namespace": "web"}}
    assert problems(certificate(), elsewhere, gated).startswith("skipped")
    assert problems(certificate(group="awspca.cert-manager.io"), by_http, gated) == ""
