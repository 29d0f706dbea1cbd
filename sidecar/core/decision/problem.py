"""What the gate knows about one failed request besides the reason code."""

from dataclasses import dataclass

from sidecar.core.rules import path_patterns
from sidecar.core.rules.routes import RouteTable


@dataclass(frozen=True, slots=True)
class Problem:
    """What exactly went wrong with one request.

    Attributes:
        detail: One line for operators, in the log and the audit log. Clients never get it.
        address: The address of the upstream that failed, or "". Clients never get it.
        hint: One line for the client, or "". It repeats nothing of the request.
        retryable: Whether the same request can succeed later; None if the reason says that.
    """

    detail: str
    address: str = ""
    hint: str = ""
    retryable: bool | None = None


_REROUTED = "a new route table leads the path to another upstream"
REROUTED = Problem(_REROUTED, hint=_REROUTED, retryable=True)  # of a running request


def of_unrouted_path(routes: RouteTable, path: bytes) -> Problem | None:
    """Return why no route takes a path, if one would take it but for its special characters."""
    problem = of_special_path(path, "route")
    if problem is None or routes.match(path_patterns.made_plain(path)) is None:
        return None
    return problem


def of_special_path(path: bytes, entry: str) -> Problem | None:
    """Return why no wildcard of a `route` or `rule` matches a path, or None for a plain path."""
    special = path_patterns.special_part(path)
    if not special:
        return None
    text = (
        f"the path contains {special}, and the wildcards * and ** match no such path; "
        f"a {entry} has to list the exact path"
    )
    return Problem(text, hint=text)
