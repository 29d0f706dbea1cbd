"""Check routes of the Gateway API, and the resources of gateways and ingress controllers."""

from collections.abc import Sequence

from sidecar.deployment.proxy_checks.documents import Node
from sidecar.deployment.proxy_checks.review import GRPC_TYPE_PASSES, USE_EXEMPT, Review

INGRESS_NGINX = "nginx.ingress.kubernetes.io/"
# Their fail-open switches are checked in other files.
ISTIO_KINDS = ("EnvoyFilter", "IstioOperator", "AuthorizationPolicy")


def check(documents: Sequence[Node], review: Review) -> None:
    """Check all Kubernetes objects that configure a gateway."""
    routes = [node for node in documents if node.get("kind").text in ("HTTPRoute", "GRPCRoute")]
    _check_routes(routes, review)
    for document in documents:
        kind = document.get("kind").text
        if kind == "Ingress":
            _check_ingress(document.get("metadata", "annotations"), review)
        elif kind and kind not in ISTIO_KINDS:
            _check_resource(document, review)
            for section in (*document.find("externalAuth"), *document.find("extAuth")):
                _check_headers(section, review)


def _check_headers(section: Node, review: Review) -> None:
    """Check the headers of a question over HTTP. Most gateways are built on Envoy."""
    if section.get("http").is_set and review.names_gate(section.all_text()):
        for headers in (section.get("http", "allowedHeaders"), section.get("headersToExtAuth")):
            if "content-type" in headers.all_text().lower().split():
                advice = "Ask over gRPC, or list only other headers."
                review.fail(headers.place, GRPC_TYPE_PASSES, advice)


def _check_routes(routes: Sequence[Node], review: Review) -> None:
    """Report rules that lead to the same Service as a rule that asks the gate, but do not ask."""
    gated: set[tuple[str, str, str]] = set()
    ungated: list[tuple[tuple[str, str, str], Node]] = []
    for route in routes:
        for rule in route.get("spec", "rules").children():
            for reference in rule.get("backendRefs").children():
                namespace = reference.get("namespace").text
                namespace = namespace or route.get("metadata", "namespace").text
                service = (namespace, reference.get("name").text, reference.get("port").text)
                filters = [*rule.get("filters").children(), *reference.get("filters").children()]
                if any(review.names_gate(one.get("externalAuth").all_text()) for one in filters):
                    review.note_asker(route.place, "the gateway")
                    gated.add(service)
                else:
                    ungated.append((service, reference))
    for service, reference in ungated:
        if service in gated:
            review.fail(
                reference.place,
                f"this rule forwards to the Service {service[1]} without asking the gate",
                f"Add the ExternalAuth filter to this rule of an HTTPRoute. {USE_EXEMPT}",
            )


def _check_ingress(annotations: Node, review: Review) -> None:
    url = annotations.get(f"{INGRESS_NGINX}auth-url")
    satisfy = annotations.get(f"{INGRESS_NGINX}satisfy")
    if review.names_gate(url.text) and satisfy.text == "any":
        review.fail(
            satisfy.place,
            "satisfy is any, so nginx forwards denied requests that another check accepts",
            f"Remove the annotation {satisfy.key}.",
        )


def _check_resource(resource: Node, review: Review) -> None:
    """Check a resource such as the SecurityPolicy of Envoy Gateway, by the names of its keys."""
    spec = resource.get("spec")
    for switch in (*spec.find("failOpen"), *spec.find("failure_mode_allow")):
        section = switch.parent or spec
        is_authorization = "auth" in section.word or "Auth" in resource.get("kind").text
        if section.word.startswith("envoyextauthz") or not is_authorization:
            continue
        if not review.names_gate(section.all_text()):
            continue
        review.note_asker(section.place, "the gateway")
        if switch.is_true:
            review.fail(
                switch.place,
                f"{switch.key} is true, so the gateway forwards requests while the gate is down",
                f"Set {switch.key} to false.",
            )
