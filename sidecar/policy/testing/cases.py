"""Test cases for policies: requests with the decisions that their author expects.

Rules:

* A test case is decided by `decide`, the function that decides in a sidecar, with the policy and
  the route table as a sidecar compiles them. No second evaluator could disagree with the first.
* A test case fails if a field of its `expect` differs. Fields that it leaves out are not compared.
* Each operation of a server is a test case too, whose other values are the defaults.
* A rule that decides no test case is reported, because a rule before it may shadow it.
"""

import errno
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, fields, replace
from functools import lru_cache
from pathlib import Path

from sidecar.core.decision.gate import Decision, Denial, Exempt, Permit, decide
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.rules import policy, routes
from sidecar.core.rules.clauses import Clause
from sidecar.core.rules.policy import Policy, Rule
from sidecar.core.rules.routes import RouteTable
from sidecar.core.rules.workload import Workload
from sidecar.gate.proxy.http1.request_parser import BODILESS
from sidecar.policy.manifests import loader, manifest
from sidecar.policy.manifests.case import EXPECT, KIND, read_fixture
from sidecar.policy.manifests.manifest import ManifestReader
from sidecar.policy.manifests.server import (
    ANY,
    GRPC,
    METHODS,
    SERVERS,
    WEBSOCKET,
    Operation,
    Server,
)
from sidecar.policy.replay.fixture import Fixture
from sidecar.policy.replay.written_call import GrpcCall
from sidecar.runtime.config.yaml_document import Node
from sidecar.runtime.host import file_kind
from sidecar.runtime.host.file_kind import FileKind

FORWARDED = "permit or exempt"
_HANDSHAKE = ((b"connection", b"upgrade"), (b"upgrade", b"websocket"))


@dataclass(frozen=True, slots=True)
class Expected:
    """The expected result of a test case, or its actual result; None: not stated."""

    decision: str
    reason: str | None = None
    rule: str | None = None
    route: str | None = None
    clause: str | None = None
    message: str | None = None
    observed: bool | None = None

    def __str__(self) -> str:
        message = None if self.message is None else repr(self.message)
        observed = "observed" if self.observed else None
        parts = (self.decision, observed, self.reason, self.rule, self.route, self.clause, message)
        return " ".join(part for part in parts if part is not None)

    def is_met_by(self, actual: "Expected") -> bool:
        """Return whether every field that is stated here has the same value in `actual`."""
        if self.decision == FORWARDED:
            return actual.decision != "deny"
        is_short_lease = actual.reason == Reason.LEASE_EXPIRED.code and actual.clause is not None
        if is_short_lease and self.reason == Reason.POLICY_DENY.code:
            actual = replace(actual, reason=self.reason)  # as in the cases of earlier versions
        pairs = ((getattr(self, field.name), getattr(actual, field.name)) for field in fields(self))
        return all(stated is None or stated == value for stated, value in pairs)


@dataclass(frozen=True, slots=True)
class Case:
    """One test case: a request with its context, and the expected decision."""

    name: str
    fixture: Fixture
    expected: Expected


@dataclass(frozen=True, slots=True)
class Suite:
    """The test cases of one file, and the policies that each have to pass all of them."""

    file: Path
    policies: tuple[tuple[Path, Policy], ...]
    routes: RouteTable
    cases: tuple[Case, ...]
    defaults: Fixture
    servers: tuple[Server, ...]


@dataclass(frozen=True, slots=True)
class Result:
    """The result of one test case under one policy."""

    file: Path
    policy: Path
    case: Case
    actual: Expected

    @property
    def passed(self) -> bool:
        """Whether the decision is the expected one."""
        return self.case.expected.is_met_by(self.actual)


def load(
    path: Path,
    policy_file: Path | None = None,
    routes_file: Path | None = None,
    *,
    table: RouteTable | None = None,
) -> Suite | None:
    """Read a GatePolicyTest file, and the policies and the route table that it names.

    Args:
        path: The file.
        policy_file: The policy to test instead of those that the file names.
        routes_file: The route table to use instead of the one that the file names.
        table: The same, if it is already compiled.

    Returns:
        None if the file is of another kind: a folder may contain policies beside their test cases.

    Raises:
        ResourceError: with everything that is wrong with the file.
        OSError: A file cannot be read.
    """
    raw = manifest.read_file(path)
    if file_kind.recognize(path) in file_kind.YAML_KINDS - {FileKind.CASES}:
        return None
    manifest.refuse_other_kind(path, KIND)
    kind, root, reader = manifest.parse(path, raw)
    if kind != KIND:
        return None
    _, spec = manifest.read_frame(reader, root, KIND)
    optional = ("defaults", "servers")
    fields = reader.mapping(spec, "spec", ("policies", "routes", "cases"), optional)
    # Read first, because it names the headers for the model and the tenant of a test case.
    if table is None:
        routes_file = routes_file or _named_file(reader, fields.get("routes"), "spec.routes", path)
        table = routes.parse(loader.load_routes(routes_file)) if routes_file else None
    defaults = read_fixture(reader, fields.get("defaults"), "spec.defaults", Fixture(), table)
    items = reader.items(fields.get("cases"), "spec.cases")
    reader.check_distinct(items, "name")
    cases = tuple(_case(reader, node, where, defaults, table) for node, where in items)
    servers = SERVERS.read(reader, fields.get("servers"), "spec.servers")
    cases += tuple(case for server in servers for case in _server_cases(server, defaults))
    named = reader.items(fields.get("policies"), "spec.policies")
    policies = [policy_file] if policy_file else [_named_file(reader, *one, path) for one in named]
    reader.raise_problems()
    assert table is not None  # otherwise there was a problem
    compiled = tuple((file, policy.parse(loader.load_policy(file))) for file in policies if file)
    return Suite(path, compiled, table, cases, defaults, servers)


def compare(suite: Suite, operations: Sequence[Operation]) -> list[Result]:
    """Decide the operations of a running server: each must be permitted, or named as left out."""
    permitted = [one for server in suite.servers for one in server.permitted]
    left_out = [
        one for server in suite.servers for group in server.left_out for one in group.operations
    ]
    cases: list[Case] = []
    for operation in operations:
        is_named = any(one.includes(operation) for one in left_out)
        is_denied = is_named and not any(one.includes(operation) for one in permitted)
        cases += _operation_cases("OpenAPI", operation, suite.defaults, is_denied=is_denied)
    return run(replace(suite, cases=tuple(cases)))


def _server_cases(server: Server, defaults: Fixture) -> Iterator[Case]:
    for operation in server.permitted:
        yield from _operation_cases(server.name, operation, defaults, is_denied=False)
    for group in server.left_out:
        for operation in group.operations:
            yield from _operation_cases(server.name, operation, defaults, is_denied=True)


def _operation_cases(
    source: str, operation: Operation, defaults: Fixture, *, is_denied: bool
) -> Iterator[Case]:
    expected = Expected("deny" if is_denied else FORWARDED)
    for method in METHODS if operation.method == ANY else (operation.method,):
        fixture = replace(defaults, method=method, path=operation.example_path, query="", grpc=None)
        if method == GRPC:
            fixture = replace(fixture, method="POST", body=None, grpc=defaults.grpc or GrpcCall())
        if method == WEBSOCKET:
            fixture = replace(fixture, method="GET", headers=defaults.headers + _HANDSHAKE)
        if fixture.method.encode() in BODILESS:
            fixture = replace(fixture, body=None)
        yield Case(f"{source}: {method} {operation.path}", fixture, expected)


def _named_file(reader: ManifestReader, node: Node | None, key: str, suite: Path) -> Path | None:
    """Return the file that a key names. If it is missing, raise OSError with the key's place."""
    name = reader.text(node, key)
    if node is None or name is None:
        return None
    file = suite.parent / name
    if not file.exists():
        problem = f"{key}: {file} does not exist; paths start at the folder of {suite.name}"
        raise FileNotFoundError(errno.ENOENT, problem, node.origin)
    return file


def run(suite: Suite) -> list[Result]:
    """Decide every test case under every policy of the suite."""
    return [
        Result(suite.file, file, case, _actual(compiled, suite.routes, case))
        for file, compiled in suite.policies
        for case in suite.cases
    ]


def undecided_rules(suites: Sequence[Suite], results: Sequence[Result]) -> list[tuple[Path, str]]:
    """Return the file and name of each rule that decided no test case."""
    real = {file: file.resolve() for suite in suites for file, _ in suite.policies}
    used = {(real[result.policy], result.actual.rule) for result in results}
    rules = {
        (real[file], rule.name): (file, rule.name)
        for suite in suites
        for file, compiled in suite.policies
        for rule in compiled.rules
    }
    return [rule for key, rule in rules.items() if key not in used]


def _case(
    reader: ManifestReader, node: Node, path: str, defaults: Fixture, table: RouteTable | None
) -> Case:
    fields = reader.mapping(node, path, ("name", "expect"), ("given",))
    name = reader.text(fields.get("name"), f"{path}.name") or ""
    fixture = read_fixture(reader, fields.get("given"), f"{path}.given", defaults, table)
    return Case(
        name, fixture, Expected(**EXPECT.read(reader, fields.get("expect"), f"{path}.expect"))
    )


def _actual(compiled: Policy, table: RouteTable, case: Case) -> Expected:
    fixture = case.fixture
    actual = summarize(decide_fixture(compiled, table, fixture))
    if fixture.refusal is None or case.expected.is_met_by(actual):
        return actual
    # Sidecars refuse this request before they evaluate rules. Test cases written for earlier
    # releases may expect the denial of a rule instead; they still pass, as both are denials.
    by_rules = summarize(
        decide(fixture.snapshot(compiled, table), fixture.written_head, fixture.now)
    )
    return by_rules if case.expected.decision == "deny" == by_rules.decision else actual


def decide_fixture(compiled: Policy, table: RouteTable, fixture: Fixture) -> Decision:
    """Return the decision of a sidecar with this policy and route table."""
    if fixture.workload != compiled.workload:
        compiled = _compile_for(compiled.raw, fixture.workload)
    snapshot = fixture.snapshot(compiled, table)
    try:
        head = fixture.head_under(compiled, table)
    except ProtocolError as error:
        return Denial(error.reason, snapshot)
    return decide(snapshot, head, fixture.now)


@lru_cache(maxsize=64)
def _compile_for(raw: bytes, workload: Workload) -> Policy:
    return policy.parse(raw, workload)


def summarize(decision: Decision) -> Expected:
    """Return a decision in the form of `expect` in a test case."""
    match decision:
        case Permit(route=route, rule=rule, observed=observed, verdict=verdict):
            return Expected(
                "permit",
                None if observed is None else observed.code,
                _name(rule),
                route.name,
                clause=_name(verdict.clause if verdict is not None else None),
                observed=observed is not None,
            )
        case Exempt():
            return Expected("exempt", observed=False)
        case Denial(reason=reason, rule=rule, verdict=verdict, message=message):
            clause = _name(verdict.clause if verdict is not None else None)
            return Expected(
                "deny",
                reason.code,
                _name(rule),
                route=None,
                clause=clause,
                message=message or None,
                observed=False,
            )


def _name(named: Rule | Clause | None) -> str | None:
    return None if named is None else named.name


# The lease and the time of a request without a test case.
LIVE, NOW = Fixture().make_lease(), Fixture().now
