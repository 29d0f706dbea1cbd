"""Print where the gate is, what it permits and what to try, and then how its state changes."""

import json
import re
import shlex
import shutil
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any, BinaryIO

from sidecar import terminal
from sidecar.cli.output.next_command import format_command
from sidecar.core import canonical
from sidecar.core.reason import BY_CODE
from sidecar.core.request.source_body import GRPC_METHOD
from sidecar.core.rules import policy, routes
from sidecar.core.rules.policy_body import PolicyBody, RuleBody
from sidecar.core.rules.rule import names_websocket
from sidecar.core.wording import format_time, list_few_names
from sidecar.deployment.bench.workload import CHAT_PATH
from sidecar.deployment.http_client import curl_command
from sidecar.deployment.local_gate import audit_pruning
from sidecar.deployment.local_gate.gate_epoch import GateEpoch
from sidecar.deployment.local_gate.grpc_recognition import GrpcServer
from sidecar.deployment.scaffold.policies import ANY_SERVICE, READY_MADE, ReadyMade

RULES_SHOWN = 12
# The state of the gate shows the first three. The others are normal on a developer's machine.
_QUIET_EVENTS = ("gate_state", "hold", "order", "state_created", "connections_lowered")
_LABEL = 12  # columns


@dataclass(frozen=True, slots=True)
class Service:
    """What the summary says about the service.

    Attributes:
        text: Its address and its kind.
        models: A line about its models, or None if the policy needs no list.
        model_name: The name of one model, if the route table has one.
        other_port: The protocol that its port does not speak, and where such requests go.
        grpc: The server, if its port is for gRPC.
    """

    text: str
    models: str | None
    model_name: str | None
    other_port: tuple[str, str] | None = None
    grpc: GrpcServer | None = None


def print_summary(
    url: str,
    service: Service,
    current: GateEpoch,
    policy_file: Path | None,
    folder: Path,
    *,
    status_url: str,
    console_url: str | None,
) -> None:
    """Print the summary of a gate that has started.

    Args:
        url: The address for clients.
        service: What to say about the service.
        current: The epoch in force.
        policy_file: The file with the policy of this epoch, if it is known.
        folder: The folder of the gate.
        status_url: The address of the status port.
        console_url: The address of the web console, or None.
    """
    body = canonical.load(current.plan.policy, PolicyBody, policy.MAX_BYTES)
    permits = [rule for rule in body.rules if rule.action == "permit"]
    observes = current.plan.enforcement == "observe" or policy.parse(current.plan.policy).observes
    origin = "signed now" if current.is_new else "kept from the last start"
    ends = format_time(current.epoch.predicate.not_after)
    terminal.print_text()
    _print_row("Gate", f"{url} (give this address to your clients)")
    _print_row("Service", service.text)
    if service.other_port:
        _print_row(*service.other_port)
    if service.models:
        _print_row("Models", service.models)
    _print_row("Policy", f"{body.name}, from {policy_file or 'the epoch that you issued'}")
    _print_row("Permitted", *_describe_rules(permits))
    if denying := [rule.name for rule in body.rules if rule.action == "deny"]:
        _print_row(
            "Denied", f"all other requests, and what these rules match: {list_few_names(denying)}"
        )
    _print_row("Exempt", *_describe_exempt(routes.parse(current.plan.routes)))
    if observes:
        _print_row("Observed", "requests that the policy denies are only recorded, and forwarded")
    _print_row("Epoch", f"{current.epoch.seq}, {origin}, valid until {ends}")
    _print_row("Status", f"{status_url} (serves /v1/state, /readyz and /metrics)")
    if console_url is not None:
        _print_row("Console", f"{console_url} (open it in your browser)")
    _print_row("Audit log", audit_pruning.describe(folder))
    _print_row("Files", f"{folder} (keys, audit log and the logs of all processes)")
    _print_commands(url, service, body.name, permits)


def _print_commands(url: str, service: Service, name: str, permits: list[RuleBody]) -> None:
    request, bench = _example(name, permits).request(url), _bench_options(name, permits)
    if (grpc := service.grpc) is not None:
        request = _grpc_call(url + grpc.method)
        is_measurable = grpc.succeeds and grpc.policy is not None  # a health check may be exempt
        bench = ("--grpc", grpc.method) if is_measurable else ("--help",)
    terminal.print_text(
        "",
        "Try these in another terminal, in this folder:",
        f"  {request}",
        f"  {format_command('halt', '--reason', 'test', repeat=())}",
        f"  {format_command('clear', repeat=())}",
        *_model_halt(service.model_name),
        f"  {format_command('bench', *bench, repeat=())}",
        "",
        "Ctrl-C ends the gate, but not your service.",
    )


def describe_state(state: Mapping[str, Any]) -> str:
    """Return one line about the answer of the sidecar's status port."""
    clear = format_command("clear", repeat=())
    halts = [halt for halt in state["halts"] if halt["stops"] != "nothing"]
    if state["reason"] is None:
        parts = ", ".join(f"{halt['scope']}:{halt['value']}" for halt in halts)
        return f"The gate is open, except for {parts}." if parts else "The gate is open."
    cause = BY_CODE.get(state.get("cause") or "")
    code, title = (cause.code, cause.title) if cause else (state["reason"], state["title"])
    advice = f"To resume: {clear}" if halts else f"See: epochgate explain {code}"
    return f"The gate is closed: {title} ({code}). {advice}"


def new_warnings(log: BinaryIO) -> Iterator[str]:
    """Yield the sidecar's warnings, errors and early prunes since the last call."""
    for line in log:
        try:
            entry = json.loads(line)
        except ValueError:
            continue
        level, event = entry.pop("level", None), entry.pop("event", None)
        if level in ("warning", "error") and event not in _QUIET_EVENTS:
            advice = entry.pop("advice", "")
            details = " ".join(f"{key}={value}" for key, value in entry.items() if key != "ts")
            yield f"{level}: {event}: {entry.get('message', details)}. {advice}".rstrip()
        elif event == "audit_pruned" and entry.get("cause") == "budget":
            yield f"note: to make room, the audit log now begins at record {entry.get('records')}."


def _describe_rules(permits: list[RuleBody]) -> Iterator[str]:
    for rule in permits[:RULES_SHOWN]:
        methods = "|".join(rule.methods) or "any method:"
        has_conditions = bool(rule.headers or rule.callers or rule.conditions or rule.validations)
        text = f"{methods} {' '.join(rule.paths)}"
        if methods == "POST" and all(map(_is_grpc_method, rule.paths)):
            text = _describe_methods(rule.paths)
        yield text + (" (with conditions)" if has_conditions else "")
    if len(permits) > RULES_SHOWN:
        yield f"and what {len(permits) - RULES_SHOWN} more rules permit"
    if not permits:
        yield "nothing"


def _describe_exempt(table: routes.RouteTable) -> Iterator[str]:
    if table.exempt:
        yield f"GET {b' '.join(table.exempt).decode()} (also while the gate is closed)"
    if table.grpc_exempt:
        methods = _describe_methods([method.decode() for method in table.grpc_exempt])
        yield f"{methods} (also while the gate is closed)"


def _is_grpc_method(path: str) -> bool:
    return re.fullmatch(GRPC_METHOD, path) is not None and "." in path


def _describe_methods(paths: Sequence[str]) -> str:
    """Return gRPC methods without their services, whose names are long."""
    return "gRPC " + " ".join(dict.fromkeys(path.rpartition("/")[2] for path in paths))


def _grpc_call(url: str) -> str:
    """Return a command that sends an empty message, and shows headers and trailers.

    It uses curl, because tools for gRPC need reflection or the server's .proto files.
    """
    return (
        rf"printf '\0\0\0\0\0' | {curl_command()} --http2-prior-knowledge -sS -D - -o /dev/null "
        f"-H 'content-type: application/grpc' -H 'te: trailers' --data-binary @- {shlex.quote(url)}"
    )


def _model_halt(name: str | None) -> Iterator[str]:
    if name is not None:
        for words in (("halt", "--scope", f"model:{name}", "--reason", "test"), ("clear",)):
            yield f"  {format_command(*words, repeat=())}"


def _example(name: str, permits: list[RuleBody]) -> ReadyMade:
    plain = [rule for rule in permits if not names_websocket(rule)]
    paths = [(path, rule.methods) for rule in plain for path in rule.paths]
    made = READY_MADE.get(name)
    if made is not None and any(
        made.path == path or ("GET" in methods and fnmatchcase(made.path, path))
        for path, methods in paths
    ):
        return made
    for path, methods in paths:
        if "*" not in path and (not methods or "GET" in methods):
            return ReadyMade("", path)
    for path, methods in paths:
        if "POST" in methods and not _is_grpc_method(path):
            return ReadyMade("", path.replace("*", "x"), curl_options=("-d", "{}"))
    return READY_MADE[ANY_SERVICE]


def _bench_options(name: str, permits: list[RuleBody]) -> tuple[str, ...]:
    if any(CHAT_PATH in rule.paths for rule in permits):
        return ()
    example = _example(name, permits)
    # Only the user knows a body that can be sent many times.
    return ("--help",) if example.curl_options else ("--path", example.path)


def _print_row(label: str, *texts: str) -> None:
    width = max(40, min(100, shutil.get_terminal_size((100, 0)).columns) - _LABEL - 2)
    wrapper = textwrap.TextWrapper(
        width, subsequent_indent="  ", break_long_words=False, break_on_hyphens=False
    )
    for index, line in enumerate(line for text in texts for line in wrapper.wrap(text)):
        terminal.print_text(f"  {'' if index else label:<{_LABEL}}{line}")
