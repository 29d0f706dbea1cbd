"""Say which models and tools a policy finds in one request, for `policy explain`."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from sidecar.core.decision.partial_halts import OUTSIDE_LIST
from sidecar.core.request.invocation import Invocation
from sidecar.core.request.sources import NOT_LISTED, Sources
from sidecar.core.rules.policy import Policy
from sidecar.core.rules.routes import RouteTable
from sidecar.core.rules.served_models import ServedModels
from sidecar.policy.replay.fixture import Fixture


@dataclass(slots=True)
class FoundNames:
    """What a request will run, as halts and budgets see it.

    Attributes:
        models: The models as the request names them.
        served_models: The models that run for these names according to the route table.
        model_problem: Why the model is unknown; None: it is known, or of no interest.
        methods: The JSON-RPC methods.
        tools: The tools.
        tool_problem: Why method and tool are unknown; None: they are known, or of no interest.
    """

    models: list[str] = field(default_factory=list)
    served_models: list[str] = field(default_factory=list)
    model_problem: str | None = None
    methods: list[str] = field(default_factory=list)
    tools: list[str] = field(default_factory=list)
    tool_problem: str | None = None

    def lines(self) -> Iterator[str]:
        """Yield a line for each value that is not empty."""
        for label, text in (
            ("requested model", ", ".join(self.models)),
            ("served model", ", ".join(self.served_models)),
            ("the model is unknown", self.model_problem),
            ("JSON-RPC method", ", ".join(self.methods)),
            ("requested tool", ", ".join(self.tools)),
            ("the tool is unknown", self.tool_problem),
        ):
            if text:
                yield f"{label}: {text}"


def find(policy: Policy, table: RouteTable, fixture: Fixture) -> FoundNames:
    """Return the names in a request. Unknown ones are reported if the policy or a halt cares."""
    names = FoundNames()
    if fixture.refusal is not None:
        return names
    sources, head = policy.sources, fixture.head_under(policy, table)
    found, route = sources.resolve(head, table.model_header), table.match(head.path)
    halted = {scope.kind for scope in fixture.halts}
    if sources.runs_models:
        listed = None if route is None else route.models
        names.models = _texts(found.models)
        if listed is not None:
            runs = (listed.run_for(name, sources.spelling) for name in found.models or (b"",))
            names.served_models = _texts(model for models in runs for model in models)
        if sources.reads_model or "model" in halted:
            names.model_problem = _model_problem(sources, found, listed) or None
    names.methods, names.tools = _texts(found.methods), _texts(found.tools)
    if sources.reads_calls or "tool" in halted:
        names.tool_problem = found.call_problem or None
    return names


def _model_problem(sources: Sources, found: Invocation, listed: ServedModels | None) -> str:
    if listed is None:
        return NOT_LISTED if sources.only_listed else found.model_problem
    if listed.only is not None:
        return ""
    is_listed = all(listed.run_for(name, sources.spelling) for name in found.models)
    return found.model_problem or ("" if is_listed else OUTSIDE_LIST)


def _texts(names: Iterable[bytes]) -> list[str]:
    return [name.decode() for name in dict.fromkeys(names)]
