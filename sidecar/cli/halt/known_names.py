"""Compare the name in the scope of a halt with those in the newest epoch and in the reports.

Only the list of routes is complete. A service or an instance may be silent, and clients may name
any model or tenant. So an unknown name of these kinds is only worth a warning.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from sidecar.authority.issuer_driver import PeerLike
from sidecar.authority.signing import peer_objects, service_entries
from sidecar.authority.signing.epoch_plan import EpochPlan
from sidecar.authority.signing.object_signer import CeremonyError
from sidecar.authority.signing.peer_objects import TooFewPeersError
from sidecar.cli.output.suggestions import suggest_name
from sidecar.core import canonical
from sidecar.core.instant import WallMs
from sidecar.core.issuer.fleet import Member
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import Scope
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError
from sidecar.core.request.source_body import ModelBody
from sidecar.core.rules import policy, routes
from sidecar.core.rules.policy_body import PolicyBody, RolloutBody
from sidecar.core.rules.routes import RouteTableBody


@dataclass(frozen=True, slots=True)
class KnownNames:
    """The newest epoch, and the route table and the variants of the policy of each service.

    The first item of `services` is the default.
    """

    epoch: Epoch
    services: Sequence[tuple[RouteTableBody, Sequence[PolicyBody]]]
    entries: Collection[str] = ()

    @property
    def routes(self) -> Mapping[str, Sequence[str]]:
        """Name of each route -> its paths in all route tables."""
        paths: dict[str, list[str]] = {}
        for route in (route for table, _ in self.services for route in table.routes):
            paths[route.name] = [*dict.fromkeys((*paths.get(route.name, ()), *route.paths))]
        return paths


async def read_names(peers: Sequence[PeerLike], trust: Trust, now: WallMs) -> KnownNames | None:
    """Return the names in the newest epoch, or None if one of its route tables cannot be read."""
    try:
        state = await peer_objects.read_state(peers, trust, now, 1, orders=False)
        if state.newest is None:
            return None
        peers = peer_objects.answering(peers, state.results)
        rules, table = await peer_objects.read_policy_and_routes(peers, trust, state.newest)
        entries = await service_entries.read_entries(peers, trust, state.newest)
        plan = EpochPlan(rules or b"", table or b"", 0, entries=entries)
        plans = (plan, *map(plan.for_service, entries.by_service))
        services = [
            (canonical.load(table, RouteTableBody, routes.MAX_BYTES), _variants(rules))
            for table, rules in dict.fromkeys((one.routes, one.policy) for one in plans)
        ]
    except (TooFewPeersError, CeremonyError, ProtocolError):
        return None
    return KnownNames(state.newest, services, entries.by_service)


def _variants(raw: bytes) -> list[PolicyBody]:
    try:
        body = canonical.load(raw, PolicyBody, policy.MAX_BYTES)
    except ProtocolError:
        return []
    return [body, body.rollout.otherwise] if isinstance(body.rollout, RolloutBody) else [body]


def route_problem(names: KnownNames, route: str) -> str | None:
    """Return a message with the valid names if the route table lacks a route, or None."""
    if route in names.routes:
        return None
    valid = ", ".join(names.routes) or "none"
    return f"epoch {names.epoch.seq} has no route {route} (routes: {valid})"


def scope_warning(scope: Scope, names: KnownNames | None, members: Sequence[Member]) -> str | None:
    """Return a warning if a halt may stop other requests than intended, or None."""
    kind, value = scope.kind, scope.value
    if kind in ("global", "drill"):
        return None
    if kind in ("service", "instance"):
        known = {getattr(member.report.body, kind) for member in members}
        if value in known:
            return None
        if kind == "service" and names is not None:
            known.update(names.epoch.predicate.scope.services, names.entries)
        nearest = "" if value in known else suggest_name(value, known)
        return f"no {kind} {value} reports now, so the halt may stop nothing{nearest}"
    if names is None:
        return f"the route table cannot be read, so it is unknown whether there is a {kind} {value}"
    if kind == "route":
        problem = route_problem(names, value)
        return problem and f"{problem}, so the halt stops nothing"
    return _attribute_warning(names, kind, value)


def _attribute_warning(names: KnownNames, kind: str, value: str) -> str | None:
    number = names.epoch.seq
    known = set(names.epoch.predicate.scope.tenants if kind == "tenant" else ())
    for table, policies in names.services:
        header = getattr(table.attributes, kind, None)
        in_body = [kind == "model" and isinstance(one.model, ModelBody) for one in policies]
        if table.routes and not isinstance(header, str) and not (in_body and all(in_body)):
            if len(names.services) > 1:
                return (
                    f"the route table {table.name} of epoch {number} names no header for the "
                    f"{kind} (spec.attributes), so the halt stops every request of the services "
                    "that use it"
                )
            return (
                f"the route table of epoch {number} names no header for the {kind} "
                "(spec.attributes), so the halt stops every request"
            )
        known.update(_attribute_values(policies, kind, header))
    if value in known:
        return None
    hint = suggest_name(value, known) or "; check that clients spell it exactly like this"
    return f"epoch {number} and its policy list no {kind} {value}{hint}"


def _attribute_values(policies: Sequence[PolicyBody], kind: str, header: object) -> Iterator[str]:
    for body in policies:
        if isinstance(listed := getattr(body.budgets, f"{kind}s", None), tuple):
            yield from listed
        yield from (one.value for rule in body.rules for one in rule.headers if one.name == header)
