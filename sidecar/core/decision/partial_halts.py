"""Apply halts with a scope: which sidecars they stop, and which requests of the others.

Rules:

* Only the scope `global` and a matching `service` or `instance` stop a whole sidecar. If a sidecar
  does not know its own name, any name matches. The scopes `route`, `model`, `tool` and `tenant`
  deny the matching requests.
* In doubt, the halt applies. A scope without a value stops everything. If the model, tool or tenant
  of a request can't be determined, a halt of any model, tool or tenant applies to it.
* Models and tools come from the sources of the policy (`core/request/sources.py`). The tenant comes
  from where the signed route table says. A header is compared byte for byte, and a verified name in
  its normal form (`core/request/caller_names.py`).
* If the route lists its models, a name outside the list is unknown. Without a list, a halt covers
  the usual spellings of its name (`core/request/model_names.py`).
* The only model of a route runs whatever a request says, but an adapter may run with it. If the
  policy has a place for further models that can't be read, a halt of any model applies.
* An epoch may be limited to some tenants, and the budgets of its policy to some tenants, models and
  tools. Other requests are denied, as are those for which the name can't be determined. If epoch
  and policy both list tenants, a request must match both lists.
* If a policy lists no sources, a budget of models does not apply to a request without a body and
  without the header. If such a policy reads the body, a halt does not apply to such a GET request.

The sets are compiled when orders or epoch change.
"""

from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Literal, NamedTuple, assert_never

from msgspec import UNSET

from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import OrderSet, Scope
from sidecar.core.reason import Reason
from sidecar.core.request import caller_names, model_names
from sidecar.core.request.head import RequestHead
from sidecar.core.request.invocation import Invocation
from sidecar.core.request.model_names import Spelling
from sidecar.core.request.sources import NOT_LISTED, Sources, no_place
from sidecar.core.rules.policy import Policy
from sidecar.core.rules.policy_body import Runs
from sidecar.core.rules.routes import EXEMPT_METHODS, Route, RouteTable
from sidecar.core.rules.served_models import ServedModels

PARTIAL_KINDS = ("route", "model", "tool", "tenant")  # scopes that stop some requests of a sidecar
OUTSIDE_LIST = "the route table does not list this model"
STORED_OUTPUT = "the request delivers stored output, which any {} may have produced"


class Objection(NamedTuple):
    """Why a halt or a limit denies a request. `message` is for the client, and may be empty."""

    reason: Reason
    message: str = ""


_HALTED = Objection(Reason.HALT_SCOPED)


@dataclass(frozen=True, slots=True)
class PartialHalts:
    """The halts of routes, models, tools and tenants, and the ones that are served.

    Attributes:
        routes: Names of halted routes.
        models: Halted models.
        tenants: Halted tenants.
        served_tenants: Tenants that both epoch and policy serve; None for all, empty for none.
        served_models: Models that the policy serves; None for all.
        tools: Halted tools, in lower case.
        served_tools: Tools that the policy serves; None for all.
    """

    routes: frozenset[str] = frozenset()
    models: frozenset[bytes] = frozenset()
    tenants: frozenset[bytes] = frozenset()
    served_tenants: frozenset[bytes] | None = None
    served_models: frozenset[bytes] | None = None
    tools: frozenset[bytes] = frozenset()
    served_tools: frozenset[bytes] | None = None

    def check_request(
        self,
        sources: Sources,
        table: RouteTable,
        route: Route,
        head: RequestHead,
        runs: Runs | None = None,
    ) -> Objection | None:
        """Return why a request is denied, or None.

        Args:
            sources: Where the policy in force finds models and tools.
            table: The route table in force, which says what names model and tenant.
            route: The route of the request.
            head: The request head.
            runs: What the rule that permits the request says about it, if anything.
        """
        if route.name in self.routes:
            return _HALTED
        found = None
        if runs == "stored-output" and self.models and sources.runs_models:
            only = None if route.models is None or route.models.only is None else route.models
            if only is None or only.stopped_by(self.models, sources.spelling):
                return _unknown("model", STORED_OUTPUT.format("model"), Reason.HALT_SCOPED)
        if runs == "stored-output" and self.tools and sources.runs_tools:
            return _unknown("tool", STORED_OUTPUT.format("tool"), Reason.HALT_SCOPED)
        if runs is None and sources.runs_models and (self.models or self.served_models is not None):
            found = self._check_models(sources, table.model_header, route.models, head)
        if found is None and runs is None and (self.tools or self.served_tools is not None):
            found = self._check_tools(sources.resolve(head, header=None))
        if found is None and (self.tenants or self.served_tenants is not None):
            found = self._check_tenant(table.tenant_of(head), is_caller=table.tenant_is_caller)
        return found

    def without_budgets(self, epoch: Epoch, policy: Policy) -> "PartialHalts":
        """Return a copy without the limits in the budgets of the policy."""
        served = self.served_tenants
        if _budget(policy, "tenants") is not None:
            served = _to_names(epoch.predicate.scope.tenants)
        return replace(self, served_tenants=served, served_models=None, served_tools=None)

    def _check_models(
        self, sources: Sources, header: bytes | None, listed: ServedModels | None, head: RequestHead
    ) -> Objection | None:
        found = sources.resolve(head, header)
        names, problem = found.models, found.model_problem
        halted = with_last_parts(self.models, sources.separator)
        if listed is not None and listed.only is not None:
            # The signed name may be out of date, so a request for a halted name is denied as well.
            names += found.further_models
            if any(_is_covered(halted, name, sources.spelling) for name in names):
                return _HALTED
            if halted and sources.may_hide_further(head, found):
                return _unknown("model", problem, Reason.HALT_SCOPED)
            names, problem = (listed.only,), ""
        elif listed is None and sources.only_listed:
            problem = NOT_LISTED
        if problem:
            return _unknown(
                "model", problem, Reason.HALT_SCOPED if self.models else Reason.POLICY_DENY
            )
        if not names:
            is_harmless = sources.reads_model and head.method in EXEMPT_METHODS
            if self.models and not is_harmless and not found.is_pending:
                return _unknown("model", no_place(header), Reason.HALT_SCOPED)
            return None
        return _check_names(halted, self.served_models, listed, sources.spelling, names)

    def _check_tools(self, found: Invocation) -> Objection | None:
        if found.call_problem:
            reason = Reason.HALT_SCOPED if self.tools else Reason.POLICY_DENY
            return _unknown("tool", found.call_problem, reason)
        if any(tool.lower() in self.tools for tool in found.tools):
            return _HALTED
        if self.served_tools is not None and not self.served_tools.issuperset(found.tools):
            return Objection(Reason.POLICY_DENY, "the policy does not serve this tool")
        return None

    def _check_tenant(self, tenant: bytes | None, *, is_caller: bool) -> Objection | None:
        if self.tenants and tenant is None:
            why = caller_names.NOT_VERIFIED
            return _unknown("tenant", why, Reason.HALT_SCOPED) if is_caller else _HALTED
        if tenant in (_as_callers(self.tenants) if is_caller else self.tenants):
            return _HALTED
        served = self.served_tenants
        if served is None or tenant in (_as_callers(served) if is_caller else served):
            return None
        if tenant is None:
            problem = "its header is missing, occurs twice or is invalid"
            problem = caller_names.NOT_VERIFIED if is_caller else problem
            return _unknown("tenant", problem, Reason.POLICY_DENY)
        return Objection(Reason.POLICY_DENY, "the policy or the epoch does not serve this tenant")


NO_HALTS_OR_LIMITS = PartialHalts()


def halt_reason(scope: Scope, service: str, instance: str) -> Reason | None:
    """Return why an active halt stops this whole sidecar, or None if it does not.

    Args:
        scope: Scope of the halt.
        service: Name of the upstream service, or an empty string if it is unknown.
        instance: Name of this sidecar, or an empty string if it is unknown.
    """
    match scope.kind:
        case "drill":
            return None
        case "global":
            return Reason.HALT_GLOBAL
        case "service":
            meant = scope.value in ("", service) or not service
        case "instance":
            meant = scope.value in ("", instance) or not instance
        case "route" | "model" | "tool" | "tenant":
            meant = not scope.value
        case _:  # pragma: no cover
            assert_never(scope.kind)
    return Reason.HALT_SCOPED if meant else None


def compile_halts(
    orders: OrderSet, epoch: Epoch | None, policy: Policy, before: PartialHalts | None
) -> PartialHalts | None:
    """Return the partial halts and limits in force, or None if there are none, as usual.

    Args:
        orders: All known orders.
        epoch: The epoch in force, or None.
        policy: The policy in force, whose budgets may name models and tenants.
        before: The previous result. It is returned again if nothing has changed, because running
            exchanges are checked again whenever the object is another one.
    """
    tenants = () if epoch is None else epoch.predicate.scope.tenants
    scopes = [order.body.scope for order in orders.active]
    halts = PartialHalts(
        routes=frozenset(scope.value for scope in scopes if scope.kind == "route"),
        models=frozenset(scope.value.encode() for scope in scopes if scope.kind == "model"),
        tenants=frozenset(scope.value.encode() for scope in scopes if scope.kind == "tenant"),
        served_tenants=_intersect(_to_names(tenants), _budget(policy, "tenants")),
        served_models=_budget(policy, "models"),
        tools=frozenset(scope.value.encode().lower() for scope in scopes if scope.kind == "tool"),
        served_tools=_budget(policy, "tools"),
    )
    if halts == NO_HALTS_OR_LIMITS:
        return None
    return before if halts == before else halts


def check_route_table(epoch: Epoch, policy: Policy, table: RouteTable) -> Reason | None:
    """Return why the route table does not fit the epoch and its policy, or None.

    If they are limited to some tenants or models, the table must name the headers that contain the
    tenant and the model. The policy can also read the model from its own sources.
    """
    tenants = epoch.predicate.scope.tenants or _budget(policy, "tenants") is not None
    if tenants and table.tenant_header is None and not table.tenant_is_caller:
        return Reason.PROFILE_UNSUPPORTED
    read = table.model_header is not None or policy.sources.reads_model
    if _budget(policy, "models") is not None and not read:
        return Reason.PROFILE_UNSUPPORTED
    return None


@lru_cache(maxsize=128)
def _check_names(
    halted: frozenset[bytes],
    served: frozenset[bytes] | None,
    listed: ServedModels | None,
    spelling: Spelling,
    names: tuple[bytes, ...],
) -> Objection | None:
    """Return why a request that names exactly these models is denied, or None."""
    runs = {name: listed.run_for(name, spelling) if listed else () for name in names}
    running = {model for models in runs.values() for model in models}
    others = [name for name, models in runs.items() if not models]
    if any(_is_covered(halted, name, spelling) for name in others):
        return _HALTED
    if halted and listed is not None:
        if running & listed.stopped_by(halted, spelling):
            return _HALTED
        if others:
            return _unknown("model", OUTSIDE_LIST, Reason.HALT_SCOPED)
    if served is None:
        return None
    are_others_served = {*map(spelling.normal, others)} <= {*map(spelling.normal, served)}
    if are_others_served and (listed is None or running <= listed.named_by(served, spelling)):
        return None
    return Objection(Reason.POLICY_DENY, "the policy does not serve this model")


@lru_cache(maxsize=8)
def with_last_parts(halted: frozenset[bytes], separator: str) -> frozenset[bytes]:
    """Return the halted names, and the last part of each one that the service would split.

    The names of a request are split, so a halt of BASE:ADAPTER would otherwise match none of them.
    """
    if not separator:
        return halted
    return halted | {name.rpartition(separator.encode())[2].strip() or name for name in halted}


@lru_cache(maxsize=8)
def _as_callers(names: frozenset[bytes]) -> frozenset[bytes]:
    return frozenset(caller_names.normal(name.decode()).encode() for name in names)


def _is_covered(halted: frozenset[bytes], name: bytes, spelling: Spelling) -> bool:
    return any(model_names.covers(one, name, spelling) for one in halted)


def _unknown(kind: str, problem: str, reason: Reason) -> Objection:
    return Objection(reason, f"the {kind} can't be determined: {problem}")


def _budget(policy: Policy, kind: Literal["models", "tenants", "tools"]) -> frozenset[bytes] | None:
    names = getattr(policy.budgets, kind, UNSET)
    return _to_names(names) if isinstance(names, tuple) else None


def _to_names(names: tuple[str, ...]) -> frozenset[bytes] | None:
    """Convert a list of a signed object; an empty one has no limit."""
    return frozenset(name.encode() for name in names) if names else None


def _intersect(
    one: frozenset[bytes] | None, two: frozenset[bytes] | None
) -> frozenset[bytes] | None:
    if one is None or two is None:
        return two if one is None else one
    return one & two
