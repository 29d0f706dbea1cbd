"""Find rules and routes that no request can match, because sidecars refuse all such requests.

New files with such rules are refused. Sidecars accept them, because policies that were signed
before this check existed may contain some. RFC 3986, section 3.3, defines valid paths.

Parts of a policy that would record credentials are treated in the same way.
"""

import re
from collections.abc import Iterator

from sidecar import terminal
from sidecar.core import canonical
from sidecar.core.rules import policy, routes
from sidecar.core.rules.policy_body import PolicyBody, RolloutBody
from sidecar.gate.proxy.http1.request_parser import DENIED_METHODS, METHODS, TARGET

AUDIT = "audit: "  # begins the line about a credential
_NOT_IN_PATHS = re.compile(r'["<>\\{}\x7f]')
_PERCENT = re.compile(r"%.{0,2}")


def path_problem(pattern: str) -> str | None:
    """Return why no request can match a path pattern, or None if one can."""
    invalid = _NOT_IN_PATHS.search(pattern)
    if invalid is not None:
        remedy = "use * for one segment" if invalid[0] in "{}<>" else "percent-encode it"
        return f"can never match: {invalid[0]!r} is not allowed in a path; {remedy}"
    if TARGET.fullmatch(pattern.encode()):
        return None
    wrong = next(
        (part for part in _PERCENT.findall(pattern) if not TARGET.fullmatch(f"/{part}".encode())),
        "%",
    )
    return f"can never match: {wrong!r} is not a valid percent-encoding; write % as %25"


def method_problem(method: str) -> str | None:
    """Return why no request can have a method, or None if one can.

    Methods that sidecars always deny are not reported, because a rule may name them for clarity.
    """
    if method.encode() in METHODS | DENIED_METHODS:
        return None
    known = ", ".join(sorted(name.decode() for name in METHODS))
    return f"can never match: sidecars forward only {known}"


def find_problems(raw: bytes) -> list[str]:
    """Return a line for each rule or route that no request can match.

    Args:
        raw: The canonical bytes of a policy, a route table or a profile.
    """
    if raw.startswith(_begin(routes.TYPE)):
        table = canonical.load(raw, routes.RouteTableBody, routes.MAX_BYTES)
        return [
            f"route {route.name}: {path!r} {wrong}"
            for route in table.routes
            for path in route.paths
            if (wrong := path_problem(path))
        ]
    if not raw.startswith(_begin(policy.TYPE)):
        return []
    body = canonical.load(raw, PolicyBody, policy.MAX_BYTES)
    other = body.rollout.otherwise if isinstance(body.rollout, RolloutBody) else None
    return [*_of_policy(body), *(() if other is None else _of_policy(other))]


def print_warnings(where: object, raw: bytes) -> None:
    """Print a warning for each such rule, for a file that may have been signed already."""
    for problem in find_problems(raw):
        terminal.print_text(f"warning: {where}: {problem}", err=True)


def _begin(kind: str) -> bytes:
    return f'{{"_type":"{kind}",'.encode()


def _of_policy(body: PolicyBody) -> Iterator[str]:
    for place in policy.recorded_credentials(body):
        yield f"{AUDIT}{place} can carry credentials, so sidecars do not record it"
    for rule in body.rules:
        for path in rule.paths:
            if wrong := path_problem(path):
                yield f"rule {rule.name}: {path!r} {wrong}"
        for method in rule.methods:
            if wrong := method_problem(method):
                yield f"rule {rule.name}: {method!r} {wrong}"
