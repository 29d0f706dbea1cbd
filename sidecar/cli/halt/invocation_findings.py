"""Say what a halt of a model or a tool stops in each service, and what the gate cannot be sure of.

The findings follow `core/decision/partial_halts.py`, and compare names with the same functions.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from msgspec import UNSET

from sidecar.cli.output.suggestions import suggest_name
from sidecar.core.decision.partial_halts import with_last_parts
from sidecar.core.objects.halt import Scope
from sidecar.core.request import model_names
from sidecar.core.request.model_names import Spelling
from sidecar.core.request.sources import Sources
from sidecar.core.rules import routes
from sidecar.core.rules.policy_body import PolicyBody
from sidecar.core.rules.routes import RouteTableBody
from sidecar.core.rules.served_models import ServedModels
from sidecar.core.wording import list_names

NAMES_MAX = 8  # in one line
LINES_MAX = 10


class ServiceFiles(NamedTuple):
    """A route table, the variants of a policy, and the services that use both.

    `services` is empty if the epoch has no entries, so that all services use these files.
    """

    services: Sequence[str]
    table: RouteTableBody
    policies: Sequence[PolicyBody]


@dataclass(slots=True)
class _Findings:
    """What was found so far.

    Attributes:
        lines: (is a warning, text) -> the services for which it holds.
        names: The models or tools that the signed files name.
        is_named: Whether one of these is the halted one.
        is_run: Whether any service runs models, or tools.
    """

    lines: dict[tuple[bool, str], dict[str, None]] = field(default_factory=dict)
    names: set[str] = field(default_factory=set)
    is_named: bool = False
    is_run: bool = False

    def add(self, files: ServiceFiles, text: str, *, is_warning: bool) -> None:
        self.lines.setdefault((is_warning, text), {}).update(dict.fromkeys(files.services))


def describe(scope: Scope, services: Sequence[ServiceFiles], epoch: int) -> Iterator[str]:
    """Yield warnings and notes about a halt of a model or a tool, the warnings first."""
    found, kind = _Findings(), scope.kind
    add = _add_model if kind == "model" else _add_tool
    for files in services:
        for body in files.policies if files.table.routes else ():
            add(found, scope.value, files, body)
    if any(not files.policies for files in services):
        yield "warning: halt: a policy cannot be read, so it is unknown what the halt stops there"
    elif not found.is_run:
        yield f"warning: halt: no service of epoch {epoch} runs a {kind}, so the halt stops nothing"
    if found.names and not found.is_named:
        nearest = suggest_name(scope.value, found.names)
        yield f"warning: halt: epoch {epoch} lists no {kind} {scope.value}{nearest}"
    lines = sorted(found.lines.items(), key=lambda line: not line[0][0])
    for (is_warning, text), names in lines[:LINES_MAX]:
        where = f"{list_names([*names], NAMES_MAX)}: " if names else ""
        yield f"{'warning' if is_warning else 'note'}: halt: {where}{text}"
    if len(lines) > LINES_MAX:
        yield f"note: halt: {len(lines) - LINES_MAX} more findings are left out"


def _add_tool(found: _Findings, halted: str, files: ServiceFiles, body: PolicyBody) -> None:
    sources = Sources(body.model, body.tools)
    found.is_run |= sources.runs_tools
    if sources.runs_tools and not sources.reads_calls:
        text = f"the policy reads no tool (spec.tools), so the halt stops {_all_requests(body)}"
        found.add(files, text, is_warning=True)
    permitted = (body.budgets and body.budgets.tools) or ()
    found.names.update(permitted)
    found.is_named |= halted.lower() in map(str.lower, permitted)


def _add_model(found: _Findings, value: str, files: ServiceFiles, body: PolicyBody) -> None:
    sources, attributes = Sources(body.model, body.tools), files.table.attributes
    if not sources.runs_models:
        return
    found.is_run = True
    halted = with_last_parts(frozenset([value.encode()]), sources.separator)
    header = None if attributes is UNSET else attributes.model or None
    named = [one.value for rule in body.rules for one in rule.headers if one.name == header]
    named += (body.budgets and body.budgets.models) or ()
    by_text: dict[tuple[bool, str], list[str]] = {}
    for route in files.table.routes:
        listed = routes.models_of(route)
        for line in _route_findings(halted, sources, body, header, listed):
            by_text.setdefault(line, []).append(route.name)
        if listed is not None:
            found.names.update(name.decode() for name in listed.names)
            found.is_named |= bool(_stopped_names(halted, listed, sources.spelling))
        else:
            found.names.update(named)
            found.is_named |= any(
                model_names.covers(one, name.encode(), sources.spelling)
                for one in halted
                for name in named
            )
    for (is_warning, text), names in by_text.items():
        is_everywhere = len(names) == len(files.table.routes)
        where = "" if is_everywhere else f"on route {list_names(names, NAMES_MAX)}, "
        found.add(files, where + text, is_warning=is_warning)


def _route_findings(
    halted: frozenset[bytes],
    sources: Sources,
    body: PolicyBody,
    header: str | None,
    listed: ServedModels | None,
) -> Iterator[tuple[bool, str]]:
    """Yield whether each finding about one route is a warning, and its text."""
    stopped = [] if listed is None else _stopped_names(halted, listed, sources.spelling)
    if listed is not None and listed.only is not None:
        only = listed.only.decode()
        effect = f"stops {_all_requests(body)}" if stopped else "does not stop it"
        yield False, f"the service runs only {only}, and the halt {effect}"
    elif not sources.reads_model and header is None:
        cause = "neither policy (spec.model) nor route table says where a request names its model"
        yield True, f"{cause}, so the halt stops {_all_requests(body)}"
    elif listed is None and sources.only_listed:
        cause = "the service may run its model under any name, and the route table names no model"
        yield True, f"{cause} (models or onlyModel), so the halt stops {_all_requests(body)}"
    else:
        if not sources.reads_model:
            risk = "so a client can pass the halt with another name in it (see spec.model)"
            yield (
                True,
                f"the sidecar believes the header {header} and does not read the body, {risk}",
            )
        if listed is None:
            yield (
                False,
                "the route table lists no models, so the sidecar knows no alias or fallback",
            )
        elif stopped:
            names = list_names(stopped, NAMES_MAX)
            yield False, f"the halt stops {names}, and all names that the route table does not list"


def _stopped_names(halted: frozenset[bytes], listed: ServedModels, spelling: Spelling) -> list[str]:
    stopped = listed.stopped_by(halted, spelling)
    return [
        name.decode()
        for name in listed.names
        if stopped.intersection(listed.run_for(name, spelling))
    ]


def _all_requests(body: PolicyBody) -> str:
    has_exceptions = any(rule.runs is not UNSET for rule in body.rules)
    return "every request" + (" that runs something" if has_exceptions else "")
