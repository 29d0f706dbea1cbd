"""Route tables as YAML: the tables of their keys, and their conversion to signed bodies."""

from msgspec.structs import replace

from sidecar.core import canonical
from sidecar.core.rules import routes
from sidecar.core.rules.served_models import ModelName, ServedModelBody
from sidecar.policy.manifests import manifest, schema_parts
from sidecar.policy.manifests.manifest import ManifestReader, join_path
from sidecar.policy.manifests.rules import PATHS
from sidecar.policy.manifests.value_types import (
    ValueType,
    header_name,
    list_of,
    mapping,
    name,
    nonempty_list_of,
    text_of,
    typed,
    words,
)
from sidecar.runtime.config import units
from sidecar.runtime.config.yaml_document import Node, Scalar, Table

KIND = "RouteTable"

_LOCAL = "127.0.0.1:1"  # replaces an invalid address, so that reading can continue
# gRPC methods of the usual inference servers that run a model, without and with their service.
_INFERENCE_METHODS = frozenset(
    {
        "ChatComplete",
        "Classify",
        "Complete",
        "Embed",
        "Generate",
        "GenerateStream",
        "ModelInfer",
        "ModelStreamInfer",
        "MultiInference",
        "Predict",
        "Regress",
        "TextGenerate",
    }
)
_GENERATING_HEALTH_CHECK = "/sglang.grpc.scheduler.SglangScheduler/HealthCheck"
_ONE_UPSTREAM = routes.RouteTableBody(
    type=routes.TYPE,
    name="x",
    upstreams={"x": routes.UpstreamBody(host="127.0.0.1", port=1)},
    routes=(),
    exempt=(),
)


def body(reader: ManifestReader, root: Node) -> routes.RouteTableBody:
    """Return the body that is signed for a manifest.

    Raises:
        ResourceError: with everything that is wrong with the file.
    """
    name, spec = manifest.read_frame(reader, root, KIND)
    values = SPEC.read(reader, spec, "spec")
    if isinstance(spec, Table):
        for key in ("routes", "exempt"):
            for node, path in reader.items(spec.items.get(key), f"spec.{key}"):
                _check_upstream(reader, node, path, values["upstreams"])
    reader.raise_problems()
    return routes.RouteTableBody(type=routes.TYPE, name=name, **{"exempt": (), **values})


def _check_upstream(
    reader: ManifestReader, item: Node, path: str, upstreams: dict[str, routes.UpstreamBody]
) -> None:
    node = item.items.get("upstream") if isinstance(item, Table) else None
    if isinstance(node, Scalar) and node.text is not None and node.text not in upstreams:
        problem = f"no upstream is named {node.text!r}{manifest.suggest(node.text, upstreams)}"
        reader.add_problem(node.origin, f"{path}.upstream", problem)


def _route(reader: ManifestReader, node: Node, path: str) -> routes.RouteBody:
    count = len(reader.problems)
    route: routes.RouteBody = _ROUTE.read(reader, node, path)
    if len(reader.problems) == count:
        for problem in routes.model_problems(route):
            reader.add_problem(node.origin, path, problem)
    return route


def _upstreams(
    reader: ManifestReader, node: Node | None, path: str
) -> dict[str, routes.UpstreamBody]:
    upstreams = {}
    for key, (origin, value) in reader.entries(node, path).items():
        where = join_path(path, key)
        upstreams[reader.name(Scalar(key, origin), where) or key] = _upstream(reader, value, where)
    return upstreams


def _upstream(reader: ManifestReader, node: Node, path: str) -> routes.UpstreamBody:
    if not isinstance(node, Table):
        return _address(reader, node, path)
    values = _LONG_UPSTREAM.read(reader, node, path)
    upstream: routes.UpstreamBody = values["address"]
    return replace(upstream, protocol="http2") if "protocol" in values else upstream


def _address(reader: ManifestReader, node: Node | None, path: str) -> routes.UpstreamBody:
    if node is None:
        return _ONE_UPSTREAM.upstreams["x"]
    try:
        address = units.address(reader.text(node, path) or _LOCAL)
    except ValueError as error:
        reader.add_problem(node.origin, path, str(error))
        address = units.address(_LOCAL)
    upstream = routes.UpstreamBody(host=address.host, port=address.port)
    if problem := _core_problem(upstreams={"x": upstream}):
        reader.add_problem(node.origin, path, problem)
    if not upstream.port:
        reader.add_problem(node.origin, path, "port must be 1 to 65535")
    return upstream


def _target(reader: ManifestReader, node: Node | None, path: str) -> str:
    target = reader.text(node, path)
    if node is None or target is None:
        return ""
    if problem := _core_problem(exempt=(routes.ExemptBody(target=target, upstream="x"),)):
        reader.add_problem(node.origin, path, problem)
    return target


def _exempt(reader: ManifestReader, node: Node, path: str) -> routes.ExemptBody:
    count = len(reader.problems)
    item: routes.ExemptBody = _EXEMPT.read(reader, node, path)
    if len(reader.problems) > count or not item.protocol:
        return item
    problem = _core_problem(exempt=(replace(item, upstream="x"),))
    method = item.target.rpartition("/")[2]
    if method in _INFERENCE_METHODS or item.target == _GENERATING_HEALTH_CHECK:
        problem = (
            f"{item.target} runs a model, so it cannot be exempt; for health checks, "
            "exempt /grpc.health.v1.Health/Check"
        )
    if problem:
        reader.add_problem(node.origin, path, problem)
    return item


def _attribute(attribute: str) -> ValueType:
    header = header_name(f"Header that names the {attribute} of a request.")

    def read(reader: ManifestReader, node: Node, path: str) -> str:
        found: str = header.read(reader, node, path)
        if found and (problem := _core_problem(attributes=routes.AttributesBody(model=found))):
            reader.add_problem(node.origin, path, problem)
        return found

    def read_either(reader: ManifestReader, node: Node, path: str) -> object:
        return (_CALLER.read if isinstance(node, Table) else read)(reader, node, path)

    if attribute == "model":
        return ValueType(header.schema, read)
    about = f"Header that names the {attribute} of a request, or {{from: caller}}."
    return ValueType({"anyOf": [header.schema, _CALLER.schema], "description": about}, read_either)


def _core_problem(**changes: object) -> str | None:
    """Return what core finds wrong with one item, in a table that is right otherwise."""
    problems = routes.check(replace(_ONE_UPSTREAM, **changes))
    return problems[0].partition(": ")[2] if problems else None


_ADDRESS = ValueType(
    {"type": "string", "pattern": r"^(\[[0-9A-Fa-f:.]+\]|[0-9.]+):[0-9]{1,5}$"}, _address
)
_LONG_UPSTREAM = mapping(
    dict,
    {
        "address": _ADDRESS,
        "protocol": words("Send all requests over HTTP/2, and not only gRPC calls.", "http2"),
    },
    required=("address",),
)
_UPSTREAMS = ValueType(
    {
        "type": "object",
        "propertyNames": {"pattern": schema_parts.ecma(canonical.Name)},
        "additionalProperties": {"anyOf": [_ADDRESS.schema, _LONG_UPSTREAM.schema]},
        "description": 'Name and address of each upstream, such as model: "127.0.0.1:8000".',
    },
    _upstreams,
)
_UPSTREAM = text_of(schema_parts.name("Name of an upstream."))
_MODEL_NAME = typed(ModelName, "at most 256 characters of printable ASCII, without commas")
_NAMES = {
    "name": _MODEL_NAME,
    "aliases": nonempty_list_of(_MODEL_NAME, "Other names that the service takes for the model."),
}
_USES = nonempty_list_of(_MODEL_NAME, "Other listed models that may run for this one.")
_ROUTE = mapping(
    routes.RouteBody,
    {
        "name": name("Unique name."),
        "paths": PATHS,
        "upstream": _UPSTREAM,
        "models": nonempty_list_of(
            mapping(ServedModelBody, {**_NAMES, "uses": _USES}, required=("name",)),
            "The models that the route serves; any other name is unknown.",
            called="model",
        ),
        "onlyModel": mapping(
            ServedModelBody,
            _NAMES,
            required=("name",),
            about="The model that the service runs whatever a request says.",
        ),
    },
    required=("name", "paths", "upstream"),
    keywords={"not": {"required": ["models", "onlyModel"]}},
)
_TARGET = ValueType({"type": "string", "pattern": f"^(/{schema_parts.LETTER}*)+$"}, _target)
_EXEMPT = mapping(
    routes.ExemptBody,
    {
        "target": _TARGET,
        "upstream": _UPSTREAM,
        "protocol": words("The target is a gRPC method, for calls with one small message.", "grpc"),
    },
    required=("target", "upstream"),
)
_FROM = words("caller: the name that the client's certificate proves.", "caller")
_CALLER = mapping(routes.CallerSource, {"from": _FROM.signed_as("source")})
_ATTRIBUTES = routes.AttributesBody.__struct_fields__
SPEC = mapping(
    dict,
    {
        "upstreams": _UPSTREAMS,
        "routes": list_of(
            ValueType(_ROUTE.schema, _route, _ROUTE.keys),
            "Routes; the first that matches is used. Without one, the request is denied.",
            distinct="name",
        ),
        "exempt": list_of(
            ValueType(_EXEMPT.schema, _exempt, _EXEMPT.keys),
            "Targets whose GET and HEAD requests, or small gRPC calls, are always forwarded.",
            distinct="target",
        ),
        "attributes": mapping(
            routes.AttributesBody,
            {key: _attribute(key) for key in _ATTRIBUTES},
            required=(),
            about="Headers that name the model, tenant and agent of a request.",
            empty=f"must name a header for {' or '.join(_ATTRIBUTES)}, or be omitted",
        ),
    },
    required=("upstreams", "routes"),
)
