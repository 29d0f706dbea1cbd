"""Sends the probes and preStop hooks of a container to the agent.

These are rules 5 to 8 of deploy/helm/files/pod.yaml. The new path contains all of the old handler,
so a second injection has nothing to undo.
"""

import re
from collections.abc import Iterable, Iterator

from sidecar.kubernetes.injector.template import Object
from sidecar.runtime.host.pod_network import AGENT_PORT

_PROBES = ("startup", "liveness", "readiness")
_SLEEP_PATH = re.compile(r"/drained/[^/]+/sleep/([0-9]{1,9})")


def move_probes(container: Object) -> None:
    """Change the probes of a container so that the agent runs them."""
    for kind in _PROBES:
        probe = container.get(f"{kind}Probe") or {}
        for field in ("httpGet", "tcpSocket", "grpc"):
            if (target := _target(container, field, probe.get(field))) is not None:
                _move(probe, field, f"/probe/{container['name']}/{kind}/{target}")


def move_hook(container: Object, sleep_command: str) -> None:
    """Change the preStop hook of a main container so that it waits until the gate has drained."""
    lifecycle = container["lifecycle"] = container.get("lifecycle") or {}
    path = f"/drained/{container['name']}"
    hook = lifecycle.get("preStop")
    if hook is None:
        lifecycle["preStop"] = {"httpGet": {"path": path, "port": AGENT_PORT, "scheme": "HTTP"}}
        return
    command = " ".join((hook.get("exec") or {}).get("command") or ())
    if (target := _target(container, "httpGet", hook.get("httpGet"))) is not None:
        _move(hook, "httpGet", f"{path}/{target}")
    elif hook.get("sleep") is not None:
        _move(hook, "sleep", f"{path}/sleep/{hook['sleep'].get('seconds') or 0}")
    elif re.fullmatch(sleep_command, command):
        _move(hook, "exec", f"{path}/sleep/{command.rpartition(' ')[2]}")


def _target(container: Object, field: str, action: Object | None) -> str | None:
    """Return `PROTOCOL/PORT/REST` for a call of one of the pod's ports; None if it stays."""
    if action is None or action.get("host"):
        return None
    port = action["port"]
    if isinstance(port, str):
        declared = container.get("ports") or ()
        port = next((one["containerPort"] for one in declared if one.get("name") == port), None)
    if port in (None, AGENT_PORT):
        return None
    if field == "tcpSocket":
        return f"tcp/{port}/"
    if field == "grpc":
        return f"grpc/{port}/{action.get('service') or ''}"
    scheme = "https" if action.get("scheme") == "HTTPS" else "http"
    return f"{scheme}/{port}/{(action.get('path') or '').removeprefix('/')}"


def _move(handler: Object, field: str, path: str) -> None:
    headers = handler[field].get("httpHeaders")
    if field != "httpGet":
        del handler[field]
    handler["httpGet"] = {"path": path, "port": AGENT_PORT, "scheme": "HTTP"}
    if headers:
        handler["httpGet"]["httpHeaders"] = headers


def agent_list(containers: Iterable[Object]) -> str:
    """Return the list of the requests that the agent answers for these containers."""
    lines = []
    for container in containers:
        probes = [container.get(f"{kind}Probe") or {} for kind in _PROBES]
        timeouts = [probe.get("timeoutSeconds") or 1 for probe in probes]
        for handler, timeout in zip([*probes, _hook(container)], [*timeouts, 0], strict=True):
            if (call := _agent_call(handler)) is not None:
                lines.append(f"{timeout} {call.get('path') or '/'}")
                headers = call.get("httpHeaders") or ()
                lines += [f" {one['name']}: {one.get('value') or ''}" for one in headers]
    return "\n".join(lines).replace("$", "$$")  # the kubelet expands $(NAME) and $$ in variables


def sleep_seconds(containers: Iterable[Object]) -> Iterator[int]:
    """Yield how long the preStop hooks of these containers slept before they were moved."""
    for container in containers:
        call = _agent_call(_hook(container)) or {}
        if found := _SLEEP_PATH.fullmatch(call.get("path") or ""):
            yield int(found[1])


def _hook(container: Object) -> Object:
    return (container.get("lifecycle") or {}).get("preStop") or {}


def _agent_call(handler: Object) -> Object | None:
    call: Object | None = handler.get("httpGet")
    return call if call is not None and call["port"] == AGENT_PORT else None
