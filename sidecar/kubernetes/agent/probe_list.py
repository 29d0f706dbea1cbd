"""Reads the fixed list of the probes and hooks that the agent may send to the service.

The injector writes the list (rule 7 in `deploy/helm/files/pod.yaml`). Nothing that a client sends
to the agent becomes a part of a probe.
"""

import re
from collections.abc import Mapping
from typing import NamedTuple

PROBES = "EPOCHGATE_AGENT_PROBES"

_PORT_MAX = 65_535
_NAME = re.compile(r"/probe/[^/]+/[^/]+|/drained/[^/]+")
_LINE = re.compile(
    rf"(?P<timeout>[0-9]{{1,10}}) (?P<name>{_NAME.pattern})"
    r"(?:/sleep/[0-9]+|/(?P<protocol>https?|tcp|grpc)/(?P<port>[0-9]{1,5})(?P<path>/.*))?"
)
_HEADER = re.compile(r" ([!-9;-~]+): ([^\r\0]*)")


class Probe(NamedTuple):
    """What the kubelet would have sent to the service.

    Attributes:
        protocol: `http`, `https`, `tcp` or `grpc`.
        port: Port of the service.
        path: The request target. For gRPC, a slash and the name of the service.
        timeout_s: Time for the whole probe; 0 for a hook, which has no limit.
        headers: Names and values of the headers.
    """

    protocol: str
    port: int
    path: str
    timeout_s: int
    headers: tuple[tuple[str, str], ...] = ()


def name_in(target: str) -> str:
    """Return the start of a request target that names a probe or a hook, or an empty text."""
    found = _NAME.match(target)
    return found[0] if found else ""


def read(environment: Mapping[str, str]) -> dict[str, Probe]:
    """Return the probes and the containers' own hooks by their names.

    Raises:
        ValueError: The variable is invalid. The message names it.
    """
    probes: dict[str, Probe] = {}
    name = ""
    text = environment.get(PROBES, "")
    for number, line in enumerate(text.split("\n") if text else (), start=1):
        if name in probes and (header := _HEADER.fullmatch(line)):
            headers = (*probes[name].headers, (header[1], header[2]))
            probes[name] = probes[name]._replace(headers=headers)
            continue
        found = _LINE.fullmatch(line)
        if found is None or not 0 < int(found["port"] or 1) <= _PORT_MAX:
            # The line is not shown, because a header may contain a password.
            raise ValueError(f"{PROBES}: line {number} is neither a probe nor one of its headers")
        name = found["name"]
        if found["protocol"]:
            port, timeout_s = int(found["port"]), int(found["timeout"])
            probes[name] = Probe(found["protocol"], port, found["path"], timeout_s)
    return probes
