"""Compare the name in the scope of a halt with those in the newest epoch and in the reports.

Only the list of routes is complete. A service or an instance may be silent, and clients may name
any model or tenant. So an unknown name of these kinds is only worth a warning.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from sidecar.authority.issuer_driver import PeerLike
from sidecar.authority.signing import peer_objects
from sidecar.authority.signing.object_signer import CeremonyError
from sidecar.authority.signing.peer_objects import TooFewPeersError
from sidecar.cli.halt.scope import suggest_name
from sidecar.core import canonical
from sidecar.core.instant import WallMs
from sidecar.core.issuer.fleet import Member
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import Scope
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError
from sidecar.core.rules import policy, routes
from sidecar.core.rules.policy_body import ModelBody, PolicyBody, RolloutBody
from sidecar.core.rules.routes import RouteTableBody


@dataclass(frozen=True, slots=True)
class KnownNames:
    """The newest epoch, its route table, and the variants of its policy that could be read."""

    epoch: Epoch
    table: RouteTableBody
    policies: Sequence[PolicyBody]

    @property
    def routes(self) -> Mapping[str, Sequence[str]]:
        """Name of each route -> its paths."""
        return {route.name: route.paths for route in self.table.routes}


async def read_names(peers: Sequence[PeerLike], trust: Trust, now: WallMs) -> KnownNames | None:
    """Return the names in the newest epoch, or None if its route table cannot be read."""
    try:
        newest = (await peer_objects.read_state(peers, trust, now, 1, orders=False)).newest
        if newest is None:
            return None
        rules, table = await peer_objects.read_policy_and_routes(peers, trust, newest)
        body = canonical.load(table or b"", RouteTableBody, routes.MAX_BYTES)
    except (TooFewPeersError, CeremonyError, ProtocolError):
        return None
    policies = []
    with suppress(ProtocolError):
        policies.append(canonical.load(rules or b"", PolicyBody, policy.MAX_BYTES))
        if isinstance(rollout := policies[0].rollout, RolloutBody):
            policies.append(rollout.otherwise)
    return KnownNames(newest, body, policies)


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
            known.update(names.epoch.predicate.scope.services)
        nearest = "" if value in known else suggest_name(value, known)
        return f"no {kind} {value} reports now, so the halt may stop nothing{nearest}"
    if names is None:
        return f"the route table cannot be read, so it is unknown whether there is a {kind} {value}"
    if kind == "route":
        problem = route_problem(names, value)
        return problem and f"{problem}, so the halt stops nothing"
    return _attribute_warning(names, kind, value)


def _attribute_warning(names: KnownNames, kind: str, value: str) -> str | None:
    header, number = getattr(names.table.attributes, kind, None), names.epoch.seq
    in_body = [kind == "model" and isinstance(one.model, ModelBody) for one in names.policies]
    if not isinstance(header, str) and not (in_body and all(in_body)):
        return (
            f"the route table of epoch {number} names no header for the {kind} (spec.attributes), "
            "so the halt stops every request"
        )
    known = set(_attribute_values(names, kind, header))
    if value in known:
        return None
    hint = suggest_name(value, known) or "; check that clients spell it exactly like this"
    return f"epoch {number} and its policy list no {kind} {value}{hint}"


def _attribute_values(names: KnownNames, kind: str, header: object) -> Iterator[str]:
    if kind == "tenant":
        yield from names.epoch.predicate.scope.tenants
    for body in names.policies:
        if isinstance(listed := getattr(body.budgets, f"{kind}s", None), tuple):
            yield from listed
        yield from (one.value for rule in body.rules for one in rule.headers if one.name == header)
