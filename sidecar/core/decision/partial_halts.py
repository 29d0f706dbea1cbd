"""Apply halts with a scope: which sidecars they stop, and which requests of the others.

Rules:

* Only the scope `global` and a matching `service` or `instance` stop a whole sidecar. If a sidecar
  does not know its own name, any name matches. The scopes `route`, `model` and `tenant` deny the
  matching requests.
* In doubt, the halt applies. A scope without a value stops everything. If the model or tenant of a
  request can't be determined, a halt of any model or tenant applies to it.
* Model and tenant are read from the headers that the signed route table names, and compared byte
  for byte. If the policy reads the model from the body, a halt applies if header or body name its
  model. The model of a WebSocket can't be determined.
* An epoch may be limited to some tenants, and the budgets of its policy to some tenants and models.
  Other requests are denied, as are those whose tenant or model can't be determined. If epoch and
  policy both list tenants, a request must match both lists.
* A budget of models does not apply to a request without a body and without the header, such as `GET
  /v1/models`. A request with a body must name a model.

The sets are compiled when orders or epoch change, so the hot path only looks up names.
"""

from dataclasses import dataclass, replace
from typing import Literal, assert_never

from msgspec import UNSET

from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import OrderSet, Scope
from sidecar.core.reason import Reason
from sidecar.core.request.head import (
    RequestHead,
    certain_model,
    has_no_model,
    single_value,
    unknown_model_reason,
)
from sidecar.core.rules.policy import Policy
from sidecar.core.rules.routes import RouteTable


@dataclass(frozen=True, slots=True)
class PartialHalts:
    """The halts of routes, models and tenants, and the tenants and models that are served.

    Attributes:
        routes: Names of halted routes.
        models: Halted models.
        tenants: Halted tenants.
        served_tenants: Tenants that both epoch and policy serve; None for all, empty for none.
        served_models: Models that the policy serves; None for all.
    """

    routes: frozenset[str] = frozenset()
    models: frozenset[bytes] = frozenset()
    tenants: frozenset[bytes] = frozenset()
    served_tenants: frozenset[bytes] | None = None
    served_models: frozenset[bytes] | None = None

    def check_request(self, table: RouteTable, route: str, head: RequestHead) -> Reason | None:
        """Return why a request is denied, or None.

        Args:
            table: The route table in force, which names the headers of model and tenant.
            route: Name of the route of the request.
            head: The request head.
        """
        if route in self.routes:
            return Reason.HALT_SCOPED
        if self.models or self.served_models is not None:
            model = certain_model(head, table.model_header) or None
            served = self.served_models
            if served is not None and model is None and has_no_model(head, table.model_header):
                served = None
            reason = _check_name(model, self.models, served)
            if reason is not None:
                return reason
        if self.tenants or self.served_tenants is not None:
            tenant = _value(head, table.tenant_header)
            return _check_name(tenant, self.tenants, self.served_tenants)
        return None

    def without_models(self) -> "PartialHalts":
        """Return a copy without the halts of models."""
        return replace(self, models=frozenset())

    def without_budgets(self, epoch: Epoch, policy: Policy) -> "PartialHalts":
        """Return a copy without the limits in the budgets of the policy."""
        served = self.served_tenants
        if _budget(policy, "tenants") is not None:
            served = _to_names(epoch.predicate.scope.tenants)
        return replace(self, served_tenants=served, served_models=None)

    def explain(self, table: RouteTable, head: RequestHead) -> str:
        """Return a message for the client of a denied request, or an empty string."""
        if self.models or self.served_models is not None:
            model = certain_model(head, table.model_header)
            if not model and not has_no_model(head, table.model_header):
                why = unknown_model_reason(head, table.model_header)
                return f"the model can't be determined: {why}"
            if model and self.served_models is not None and model not in self.served_models:
                return "the policy does not serve this model"
        return ""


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
        case "route" | "model" | "tenant":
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
    )
    if halts == NO_HALTS_OR_LIMITS:
        return None
    return before if halts == before else halts


def check_route_table(epoch: Epoch, policy: Policy, table: RouteTable) -> Reason | None:
    """Return why the route table does not fit the epoch and its policy, or None.

    If they are limited to some tenants or models, the table must name the headers that contain the
    tenant and the model. The policy can also read the model from the body.
    """
    tenants = epoch.predicate.scope.tenants or _budget(policy, "tenants") is not None
    if tenants and table.tenant_header is None:
        return Reason.PROFILE_UNSUPPORTED
    read = table.model_header is not None or policy.model_max_bytes
    if _budget(policy, "models") is not None and not read:
        return Reason.PROFILE_UNSUPPORTED
    return None


def _check_name(
    value: bytes | None, halted: frozenset[bytes], served: frozenset[bytes] | None
) -> Reason | None:
    if halted and (value is None or value in halted):
        return Reason.HALT_SCOPED
    return Reason.POLICY_DENY if served is not None and value not in served else None


def _budget(policy: Policy, kind: Literal["models", "tenants"]) -> frozenset[bytes] | None:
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


def _value(head: RequestHead, name: bytes | None) -> bytes | None:
    return None if name is None else single_value(head.headers, name)
