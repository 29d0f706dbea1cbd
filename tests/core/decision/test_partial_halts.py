"""Partial halts deny matching requests, and requests whose model or tenant is unclear."""

from dataclasses import replace

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.core import canonical
from sidecar.core.decision import partial_halts
from sidecar.core.decision.gate import Denial, Exempt, Permit, decide
from sidecar.core.decision.partial_halts import PartialHalts, halt_reason
from sidecar.core.objects import epoch, halt
from sidecar.core.objects.halt import NO_HALTS, Order, OrderSet
from sidecar.core.reason import Reason
from sidecar.core.request.head import RequestHead
from sidecar.core.rules import policy, routes
from sidecar.core.rules.policy import DENY_ALL
from sidecar.core.rules.routes import RouteTable
from tests.core.decision.test_gate import NOW, OPEN
from tests.support import builders
from tests.support.invocations import FROM_BODY, reading, with_model

TRUST = builders.make_trust()
HALT = builders.make_order(TRUST)
KINDS = ("global", "service", "route", "model", "tool", "tenant", "instance", "drill")
Headers = tuple[tuple[bytes, bytes], ...]


def order(kind: str, value: str, number: int = 1) -> Order:
    """Return an order without a signature, which these tests don't need."""
    scope = msgspec.convert({"kind": kind, "value": value}, halt.Scope)
    said = msgspec.structs.replace(HALT.body, scope=scope, halt_id=builders.halt_id(f"{number}"))
    return Order(f"{number:064x}", said, b"")


def halts(*scopes: tuple[str, str]) -> OrderSet:
    return NO_HALTS.union(order(kind, value, n) for n, (kind, value) in enumerate(scopes, 1))


def table(**attributes: str) -> RouteTable:
    return routes.parse(builders.routes_bytes(attributes=attributes))


TABLE = table(model="x-model", tenant="x-tenant")
BARE = routes.parse(builders.ROUTES)
ROUTE = BARE.routes[0]


def head(*headers: tuple[bytes, bytes]) -> RequestHead:
    return RequestHead(b"POST", b"/v1/chat", b"/v1/chat", headers)


def forbidden(
    found: PartialHalts | None, *headers: tuple[bytes, bytes], table: RouteTable = TABLE
) -> Reason | None:
    objection = found and found.check_request(DENY_ALL.sources, table, ROUTE, head(*headers))
    return objection and objection.reason


def compile_for(*scopes: tuple[str, str], tenants: tuple[str, ...] = ()) -> PartialHalts | None:
    made = builders.make_epoch(
        TRUST, scope=epoch.Scope(services=(), regions=(), tenants=tenants, instances=())
    )
    return partial_halts.compile_halts(halts(*scopes), made, DENY_ALL, None)


# -- whole sidecars


@pytest.mark.parametrize(
    ("kind", "value", "reason"),
    [
        ("global", "", Reason.HALT_GLOBAL),
        ("global", "x", Reason.HALT_GLOBAL),
        ("drill", "", None),
        ("drill", "chat", None),
        ("service", "chat", Reason.HALT_SCOPED),
        ("service", "other", None),
        ("service", "Chat", None),
        ("service", "chat-1", None),
        ("service", "", Reason.HALT_SCOPED),
        ("instance", "chat-1", Reason.HALT_SCOPED),
        ("instance", "chat-2", None),
        ("instance", "chat", None),
        ("instance", "", Reason.HALT_SCOPED),
        *((kind, "chat", None) for kind in ("route", "model", "tenant")),
        *((kind, "", Reason.HALT_SCOPED) for kind in ("route", "model", "tenant")),
    ],
)
def test_a_halt_stops_the_sidecars_in_its_scope(
    kind: str, value: str, reason: Reason | None
) -> None:
    assert halt_reason(order(kind, value).body.scope, "chat", "chat-1") is reason


@pytest.mark.parametrize("kind", ["service", "instance"])
def test_a_halt_of_any_name_stops_a_sidecar_without_a_name(kind: str) -> None:
    assert halt_reason(order(kind, "other").body.scope, "", "") is Reason.HALT_SCOPED


# -- requests


def test_without_orders_there_are_no_partial_halts() -> None:
    assert compile_for() is None
    assert (
        partial_halts.compile_halts(NO_HALTS, None, DENY_ALL, PartialHalts(routes=frozenset({"x"})))
        is None
    )


@pytest.mark.parametrize("kind", ["global", "service", "instance", "drill"])
def test_halts_of_whole_sidecars_are_not_checked_for_each_request(kind: str) -> None:
    assert compile_for((kind, "chat")) is None


def test_a_cleared_halt_stops_nothing() -> None:
    held = halts(("route", "api"))
    clear = builders.make_order(TRUST, clears=held.orders[0].body.halt_id)
    assert partial_halts.compile_halts(held, None, DENY_ALL, None) == PartialHalts(
        routes=frozenset({"api"})
    )
    assert partial_halts.compile_halts(held.union([clear]), None, DENY_ALL, None) is None


def test_unchanged_partial_halts_stay_the_same_object() -> None:
    """Running exchanges are evaluated again when the object is replaced."""
    first = compile_for(("route", "api"))
    assert partial_halts.compile_halts(halts(("route", "api")), None, DENY_ALL, first) is first
    more = partial_halts.compile_halts(
        halts(("route", "api"), ("route", "b")), None, DENY_ALL, first
    )
    assert more is not first


def test_a_halted_route_denies_only_its_own_requests() -> None:
    assert forbidden(compile_for(("route", "api"))) is Reason.HALT_SCOPED
    assert forbidden(compile_for(("route", "API"))) is None
    assert forbidden(compile_for(("route", "ap"))) is None


@pytest.mark.parametrize(("kind", "name"), [("model", b"x-model"), ("tenant", b"x-tenant")])
@pytest.mark.parametrize(
    ("values", "reason"),
    [
        ((b"other",), None),
        ((b"acme2",), None),
        ((b"acme",), Reason.HALT_SCOPED),
        ((), Reason.HALT_SCOPED),
        ((b"",), Reason.HALT_SCOPED),
        ((b"other", b"other"), Reason.HALT_SCOPED),
        ((b"other", b"acme"), Reason.HALT_SCOPED),
        ((b"other,acme",), Reason.HALT_SCOPED),
        ((b"other, ",), Reason.HALT_SCOPED),
        ((b"\xc3\xa4",), Reason.HALT_SCOPED),
    ],
)
def test_only_a_request_with_a_clearly_different_value_passes(
    kind: str, name: bytes, values: tuple[bytes, ...], reason: Reason | None
) -> None:
    found = forbidden(compile_for((kind, "acme")), *((name, value) for value in values))
    assert found is reason


def test_letter_case_makes_another_tenant_but_not_another_model():
    assert forbidden(compile_for(("tenant", "acme")), (b"x-tenant", b"ACME")) is None
    assert forbidden(compile_for(("model", "acme")), (b"x-model", b"ACME")) is Reason.HALT_SCOPED


@pytest.mark.parametrize(
    "lines",
    [
        ((b"x_model", b"other"),),
        ((b"x-model", b"other"), (b"x_model", b"acme")),
        ((b"x_model", b"acme"), (b"x-model", b"other")),
    ],
)
def test_attack_with_a_second_spelling_of_a_name(lines: Headers) -> None:
    assert forbidden(compile_for(("model", "acme")), *lines) is Reason.HALT_SCOPED


@pytest.mark.parametrize("kind", ["model", "tenant"])
def test_without_a_header_in_the_route_table_a_halt_denies_all_requests(kind: str) -> None:
    lines = ((b"x-model", b"other"), (b"x-tenant", b"other"))
    assert forbidden(compile_for((kind, "acme")), *lines, table=BARE) is Reason.HALT_SCOPED
    assert forbidden(compile_for(("route", "other")), *lines, table=BARE) is None


@pytest.mark.parametrize(
    ("headers", "body", "where", "reason"),
    [
        ((), b"other", TABLE, None),
        ((), b"other", BARE, None),
        ((), b"acme", TABLE, Reason.HALT_SCOPED),
        ((), b"acme", BARE, Reason.HALT_SCOPED),
        ((), b"", TABLE, Reason.HALT_SCOPED),
        ((), b"", BARE, Reason.HALT_SCOPED),
        (((b"x-model", b"other"),), b"other", TABLE, None),
        # Either counts, whatever the other says.
        (((b"x-model", b"other"),), b"acme", TABLE, Reason.HALT_SCOPED),
        (((b"x-model", b"acme"),), b"other", TABLE, Reason.HALT_SCOPED),
        (((b"x-model", b"other"),), b"", TABLE, Reason.HALT_SCOPED),
        (((b"x-model", b"other"), (b"x_model", b"acme")), b"other", TABLE, Reason.HALT_SCOPED),
        (((b"x_model", b"acme"),), b"other", TABLE, Reason.HALT_SCOPED),
    ],
)
def test_a_halted_model_is_found_in_header_and_body(
    headers: Headers, body: bytes, where: RouteTable, reason: Reason | None
) -> None:
    found = compile_for(("model", "acme"))
    assert found is not None
    objection = found.check_request(FROM_BODY, where, ROUTE, with_model(head(*headers), body))
    assert (objection and objection.reason) is reason


def test_a_halted_model_does_not_require_a_tenant() -> None:
    assert forbidden(compile_for(("model", "acme")), (b"x-model", b"other")) is None
    assert forbidden(compile_for(("tenant", "acme")), (b"x-tenant", b"other")) is None
    assert forbidden(compile_for(("route", "other"))) is None


# -- the tenants that an epoch is for


@pytest.mark.parametrize(
    ("values", "reason"),
    [
        ((b"acme",), None),
        ((b"globex",), None),
        ((b"other",), Reason.POLICY_DENY),
        ((), Reason.POLICY_DENY),
        ((b"",), Reason.POLICY_DENY),
        ((b"acme", b"acme"), Reason.POLICY_DENY),
        ((b"acme,globex",), Reason.POLICY_DENY),
    ],
)
def test_an_epoch_for_some_tenants_denies_others(
    values: tuple[bytes, ...], reason: Reason | None
) -> None:
    found = compile_for(tenants=("acme", "globex"))
    assert forbidden(found, *((b"x-tenant", value) for value in values)) is reason


def test_a_halted_tenant_of_the_epoch_is_halted() -> None:
    found = compile_for(("tenant", "acme"), tenants=("acme", "globex"))
    assert forbidden(found, (b"x-tenant", b"acme")) is Reason.HALT_SCOPED
    assert forbidden(found, (b"x-tenant", b"globex")) is None
    assert forbidden(found, (b"x-tenant", b"other")) is Reason.POLICY_DENY


def budgeted(**budgets: list[str]) -> policy.Policy:
    raw = canonical.parse(builders.POLICY, policy.MAX_BYTES)
    assert isinstance(raw, dict)
    return policy.parse(canonical.encode({**raw, "budgets": budgets}))


@pytest.mark.parametrize(("kind", "name"), [("models", b"x-model"), ("tenants", b"x-tenant")])
@pytest.mark.parametrize(
    ("values", "reason"),
    [
        ((b"acme",), None),
        ((b"other",), Reason.POLICY_DENY),
        ((), Reason.POLICY_DENY),
        ((b"acme", b"acme"), Reason.POLICY_DENY),
        ((b"acme, ",), Reason.POLICY_DENY),
        ((b"ACME",), Reason.POLICY_DENY),
    ],
)
def test_a_policy_for_some_models_or_tenants_denies_others(
    kind: str, name: bytes, values: tuple[bytes, ...], reason: Reason | None
) -> None:
    found = partial_halts.compile_halts(
        NO_HALTS, None, budgeted(**{kind: ["acme", "globex"]}), None
    )
    assert forbidden(found, *((name, value) for value in values)) is reason


def test_a_tenant_must_be_listed_in_both_epoch_and_policy() -> None:
    def served(*named: str) -> partial_halts.PartialHalts | None:
        said = epoch.Scope(services=(), regions=(), tenants=named, instances=())
        made = builders.make_epoch(TRUST, scope=said)
        return partial_halts.compile_halts(
            NO_HALTS, made, budgeted(tenants=["acme", "initech"]), None
        )

    acme, globex = (b"x-tenant", b"acme"), (b"x-tenant", b"globex")
    assert forbidden(served("acme", "globex"), acme) is None
    assert forbidden(served("acme", "globex"), globex) is Reason.POLICY_DENY
    nobody = served("globex")
    assert nobody is not None
    assert nobody.served_tenants == frozenset()
    assert forbidden(nobody, acme) is Reason.POLICY_DENY
    assert forbidden(nobody, globex) is Reason.POLICY_DENY


def test_a_halt_takes_precedence_over_a_budget() -> None:
    held = halts(("model", "acme"))
    found = partial_halts.compile_halts(held, None, budgeted(models=["acme"]), None)
    assert forbidden(found, (b"x-model", b"acme")) is Reason.HALT_SCOPED
    assert forbidden(found, (b"x-model", b"other")) is Reason.POLICY_DENY


@pytest.mark.parametrize(
    ("kind", "where", "reason"),
    [
        ("models", BARE, Reason.PROFILE_UNSUPPORTED),
        ("models", table(tenant="x-t"), Reason.PROFILE_UNSUPPORTED),
        ("models", table(model="x-m"), None),
        ("tenants", table(model="x-m"), Reason.PROFILE_UNSUPPORTED),
        ("tenants", table(tenant="x-t"), None),
    ],
)
def test_a_budget_needs_a_header_in_the_route_table(
    kind: str, where: RouteTable, reason: Reason | None
) -> None:
    made = builders.make_epoch(TRUST)
    assert partial_halts.check_route_table(made, budgeted(**{kind: ["acme"]}), where) is reason


@pytest.mark.parametrize(
    ("tenants", "where", "reason"),
    [
        ((), BARE, None),
        (("acme",), TABLE, None),
        (("acme",), table(tenant="x-t"), None),
        (("acme",), BARE, Reason.PROFILE_UNSUPPORTED),
        (("acme",), table(model="x-m"), Reason.PROFILE_UNSUPPORTED),
    ],
)
def test_an_epoch_for_tenants_needs_a_header_in_the_route_table(
    tenants: tuple[str, ...], where: RouteTable, reason: Reason | None
) -> None:
    said = epoch.Scope(services=(), regions=(), tenants=tenants, instances=())
    assert (
        partial_halts.check_route_table(builders.make_epoch(TRUST, scope=said), DENY_ALL, where)
        is reason
    )


# -- for any orders and any request

names = st.sampled_from(["", "api", "acme", "globex", "b", "Acme", "ä"])
scopes = st.lists(st.tuples(st.sampled_from(KINDS), names), max_size=4)
lines = st.lists(
    st.tuples(
        st.sampled_from([b"x-model", b"x-tenant", b"x_model", b"x_tenant", b"accept"]),
        names.map(lambda name: name.encode()) | st.just(b"acme,globex"),
    ),
    max_size=4,
).map(tuple)
tables = st.sampled_from([TABLE, BARE, table(model="x-model"), table(tenant="x-tenant")])


def is_halted(
    kind: str, value: str, table: RouteTable, headers: Headers, body: bytes | None
) -> bool:
    """Return whether a halt matches a request, by a second and simpler implementation."""
    if not value:
        return kind in partial_halts.PARTIAL_KINDS
    if kind == "tool":
        return True  # the policy does not say where a request names its tool
    if kind == "model" and body == value.encode():
        return True
    if kind == "route":
        return value == "api"
    header = {"model": table.model_header, "tenant": table.tenant_header}.get(kind)
    return header is not None and (header, value.encode()) in headers


@given(scopes, lines, tables, st.none() | names.map(str.encode))
def test_a_halted_request_is_never_permitted(
    given_scopes: list[tuple[str, str]], headers: Headers, where: RouteTable, body: bytes | None
) -> None:
    known = halts(*given_scopes)
    snapshot = replace(
        OPEN,
        routes=where,
        orders=known,
        partial_halts=partial_halts.compile_halts(known, None, DENY_ALL, None),
    )
    held = [halt_reason(one.body.scope, "chat", "chat-1") for one in known.active]
    if body is None:
        decision = decide(snapshot, head(*headers), NOW)
    else:
        decision = decide(reading(snapshot), with_model(head(*headers), body), NOW)
    assert not isinstance(decision, Exempt)
    if any(is_halted(kind, value, where, headers, body) for kind, value in given_scopes):
        assert isinstance(decision, Denial) or any(held)
    if isinstance(decision, Denial) and decision.reason is Reason.POLICY_DENY:
        assert body
        assert where.model_header is not None
        assert (where.model_header, body) not in headers
    elif isinstance(decision, Denial):
        assert decision.reason is Reason.HALT_SCOPED
        assert {kind for kind, _ in given_scopes} & set(partial_halts.PARTIAL_KINDS)


@given(lines, tables)
def test_without_orders_headers_do_not_matter(headers: Headers, where: RouteTable) -> None:
    assert isinstance(decide(replace(OPEN, routes=where), head(*headers), NOW), Permit)


@given(scopes, scopes, lines)
def test_one_more_halt_never_permits_a_request(
    some: list[tuple[str, str]], more: list[tuple[str, str]], headers: Headers
) -> None:
    before, after = compile_for(*some), compile_for(*some, *more)
    assert forbidden(before, *headers) is None or forbidden(after, *headers) is not None
