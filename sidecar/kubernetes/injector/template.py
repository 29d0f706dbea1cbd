"""Reads the pod template: deploy/helm/files/pod.yaml, with the values of the chart filled in."""

import re
from collections.abc import Mapping
from typing import Any, Literal

import msgspec

from sidecar.kubernetes.injector import manifest_yaml

Mode = Literal["redirect", "port"]
MODES: tuple[Mode, ...] = ("redirect", "port")
Object = dict[str, Any]

PLACEHOLDERS = (
    "service",
    "mode",
    "inbound",
    "transparent",
    "exclude",
    "ports",
    "probes",
    "drainDelay",
    "drainTimeout",
    "tokenKey",
    "tls",
    "tlsSecret",
)
_PLACEHOLDER = re.compile(r"\{([a-zA-Z]+)\}")


class _Part(msgspec.Struct, frozen=True, rename="camel", forbid_unknown_fields=True):
    """An unknown field may be a rule of a newer release, so it is an error."""


class ModeSettings(_Part, frozen=True):
    """What differs between the modes."""

    inbound: str
    transparent: str
    containers: tuple[Literal["intercept", "gate", "agent"], ...]


class Refusals(_Part, frozen=True):
    """The message for each kind of pod that cannot be gated."""

    service: str
    host_network: str
    shared_processes: str
    windows: str
    reserved_port: str
    exclude: str
    no_port: str
    protocol: str
    mesh_user: str
    low_port: str = ""


class WhenLimited(_Part, frozen=True):
    """The resources that the gate gets in a pod whose own containers have limits."""

    cpu_limit: str
    storage_limit: str
    storage_request: str


class Template(_Part, frozen=True):
    """What a pod gets. The comments in deploy/helm/files/pod.yaml explain each field.

    The template of an older chart lacks the fields that have a default, and so their rules.
    """

    labels: dict[str, str]
    annotations: dict[str, str]
    mesh_annotations: dict[str, str]
    mesh_proxies: dict[str, int]
    reserved_ports: tuple[int, ...]
    sleep_command: str
    exclude_pattern: str
    delay_seconds: int
    timeout_seconds: int
    exit_seconds: int
    modes: dict[Mode, ModeSettings]
    refusals: Refusals
    intercept: Object
    gate: Object
    agent: Object
    volumes: tuple[Object, ...]
    autoscaler_annotations: dict[str, str] = msgspec.field(default_factory=dict)
    when_limited: WhenLimited | None = None
    low_port_sysctl: str = ""

    @property
    def container_names(self) -> tuple[str, ...]:
        """The names of our containers."""
        return tuple(container["name"] for container in (self.intercept, self.gate, self.agent))


def load(text: str) -> Template:
    """Return the template in a YAML document.

    Raises:
        ValueError: The text is not a template that this version can apply.
    """
    return convert(manifest_yaml.load(text))


def convert(document: object) -> Template:
    """Return the template in a parsed document.

    Raises:
        ValueError: The document is not a template that this version can apply.
    """
    try:
        template = msgspec.convert(document, Template)
        _check(template)
        fill(document, dict.fromkeys(PLACEHOLDERS, ""))
    except (msgspec.ValidationError, re.error, ValueError) as error:
        raise ValueError(
            f"is not a pod template for this version of Epochgate ({error}); use the output of the "
            "Helm chart of the same version"
        ) from None
    return template


def _check(template: Template) -> None:
    re.compile(template.sleep_command)
    re.compile(template.exclude_pattern)
    if template.modes.keys() != set(MODES):
        raise ValueError("a mode is missing")
    for part in (template.intercept, template.gate, template.agent, *template.volumes):
        if not isinstance(part.get("name"), str):
            raise ValueError("a container or a volume has no name")  # noqa: TRY004, it is data


def fill(value: Any, values: Mapping[str, object]) -> Any:  # noqa: ANN401, any JSON value
    """Return a copy of a part of the template, with values in place of the placeholders.

    Raises:
        ValueError: A placeholder has no value.
    """
    if isinstance(value, dict):
        return {key: fill(item, values) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [fill(item, values) for item in value]
    placeholder = _PLACEHOLDER.fullmatch(value) if isinstance(value, str) else None
    if placeholder is None:
        return value
    if placeholder[1] not in values:
        raise ValueError(f"the placeholder {value} has no value")
    return values[placeholder[1]]
