"""Reads the configuration file of the injector, which the Helm chart writes."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from sidecar.runtime.config import units, yaml_document
from sidecar.runtime.config.credential_files import ServerTlsFiles
from sidecar.runtime.config.problem import ConfigError, Problem, suggestion
from sidecar.runtime.config.sections import Address
from sidecar.runtime.config.yaml_document import Node, Scalar, Table
from sidecar.runtime.host import bounded_read

KIND = "InjectorConfig"

# Key -> what converts its text, and its default. A key without a default is required.
_KEYS: dict[str, tuple[Callable[[str], Any], str | None]] = {
    "template": (Path, None),
    "listen.webhook": (units.address, "0.0.0.0:17443"),
    "listen.status": (units.address, "0.0.0.0:17011"),
    "tls.certFile": (Path, None),
    "tls.keyFile": (Path, None),
    "drain.delay": (units.duration, "5s"),
}


@dataclass(frozen=True, slots=True)
class InjectorConfig:
    """The settings of an injector.

    Attributes:
        template: The file with the rendered pod template.
        webhook: Where the API server sends its requests.
        status: Where probes and metrics are served.
        tls: The certificate and the key of the webhook.
        drain_delay_ms: How long the injector goes on serving after SIGTERM.
    """

    template: Path
    webhook: Address
    status: Address
    tls: ServerTlsFiles
    drain_delay_ms: int


def read(path: Path, environment: Mapping[str, str]) -> InjectorConfig:
    """Return the settings in a file. Variables such as EPOCHGATE_LISTEN__STATUS override it.

    Raises:
        ConfigError: The file cannot be read or is invalid.
    """
    written = dict(_settings(_spec(path), ""))
    problems = [
        Problem(f"spec.{key}", f"is unknown{suggestion(key, list(_KEYS))}", node.origin)
        for key, node in written.items()
        if key not in _KEYS
    ]
    values: dict[str, Any] = {}
    for key, (convert, default) in _KEYS.items():
        variable = "EPOCHGATE_" + key.upper().replace(".", "__")
        node = written.get(key, Scalar(default, str(path)))
        if variable in environment:
            node = Scalar(environment[variable], variable)
        if not isinstance(node, Scalar) or not node.text:
            problems.append(Problem(f"spec.{key}", "needs a single value", node.origin))
            continue
        try:
            values[key] = convert(node.text)
        except ValueError as error:
            problems.append(Problem(f"spec.{key}", str(error), node.origin))
    if problems:
        raise ConfigError(problems)
    folder = path.parent
    return InjectorConfig(
        template=folder / values["template"],
        webhook=values["listen.webhook"],
        status=values["listen.status"],
        tls=ServerTlsFiles(folder / values["tls.certFile"], folder / values["tls.keyFile"]),
        drain_delay_ms=values["drain.delay"],
    )


def _spec(path: Path) -> Table:
    try:
        raw = bounded_read.CONFIGURATION.read(path)
    except OSError as error:
        raise ConfigError([Problem("", f"cannot be read: {error.strerror}", str(path))]) from None
    document = yaml_document.parse(yaml_document.decode(raw, str(path)), str(path))
    items = document.items if isinstance(document, Table) else {}
    kind, spec = items.get("kind"), items.get("spec")
    if not isinstance(kind, Scalar) or kind.text != KIND:
        raise ConfigError([Problem("kind", f"must be {KIND}", (kind or document).origin)])
    if not isinstance(spec, Table):
        raise ConfigError([Problem("spec", "must have keys and values", document.origin)])
    return spec


def _settings(table: Table, prefix: str) -> Iterator[tuple[str, Node]]:
    for key, node in table.items.items():
        if isinstance(node, Table):
            yield from _settings(node, f"{prefix}{key}.")
        else:
            yield prefix + key, node
