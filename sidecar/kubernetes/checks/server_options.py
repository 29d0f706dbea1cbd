"""Find the options of servers that do not work together with the gate."""

import re

from sidecar.kubernetes.checks.pod_fields import Container, is_in_ranges, variables, words

RAY_WORKER_OPTIONS = "--min-worker-port=20000 --max-worker-port=28999"

_RAY_WORKER_PORTS = {"min": 10002, "max": 19999}  # the defaults of `ray start`
_ANY_PORT = range(32768, 61000)  # what Linux chooses from by default
_VLLM_STORE, _SGLANG_STORE = "VLLM_ENABLE_RESPONSES_API_STORE", "--enable-response-store"


def _command_line(container: Container) -> str:
    # KubeRay can pass its command in a variable, which a script of the user then runs.
    generated = variables(container).get("KUBERAY_GEN_RAY_START_CMD", "")
    return " ".join([*words(container), generated])


def response_store(container: Container) -> str:
    """Return the setting with which a server goes on generating after it has answered, if any."""
    line = _command_line(container)
    if _SGLANG_STORE in re.split(r"[\s;\"']", line):
        return _SGLANG_STORE
    values = re.findall(rf"\b{_VLLM_STORE}=[\"']?([^\s;\"']*)", line)
    value = values[-1] if values else variables(container).get(_VLLM_STORE, "0")
    # An empty value can come from a ConfigMap, and so may be anything.
    return "" if value.strip() == "0" else _VLLM_STORE


def gated_ray_worker_port(container: Container, excluded: list[str]) -> int | None:
    """Return a port that `ray start` gives to its workers although it is not excluded."""
    line = _command_line(container)
    if not re.search(r"\bray\s+start\b", line):
        return None
    given = dict(re.findall(r"--(min|max)-worker-port[=\s]+[\"']?([^\s;\"']+)", line))
    listed = re.search(r"--worker-port-list[=\s]+[\"']?([^\s;\"']+)", line)
    texts = listed[1].split(",") if listed else (_RAY_WORKER_PORTS | given).values()
    if not all(str(text).isdecimal() for text in texts):
        return None  # a script fills them in
    ports = [int(text) for text in texts]
    if not listed:
        first, last = ports
        ports = list(range(first, min(last or 65535, 65535) + 1) if first else _ANY_PORT)
    return next((port for port in ports if not is_in_ranges(port, excluded)), None)
