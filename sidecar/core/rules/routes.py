"""The route table: the upstream of each path, and the targets that need no permit.

Rules:

* The epoch names the table by its digest. There is no local list of upstreams, so a change on one
  machine cannot redirect traffic.
* An upstream is an IP address and a port. Host names are not accepted, because DNS could then
  redirect traffic.
* Exempt targets are the health and metrics paths of the upstream. They are forwarded while the gate
  is closed: an orchestrator that saw its health checks fail would restart GPU pods only because the
  authority is down. An exempt target is compared byte for byte with the whole request target, and
  for GET and HEAD only. A query string, a percent-encoded letter or a double slash makes it another
  target.
* An exempt gRPC method is compared in the same way, and for gRPC calls only. The proxy forwards
  such a call only if it has one uncompressed message of at most `EXEMPT_MESSAGE_MAX_BYTES`.
* The first route with a matching pattern wins. A request that no route matches is denied.
* The table also declares which headers name the model, the tenant and the agent of a request.
  Halts, epochs and policies use only these headers. Tenant and agent can be the verified name of
  the caller instead, and then no header counts.
* A route can list the models that it serves, or name the one model that its upstream always runs.
"""

import ipaddress
import re
from dataclasses import dataclass
from typing import Annotated, Literal

import msgspec
from msgspec import UNSET, UnsetType

from sidecar.core import canonical
from sidecar.core.canonical import FieldName, Name, Strict
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request import caller_names
from sidecar.core.request.head import RequestHead, single_value
from sidecar.core.request.source_body import GRPC_METHOD
from sidecar.core.rules import path_patterns as paths
from sidecar.core.rules import served_models
from sidecar.core.rules.path_patterns import PathIndex
from sidecar.core.rules.served_models import ServedModelBody, ServedModels

TYPE = "urn:epochgate:routes:v1"
MAX_BYTES = 1024 * 1024

EXEMPT_METHODS = frozenset({b"GET", b"HEAD"})
EXEMPT_MESSAGE_MAX_BYTES = 1024

# These headers cannot name a model, tenant or agent, because the proxy does not forward them
# (`gate/proxy/http1/header_names.py`) and the upstream therefore never sees them.
_NO_ATTRIBUTES = frozenset(
    {
        "connection",
        "content-length",
        "expect",
        "http2-settings",
        "keep-alive",
        "proxy",
        "te",
        "trailer",
        "transfer-encoding",
        "upgrade",
        "x-epochgate",
    }
)
_NO_ATTRIBUTE_PREFIXES = ("proxy-", "x-epochgate-")


class UpstreamBody(Strict, frozen=True):
    """Address of an upstream. `host` is an IP address.

    Without `protocol`, gRPC calls go there over HTTP/2, and other requests over HTTP/1.1.
    """

    host: Annotated[str, msgspec.Meta(max_length=45)]
    port: Annotated[int, msgspec.Meta(ge=1, le=65535)]
    protocol: Literal["http2"] | UnsetType = UNSET


class RouteBody(Strict, frozen=True):
    """Path patterns that lead to one upstream.

    `models` lists what it serves there. `only_model` runs whatever a request says.
    """

    name: Name
    paths: Annotated[tuple[str, ...], msgspec.Meta(min_length=1)]
    upstream: Name
    models: Annotated[tuple[ServedModelBody, ...], msgspec.Meta(min_length=1)] | UnsetType = UNSET
    only_model: ServedModelBody | UnsetType = UNSET


class ExemptBody(Strict, frozen=True):
    """One target that is forwarded even while the gate is closed.

    It is exempt for GET and HEAD only, or with `protocol` for gRPC calls only.
    """

    target: str
    upstream: Name
    protocol: Literal["grpc"] | UnsetType = UNSET


class CallerSource(Strict, frozen=True):
    """Says that an attribute is the name that the client's certificate proves."""

    source: Literal["caller"] = msgspec.field(name="from")


class AttributesBody(Strict, frozen=True):
    """The headers that name the model, the tenant and the agent of a request.

    An absent field means that no header does.
    """

    agent: FieldName | CallerSource | UnsetType = UNSET
    model: FieldName | UnsetType = UNSET
    tenant: FieldName | CallerSource | UnsetType = UNSET


class RouteTableBody(Strict, frozen=True):
    """A route table as it is signed.

    Without `attributes` the encoding is the same as before that field existed, so older digests
    stay valid.
    """

    type: str = msgspec.field(name="_type")
    name: Name
    upstreams: dict[Name, UpstreamBody]
    routes: tuple[RouteBody, ...]
    exempt: tuple[ExemptBody, ...]
    attributes: AttributesBody | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class UpstreamAddress:
    """Address of an upstream. `host` is an IP address.

    With `is_http2`, all requests go there over HTTP/2. Without it, only gRPC calls do.
    """

    name: str
    host: str
    port: int
    is_http2: bool = False

    @property
    def text(self) -> str:
        """Host and port as in a URL."""
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@dataclass(frozen=True, slots=True)
class Route:
    """A compiled route. A decision refers to the route that it was made for."""

    name: str
    upstream: UpstreamAddress
    models: ServedModels | None = None


class RouteTable:
    """A compiled route table.

    Attributes:
        name: Name for people.
        sha256: Digest of the table, hex; empty for `NO_ROUTES`, which is not signed.
        raw: The signed bytes of the table; empty for `NO_ROUTES`.
        exempt: Exempt target -> its upstream.
        grpc_exempt: Path of an exempt gRPC method -> its upstream.
        agent_header: Name of the header that names the agent, or None.
        model_header: Name of the header that names the model, or None.
        tenant_header: Name of the header that names the tenant, or None.
        agent_is_caller: Whether the agent is the verified name of the caller.
        tenant_is_caller: Whether the tenant is the verified name of the caller.
    """

    __slots__ = (
        "_paths",
        "_routes",
        "agent_header",
        "agent_is_caller",
        "exempt",
        "grpc_exempt",
        "model_header",
        "name",
        "raw",
        "sha256",
        "tenant_header",
        "tenant_is_caller",
    )

    def __init__(self, body: RouteTableBody, raw: bytes) -> None:
        self.name = body.name
        self.raw = raw
        self.sha256 = canonical.digest(raw) if raw else ""
        upstreams = {
            name: UpstreamAddress(name, address.host, address.port, address.protocol == "http2")
            for name, address in body.upstreams.items()
        }
        self._routes = tuple(
            Route(item.name, upstreams[item.upstream], models_of(item)) for item in body.routes
        )
        self._paths = PathIndex([[path.encode() for path in item.paths] for item in body.routes])
        self.exempt: dict[bytes, UpstreamAddress] = {}
        self.grpc_exempt: dict[bytes, UpstreamAddress] = {}
        for item in body.exempt:
            targets = self.grpc_exempt if item.protocol else self.exempt
            targets[item.target.encode()] = upstreams[item.upstream]
        attributes = AttributesBody() if body.attributes is UNSET else body.attributes
        self.agent_header = _header(attributes.agent)
        self.model_header = _header(attributes.model)
        self.tenant_header = _header(attributes.tenant)
        self.agent_is_caller = isinstance(attributes.agent, CallerSource)
        self.tenant_is_caller = isinstance(attributes.tenant, CallerSource)

    def agent_of(self, head: RequestHead) -> bytes | None:
        """Return the agent of a request, or None if it is unknown."""
        return _attribute(head, self.agent_header, is_caller=self.agent_is_caller)

    def tenant_of(self, head: RequestHead) -> bytes | None:
        """Return the tenant of a request, or None if it is unknown."""
        return _attribute(head, self.tenant_header, is_caller=self.tenant_is_caller)

    @property
    def routes(self) -> tuple[Route, ...]:
        """The routes in order."""
        return self._routes

    @property
    def route_names(self) -> tuple[str, ...]:
        """Names of the routes in order."""
        return tuple(route.name for route in self._routes)

    def match(self, path: bytes) -> Route | None:
        """Return the first route whose pattern matches, or None if the request is denied."""
        matches = self._paths.candidates(path)
        return self._routes[matches[0]] if matches else None


def _header(source: str | CallerSource | UnsetType) -> bytes | None:
    return source.encode() if isinstance(source, str) else None


def _attribute(head: RequestHead, header: bytes | None, *, is_caller: bool) -> bytes | None:
    if is_caller:
        return caller_names.of_request(head).encode() or None
    return None if header is None else single_value(head.headers, header)


def models_of(route: RouteBody) -> ServedModels | None:
    """Return the models of a route, or None if it does not name them."""
    if route.only_model is not UNSET:
        return ServedModels([route.only_model], is_only=True)
    return None if route.models is UNSET else ServedModels(route.models)


def model_problems(route: RouteBody) -> list[str]:
    """Return the problems of the models of a route."""
    if route.only_model is UNSET:
        return served_models.problems(route.models or ())
    if route.models is not UNSET:
        return ["cannot have both a list of models and an only model"]
    return served_models.problems([route.only_model])


def parse(raw: bytes) -> RouteTable:
    """Parse and compile a route table.

    Raises:
        ProtocolError: ROUTE_DIGEST_MISMATCH with all problems. This reason is used because the
            bytes match the signed digest and yet are no route table.
    """
    try:
        body = canonical.load(raw, RouteTableBody, MAX_BYTES)
    except ProtocolError as error:
        raise ProtocolError(Reason.ROUTE_DIGEST_MISMATCH, error.detail) from None
    problems = check(body)
    if problems:
        raise ProtocolError(Reason.ROUTE_DIGEST_MISMATCH, "; ".join(problems))
    return RouteTable(body, raw)


def check(body: RouteTableBody) -> list[str]:
    """Return all problems of a route table, one line each, for its author."""
    problems = [] if body.type == TYPE else [f"_type is {body.type!r}, not {TYPE!r}"]
    for name, address in body.upstreams.items():
        if not _is_address(address.host):
            problems.append(f"upstreams.{name}: host {address.host!r} is not an IP address")
    names: set[str] = set()
    for index, route in enumerate(body.routes):
        label = f"routes[{index}] ({route.name})"
        if route.name in names:
            problems.append(f"{label}: name is used twice")
        names.add(route.name)
        if route.upstream not in body.upstreams:
            problems.append(f"{label}: no upstream named {route.upstream!r}")
        problems += [f"{label}: {problem}" for problem in model_problems(route)]
        problems += [
            f"{label}: path {path!r} {wrong}"
            for path in route.paths
            if (wrong := paths.problem(path))
        ]
    problems += _exempt_problems(body)
    return problems + ([] if body.attributes is UNSET else _attribute_problems(body.attributes))


def _exempt_problems(body: RouteTableBody) -> list[str]:
    problems: list[str] = []
    targets: set[str] = set()
    for index, item in enumerate(body.exempt):
        label = f"exempt[{index}]"
        if item.target in targets:
            problems.append(f"{label}: target {item.target!r} is used twice")
        targets.add(item.target)
        if item.upstream not in body.upstreams:
            problems.append(f"{label}: no upstream named {item.upstream!r}")
        if (
            not item.target.isascii()
            or not paths.is_plain(item.target.encode())
            or ("*" in item.target or not item.target.startswith("/"))
        ):
            problems.append(f"{label}: target {item.target!r} must be one plain path, no wildcards")
        elif item.protocol and not re.fullmatch(GRPC_METHOD, item.target):
            problems.append(f"{label}: target {item.target!r} must be /package.Service/Method")
    return problems


def _attribute_problems(attributes: AttributesBody) -> list[str]:
    declared = {"agent": attributes.agent, "model": attributes.model, "tenant": attributes.tenant}
    headers = {kind: name for kind, name in declared.items() if isinstance(name, str)}
    if attributes == AttributesBody():
        return ["attributes: names no header; leave it out"]  # each table has one encoding
    return [
        f"attributes.{kind}: header {name!r} never reaches a decision"
        for kind, name in headers.items()
        if (folded := name.replace("_", "-")) in _NO_ATTRIBUTES
        or folded.startswith(_NO_ATTRIBUTE_PREFIXES)
    ]


def _is_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return "%" not in host


NO_ROUTES = RouteTable(
    RouteTableBody(type=TYPE, name="no-routes", upstreams={}, routes=(), exempt=()), b""
)
