"""List the differences between two route tables, in the same form as those of policies.

A route can take requests from a later route, and policies and halts can name it. The effect of
changing a route is therefore `either`. So is that of changing its models, because the list decides
both which names are known and which ones a halt or a budget means. Only exempt targets have a
certain effect.
"""

from collections.abc import Iterator, Mapping

import msgspec
from msgspec import UNSET

from sidecar.core import canonical
from sidecar.core.rules.routes import MAX_BYTES, RouteTableBody
from sidecar.policy.diff.differences import BYTES, Change, field_changes
from sidecar.policy.diff.effect import EITHER, LOOSENS, Effect, inverse
from sidecar.policy.diff.wording import to_text


def compare_routes(old: bytes, new: bytes) -> list[Change]:
    """Return all differences between two route tables as they are signed.

    Raises:
        ProtocolError: the bytes are no route table.
    """
    before, after = (canonical.load(raw, RouteTableBody, MAX_BYTES) for raw in (old, new))
    changes = [
        *_changes(_routes(before), _routes(after), EITHER),
        *_models(before, after),
        *_order(before, after),
        *_changes(_upstreams(before), _upstreams(after), EITHER),
        *_exempt(before, after),
        *_changes(_attributes(before), _attributes(after), EITHER),
        *field_changes("", before, after),
    ]
    return changes or ([] if old == new else [BYTES])


def _changes(old: Mapping[str, str], new: Mapping[str, str], effect: Effect) -> Iterator[Change]:
    for where in {**old, **new}:
        before, after = old.get(where, ""), new.get(where, "")
        if before != after:
            what = "changed" if before and after else "added" if after else "removed"
            yield Change(where, what, before, after, effect)


def _routes(table: RouteTableBody) -> dict[str, str]:
    return {f"route {one.name}": f"{to_text(one.paths)} to {one.upstream}" for one in table.routes}


def _models(old: RouteTableBody, new: RouteTableBody) -> Iterator[Change]:
    old_routes = {route.name: route for route in old.routes}
    for route in new.routes:
        yield from field_changes(f"route {route.name}: ", old_routes.get(route.name), route)


def _upstreams(table: RouteTableBody) -> dict[str, str]:
    return {
        f"upstream {name}": f"{one.host} port {one.port}" + (" over HTTP/2" if one.protocol else "")
        for name, one in table.upstreams.items()
    }


def _attributes(table: RouteTableBody) -> dict[str, str]:
    headers = {} if table.attributes is UNSET else msgspec.to_builtins(table.attributes)
    return {
        f"header of the {what}": name if isinstance(name, str) else "none, but the verified caller"
        for what, name in headers.items()
    }


def _order(old: RouteTableBody, new: RouteTableBody) -> Iterator[Change]:
    names = [[route.name for route in table.routes] for table in (old, new)]
    kept = {*names[0]} & {*names[1]}
    before, after = (to_text([name for name in listed if name in kept]) for listed in names)
    if before != after:
        yield Change("order", "moved", before, after, EITHER)


def _exempt(old: RouteTableBody, new: RouteTableBody) -> Iterator[Change]:
    before, after = (
        {
            target: f"{target} to {one.upstream}"
            for one in table.exempt
            for target in [f"gRPC {one.target}" if one.protocol else one.target]
        }
        for table in (old, new)
    )
    effects = {"added": LOOSENS, "removed": inverse(LOOSENS), "changed": EITHER}
    for change in _changes(before, after, EITHER):
        yield Change(
            "exempt target", change.what, change.before, change.after, effects[change.what]
        )
