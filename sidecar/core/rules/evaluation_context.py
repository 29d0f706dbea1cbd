"""The values that expressions of a policy can read, such as `request.path` or `lease.age`.

Rules:

* An `EvaluationContext` belongs to one request at one instant. A variable is evaluated when an
  expression first reads it. Its value, or its error, is then kept for the other expressions.
* Bytes become text without loss: bytes that are not UTF-8 become surrogates, which no text in a
  policy equals. An unusual encoding therefore cannot make a comparison true.
* `request.headers` contains all received headers, including those that are not forwarded. Names are
  in lower case, and the values of repeated headers are joined by commas (RFC 9110 section 5.3).
* Reading `x-tier` is an error, and therefore a denial, if the request also or only has a header
  such as `x_tier`: many services treat the two names as equal, so it is unclear which value they
  use.
* `request.tenant` and `request.agent` come from the headers that the signed route table declares.
  They are empty unless exactly one header line gives the value (`head.single_value`). If the table
  takes them from the caller, they are its verified name, or empty.
* An expression that reads `request.caller` denies a request without a verified name.
* `request.model`, `request.tool` and `request.rpcMethod` come from the sources of the policy. An
  expression that reads one of them denies the request if the value is unknown or there are several,
  so that no deny rule misses it. Only in a policy that lists no sources is an unknown model empty.
* Ages are measured with the wall clock and are never negative. `lease.remaining` is the time until
  the earlier of the two deadlines of the lease.

Durations are in nanoseconds, timestamps in nanoseconds since 1970 (`expression/value_types.py`).
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Final

from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.lease.lease import Lease
from sidecar.core.objects.epoch import Epoch
from sidecar.core.request import caller_names
from sidecar.core.request.head import RequestHead
from sidecar.core.request.host import Host
from sidecar.core.request.invocation import WEBSOCKET_MODELS, Invocation
from sidecar.core.request.sources import NO_NAME, NOT_LISTED, Sources
from sidecar.core.rules.expression.value_types import EvaluationError
from sidecar.core.rules.header_condition import ReceivedLines
from sidecar.core.rules.header_values import Headers, ambiguous_names
from sidecar.core.rules.routes import RouteTable
from sidecar.core.rules.workload import Workload

_NO_SOURCES: Final = Sources()


class EvaluationContext:
    """One request and everything that expressions can read about it.

    Args:
        head: The request head.
        routes: The route table in force.
        lease: The lease that the request would be forwarded under, or None.
        epoch: The epoch in force, or None.
        workload: Service, region and instance of this sidecar.
        now: The clocks at the time of the decision.
        parent: ID of the parent decision; empty if there is none.

    Attributes:
        sources: Where the policy under evaluation finds models and tools.
        unknown_name: A message for the client, once an expression has read an unknown model,
            method or tool.
    """

    __slots__ = (
        "_headers",
        "_lines",
        "_variables",
        "epoch",
        "head",
        "lease",
        "now",
        "parent",
        "routes",
        "sources",
        "unknown_name",
        "workload",
    )

    def __init__(
        self,
        head: RequestHead,
        routes: RouteTable,
        lease: Lease | None,
        epoch: Epoch | None,
        workload: Workload,
        now: Now,
        *,
        parent: str = "",
    ) -> None:
        self.parent = parent
        self.head = head
        self.routes = routes
        self.lease = lease
        self.epoch = epoch
        self.workload = workload
        self.now = now
        self.sources = _NO_SOURCES
        self.unknown_name = ""
        self._headers: Mapping[str, str] | None = None
        self._lines: ReceivedLines | None = None
        self._variables: dict[str, object] = {}

    @property
    def headers(self) -> Mapping[str, str]:
        """The headers of the request by name, for expressions."""
        if self._headers is None:
            lines = self.head.headers + self.head.removed
            self._headers = Headers(lines, ambiguous_names(lines))
        return self._headers

    @property
    def lines(self) -> ReceivedLines:
        """The header lines of the request, for header conditions."""
        if self._lines is None:
            self._lines = ReceivedLines(self.head)
        return self._lines

    def variable(self, name: str, get: Callable[["EvaluationContext"], object]) -> object:
        """Return the value of a variable, which is evaluated at most once.

        Raises:
            EvaluationError: the variable has no value.
        """
        if name not in self._variables:
            try:
                self._variables[name] = get(self)
            except EvaluationError as error:
                self._variables[name] = _Failure(str(error))
        value = self._variables[name]
        if isinstance(value, _Failure):
            raise EvaluationError(value.message)
        return value


Getter = Callable[[EvaluationContext], object]


@dataclass(frozen=True, slots=True)
class _Failure:
    """The message of a failed variable.

    The exception itself is not kept: its traceback refers to this context, so both would stay in
    memory until the garbage collector finds the cycle.
    """

    message: str


def variable_getter(name: str, get: Getter) -> Getter:
    """Return a getter that evaluates a variable at most once per request."""
    return lambda context: context.variable(name, get)


def decode(raw: bytes) -> str:
    """Return bytes of a request as text, without loss."""
    return raw.decode("utf-8", "surrogateescape")


def _host(context: EvaluationContext) -> str:
    return next(
        (Host(decode(value)) for name, value in context.head.headers if name == b"host"), ""
    )


def _invocation(context: EvaluationContext) -> Invocation:
    return context.sources.resolve(context.head, context.routes.model_header)


def _model(context: EvaluationContext) -> str:
    sources, found = context.sources, _invocation(context)
    if not sources.lists_sources:
        if context.head.is_websocket:
            raise EvaluationError(WEBSOCKET_MODELS)
        return decode(found.models[0]) if found.models else ""
    route = context.routes.match(context.head.path)
    served = None if route is None else route.models
    if served is not None and served.only is not None:
        return decode(sources.spelling.normal(served.only))
    if found.model_problem == NO_NAME and not context.head.has_body:
        return ""
    problem = found.model_problem or (NOT_LISTED if sources.only_listed and not served else "")
    if served is None and not problem and len(found.models) == 1:  # the usual case
        return decode(sources.spelling.normal(found.models[0]))
    # An alias stands for its model, so that a deny rule can't be passed with it.
    listed = [served.run_for(name, sources.spelling) if served else () for name in found.models]
    names = [run[0] if run else name for name, run in zip(found.models, listed, strict=True)]
    return _only_name(context, "model", tuple({*map(sources.spelling.normal, names)}), problem)


def _tool(context: EvaluationContext) -> str:
    found = _invocation(context)
    names = tuple({call.tool for call in found.calls})
    return _only_name(context, "tool", names, found.call_problem)


def _rpc_method(context: EvaluationContext) -> str:
    found = _invocation(context)
    return _only_name(context, "method", found.methods, found.call_problem)


def _only_name(
    context: EvaluationContext, kind: str, names: tuple[bytes, ...], problem: str
) -> str:
    if problem or len(names) > 1:
        why = problem or f"the request has several, and the policy reads one {kind}"
        context.unknown_name = f"the {kind} can't be determined: {why}"
        raise EvaluationError(context.unknown_name)
    return decode(names[0]) if names else ""


def _caller(context: EvaluationContext) -> str:
    name = caller_names.of_request(context.head)
    return name or _only_name(context, "caller", (), caller_names.NOT_VERIFIED)


def _epoch(context: EvaluationContext) -> Epoch:
    if context.epoch is None:
        raise EvaluationError("no epoch is in force")
    return context.epoch


def _lease(context: EvaluationContext) -> Lease:
    if context.lease is None:
        raise EvaluationError("there is no lease")
    return context.lease


def _age(context: EvaluationContext, issued_at: int) -> int:
    return max(0, context.now.wall - issued_at) * NS_PER_MS


def _remaining(context: EvaluationContext) -> int:
    lease, now = _lease(context), context.now
    return min(lease.deadline - now.boot, (lease.wall_deadline - now.wall) * NS_PER_MS)


GETTERS: Mapping[str, Getter] = MappingProxyType(
    {
        "request.method": lambda context: decode(context.head.method),
        "request.path": lambda context: decode(context.head.path),
        "request.query": lambda context: decode(context.head.target.partition(b"?")[2]),
        "request.host": _host,
        "request.headers": lambda context: context.headers,
        "request.model": _model,
        "request.tool": _tool,
        "request.rpcMethod": _rpc_method,
        "request.tenant": lambda context: decode(context.routes.tenant_of(context.head) or b""),
        "request.agent": lambda context: decode(context.routes.agent_of(context.head) or b""),
        "request.caller": _caller,
        "request.parent": lambda context: context.parent,
        "epoch.seq": lambda context: _epoch(context).seq,
        "epoch.age": lambda context: _age(context, _epoch(context).predicate.issued_at),
        "epoch.domain": lambda context: _epoch(context).predicate.domain,
        "lease.remaining": _remaining,
        "lease.age": lambda context: _age(context, _lease(context).beat.body.issued_at),
        "lease.quorum": lambda context: len(_lease(context).peers),
        "lease.anchor": lambda context: _lease(context).anchor,
        "workload.service": lambda context: context.workload.service,
        "workload.region": lambda context: context.workload.region,
        "workload.instance": lambda context: context.workload.instance,
        "now": lambda context: context.now.wall * NS_PER_MS,
    }
)
