"""A denial says which part of a path keeps wildcards from matching it."""

from dataclasses import replace

import pytest

from sidecar.core import canonical
from sidecar.core.decision.explanation import explain
from sidecar.core.decision.gate import Denial, decide
from sidecar.core.reason import Reason
from sidecar.core.request.head import RequestHead
from sidecar.core.rules import routes
from tests.audit.journals import make_snapshot
from tests.support.builders import now

TABLE = routes.RouteTableBody(
    type=routes.TYPE, name="r", upstreams={"u": routes.UpstreamBody("127.0.0.1", 1)},
    routes=(routes.RouteBody("api", ("/v1/**", "/listed%2F"), "u"),), exempt=(),
)  # fmt: skip
SNAPSHOT = replace(make_snapshot(), routes=routes.parse(canonical.dump(TABLE)))


def denied(path: bytes) -> tuple[Reason, str]:
    denial = decide(SNAPSHOT, RequestHead(b"GET", path, path, ()), now())
    assert isinstance(denial, Denial)
    return denial.reason, explain(denial, now()).message


@pytest.mark.parametrize(
    ("path", "named"),
    [
        (b"/v1/models/Qwen%2FQwen3", "a percent sign (%)"), (b"/v1/a;b", "a semicolon"),
        (b"/v1//a", "two slashes"), (b"/v1/../a", "a segment of dots"), (b"/v1/a|b", "a character"),
    ],
)  # fmt: skip
def test_a_path_that_only_a_special_part_keeps_from_a_route_names_it(
    path: bytes, named: str
) -> None:
    reason, message = denied(path)
    assert reason is Reason.ROUTE_UNKNOWN
    assert message.startswith(f"the path contains {named}")


@pytest.mark.parametrize("path", [b"/other", b"/other%2F"])
def test_a_path_that_no_route_would_take_anyway_gets_no_hint(path: bytes) -> None:
    assert denied(path) == (Reason.ROUTE_UNKNOWN, "")


def test_a_listed_route_without_a_listed_rule_names_the_percent_sign() -> None:
    reason, message = denied(b"/listed%2F")
    assert reason is Reason.POLICY_DENY
    assert message.endswith("a rule has to list the exact path")
