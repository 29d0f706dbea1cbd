"""Check Envoy's filter `ext_authz`, in Envoy's own files and in Istio's EnvoyFilter.

Source: envoy/extensions/filters/http/ext_authz/v3/ext_authz.proto.
"""

import contextlib
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from sidecar.deployment.proxy_checks import envoy_forms
from sidecar.deployment.proxy_checks.documents import Node
from sidecar.deployment.proxy_checks.review import GRPC_TYPE_PASSES, USE_EXEMPT, Review, address_of

FILTER_NAME = "envoy.filters.http.ext_authz"
CONTENT_TYPE = "content-type"
DENOMINATORS = {"TEN_THOUSAND": 10_000, "1": 10_000, "MILLION": 1_000_000, "2": 1_000_000}
_LOCAL = re.compile(r"^(127\.0\.0\.1|localhost|::1|unix:|/.*\.sock)", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class _Filter:
    """One `ext_authz` filter.

    Attributes:
        settings: Its ExtAuthz message.
        entry: Its entry in the list of filters.
        destination: All names and addresses of the service that it asks; empty in a patch.
    """

    settings: Node
    entry: Node
    destination: str

    @property
    def name(self) -> str:
        return self.entry.get("name").text or FILTER_NAME

    @property
    def is_grpc(self) -> bool:
        return self.settings.get("grpc_service").is_set


def check(documents: Sequence[Node], review: Review, *, istio_asks: bool) -> None:
    """Check the filters that ask the gate, and the routes that turn them off.

    Args:
        documents: All documents; clusters and routes can be in other files than their filter.
        review: Takes the findings.
        istio_asks: Whether Istio adds a filter that asks the gate.
    """
    clusters = [node for document in documents for node in document.walk() if _is_cluster(node)]
    filters = [found for document in documents for found in _filters(document, clusters)]
    asking = [found for found in filters if _asks_gate(found, filters, review)]
    names = {found.name for found in asking} | ({FILTER_NAME} if istio_asks else set())
    for found in filters:
        if found in asking:
            review.note_asker(found.entry.place, "Envoy")
            _check_switches(found, review)
            _check_question(found, review)
            _check_upgrades(found, review)
            _check_whole(found, asking, review)
        elif not found.destination and found.name in names:
            _check_switches(found, review)
        elif found.is_grpc or not found.destination:
            review.doubt(found.settings.get("failure_mode_allow"))
    for document in documents:
        own = [found for found in filters if found.settings.source is document.source]
        others = {found.name for found in own if found.destination and found not in asking}
        others -= {found.name for found in own if found in asking}
        _check_routes(document, names - others, review)


def _is_cluster(node: Node) -> bool:
    return isinstance(node.value, dict) and node.get("load_assignment").is_set


def _filters(document: Node, clusters: Sequence[Node]) -> Iterator[_Filter]:
    for node in document.walk():
        is_type = node.word in ("@type", "typeurl") and node.text.endswith(".ExtAuthz")
        if not is_type or node.parent is None:
            continue
        settings = node.parent.get("value") if node.word == "typeurl" else node.parent
        entries = (
            above
            for above in node.ancestors()
            if above.parent and above.parent.word in ("httpfilters", "filters", "patch")
        )
        entry = next(entries, node.parent.parent or node.parent)
        yield _Filter(settings, entry, _destination(settings, clusters))


def _destination(settings: Node, clusters: Sequence[Node]) -> str:
    http, grpc = settings.get("http_service"), settings.get("grpc_service")
    name = http.get("server_uri", "cluster").text or grpc.get("envoy_grpc", "cluster_name").text
    named = [cluster for cluster in clusters if name and cluster.get("name").text == name]
    near = [cluster for cluster in named if cluster.source is settings.source] or named
    parts = [http.get("path_prefix"), http.get("server_uri"), grpc, *near]
    return "\n".join(part.all_text() for part in parts).strip()


def _asks_gate(found: _Filter, filters: Sequence[_Filter], review: Review) -> bool:
    """Return whether a filter asks the gate.

    A gRPC service has no path that would identify it. It counts as the gate if no other filter of
    the file does, and if it runs beside Envoy or the file mentions the gate.
    """
    if review.names_gate(f"{found.name}\n{found.destination}"):
        return True
    source = found.settings.source
    neighbours = [other for other in filters if other.settings.source is source]
    if not found.is_grpc or any(review.names_gate(other.destination) for other in neighbours):
        return False
    return _LOCAL.search(found.destination) is not None or review.names_gate(source.content)


def _check_switches(found: _Filter, review: Review) -> None:
    settings = found.settings
    for switch, effect in (
        (settings.get("failure_mode_allow"), "forwards requests while the gate is down or slow"),
        (settings.get("shadow_mode"), "forwards the requests that the gate denies"),
        (found.entry.get("disabled"), "asks the gate only on routes that enable the filter"),
    ):
        if switch.is_true:
            review.fail(
                switch.place,
                f"{switch.key} is true, so Envoy {effect}",
                f"Set {switch.key} to false.",
            )
    conditions = [found.entry.get("typed_config", key) for key in ("xds_matcher", "matcher")]
    if not settings.get("deny_at_disable", "default_value").is_true:
        conditions.append(settings.get("filter_enabled_metadata"))
        if not _is_always(share := settings.get("filter_enabled")):
            conditions.append(share)
    for condition in conditions:
        if condition.is_set:
            review.fail(
                condition.place,
                f"{condition.key} lets Envoy forward requests without asking the gate",
                f"Remove {condition.key}.",
            )


def _is_always(share: Node) -> bool:
    """Return whether a share is 100 %, and no runtime value can lower it."""
    numerator = share.get("default_value", "numerator").text
    whole = DENOMINATORS.get(share.get("default_value", "denominator").text, 100)
    is_whole = numerator.isdecimal() and float(numerator) >= whole
    return is_whole and not share.get("runtime_key").text


def _check_question(found: _Filter, review: Review) -> None:
    http = found.settings.get("http_service")
    service = found.settings.get("grpc_service") if found.is_grpc else http.get("server_uri")
    timeout = service.get("timeout")
    value = timeout.text
    if timeout.children():
        value = f"{timeout.get('seconds').text or 0}.{timeout.get('nanos').text:0>9}s"
    review.check_timeout(timeout.place, "timeout", value, "only 200 ms", "Set timeout to 0.5s.")
    lists = [
        section.get("allowed_headers")
        for section in (found.settings, http.get("authorization_request"))
    ]
    if http.is_set and not any(headers.is_set for headers in lists):
        review.warn(
            http.place,
            "allowed_headers is not set, so rules and halts that depend on a header do not see it",
            "Ask over gRPC, or set the headers as deploy/proxies/envoy/http.yaml does.",
        )
    is_replaced = any(
        header.get("key").text.lower() == CONTENT_TYPE
        and not header.get("value").text.startswith(("%", "application/grpc"))
        for header in http.get("authorization_request", "headers_to_add").children()
    )
    if http.is_set and not is_replaced and not _has_type(found.settings.get("disallowed_headers")):
        for headers in filter(_has_type, lists):
            review.fail(
                headers.place,
                GRPC_TYPE_PASSES,
                "Ask over gRPC, or add this to http_service, with the space: authorization_request:"
                ' {headers_to_add: [{key: content-type, value: " %REQ(content-type)%"}]}',
            )


def _has_type(headers: Node) -> bool:
    """Return whether a list of patterns matches the name of the header Content-Type."""
    forms = {"exact": "{}", "prefix": "{}.*", "suffix": ".*{}", "contains": ".*{}.*"}
    for pattern in headers.get("patterns").children():
        regex = pattern.get("safe_regex", "regex").text
        for key, form in forms.items():
            if pattern.get(key).is_set:
                regex = form.format(re.escape(pattern.get(key).text))
        with contextlib.suppress(re.error):
            if re.fullmatch(regex, CONTENT_TYPE, re.IGNORECASE):
                return True
    return False


def _check_upgrades(found: _Filter, review: Review) -> None:
    if found.entry.parent is None or (listener := found.entry.parent.parent) is None:
        return
    for upgrade in listener.get("upgrade_configs").children():
        filters = upgrade.get("filters")
        if filters.children() and ".ExtAuthz" not in filters.all_text():
            review.fail(
                filters.place,
                "these filters replace http_filters, so Envoy forwards upgrades without asking",
                "Remove this list of filters.",
            )


def _check_whole(found: _Filter, asking: Sequence[_Filter], review: Review) -> None:
    """Check the configuration around a filter: its form, and the other ways to its clusters."""
    if not review.names_gate(f"{found.name}\n{found.destination}"):
        review.cannot_tell(
            found.entry.place,
            "the service that this filter asks may be no gate",
            "If it is the gate, put `epochgate` in the name of its cluster.",
        )
    resources = next(
        (one for one in found.entry.ancestors() if one.word == "staticresources"), None
    )
    if resources is None or resources.parent is None:
        review.cannot_tell(
            found.entry.place,
            "this filter is not in static_resources, so its listeners and routes are not known",
        )
        return
    review.understand(resources.parent, envoy_forms.BOOTSTRAP)
    clusters = {one.get("name").text: _endpoints(one) for one in resources.get("clusters").items()}
    for name in (*found.settings.find("cluster"), *found.settings.find("cluster_name")):
        if name.text not in clusters:
            review.missing(name.place, f"the cluster {name.text}")
        review.check_gates(name.place, clusters.get(name.text, ()))
    _check_listeners(resources, clusters, asking, review)


def _check_listeners(
    resources: Node, clusters: Mapping[str, set[str]], asking: Sequence[_Filter], review: Review
) -> None:
    """Report the listeners that lead to the addresses of a gated cluster without the filter."""
    questions = {id(one.settings.value) for one in asking}
    gated: set[str] = set()
    ungated: list[Node] = []
    for proxy in _network_filters(resources):
        filters = proxy.get("http_filters").walk()
        is_gated = any(id(node.value) in questions for node in filters)
        for name in _cluster_names(proxy):
            if name.text not in clusters:
                review.missing(name.place, f"the cluster {name.text}")
            if is_gated:
                gated.add(name.text)
            else:
                ungated.append(name)
    addresses = {address for name in gated for address in clusters.get(name, ())}
    for name in ungated:
        own = clusters.get(name.text, set())
        if name.text in gated or own & addresses:
            review.fail(
                name.place,
                f"this listener forwards to the cluster {name.text} without asking the gate",
                "Add the ext_authz filter to the http_filters of this listener, or remove it.",
            )
        review.tell_apart(name.place, own, addresses)


def _network_filters(resources: Node) -> Iterator[Node]:
    for listener in resources.get("listeners").items():
        for key in ("filter_chains", "default_filter_chain"):
            for chain in listener.get(key).items():
                yield from (one.get("typed_config") for one in chain.get("filters").items())


def _cluster_names(proxy: Node) -> Iterator[Node]:
    """Yield the names of the clusters to which an HTTP or TCP proxy forwards or mirrors."""
    routes = proxy.get("route_config") if proxy.get("http_filters").is_set else proxy
    yield from routes.find("cluster")
    for weighted in routes.find("weighted_clusters"):
        yield from (one.get("name") for one in weighted.get("clusters").items())


def _endpoints(cluster: Node) -> set[str]:
    endpoints = cluster.get("load_assignment")
    found = {f"unix:{pipe.get('path').text}" for pipe in endpoints.find("pipe")}
    for socket in endpoints.find("socket_address"):
        host = socket.get("address").text
        host = f"[{host}]" if ":" in host else host
        found.add(address_of(f"{host}:{socket.get('port_value').text}"))
    return found


def _check_routes(document: Node, names: set[str], review: Review) -> None:
    for section in document.find("typed_per_filter_config"):
        route = section.parent or section
        if route.get("direct_response").is_set or route.get("redirect").is_set:
            continue
        for override in section.children():
            if override.key in names:
                _check_override(override, review)
    for patch in document.get("spec", "configPatches").children():
        name = patch.get("match", "listener", "filterChain", "filter", "subFilter", "name").text
        operation = patch.get("patch", "operation")
        if name in names and operation.text == "REMOVE":
            review.fail(
                operation.place,
                "this patch removes the filter that asks the gate",
                "Remove the patch.",
            )


def _check_override(override: Node, review: Review) -> None:
    for switch in override.find("disabled"):
        if switch.is_true:
            review.fail(
                switch.place,
                "ext_authz is disabled here, so Envoy forwards these requests without asking",
                f"Remove this entry of typed_per_filter_config. {USE_EXEMPT}",
            )
    for service in (*override.find("grpc_service"), *override.find("http_service")):
        if not review.names_gate(service.all_text()):
            review.fail(
                service.place,
                "this route asks another service instead of the gate",
                f"Remove {service.key} from check_settings.",
            )
