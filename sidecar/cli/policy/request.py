"""Options that describe one request: by its parts, by a file, or by a test case.

The file has the form of `given` in a test case. Other options override what the file contains, so
one file can serve for many requests.
"""

from collections.abc import Callable, Mapping
from functools import wraps
from pathlib import Path
from typing import Any, TypeVar

import click

from sidecar import terminal
from sidecar.cli.options.common_options import EXISTING_FILE
from sidecar.core.rules import policy, routes
from sidecar.core.rules.policy import Policy
from sidecar.core.rules.routes import RouteTable
from sidecar.policy.manifests.case import KIND, read_fixture
from sidecar.policy.manifests.loader import load_policy, load_routes
from sidecar.policy.manifests.manifest import ManifestReader, ResourceError, suggest
from sidecar.policy.replay.fixture import Fixture
from sidecar.policy.testing import cases
from sidecar.runtime.config import yaml_document
from sidecar.runtime.config.problem import ConfigError
from sidecar.runtime.config.yaml_document import Items, Node, Scalar, Table
from sidecar.runtime.host import bounded_read, file_kind
from sidecar.runtime.host.file_kind import FileKind

F = TypeVar("F", bound=Callable[..., object])

_OPTION = "command line"  # the place that messages name

_OPTIONS = (
    click.option(
        "-f",
        "--file",
        type=EXISTING_FILE,
        help="YAML or JSON file that describes the request. It has the same fields as "
        "`given` in a test case. With --case, give a GatePolicyTest file instead.",
    ),
    click.option(
        "--case",
        metavar="NAME",
        help="Name of a test case in the file that you give with -f. The command uses the "
        "request of this test case.",
    ),
    click.option("--method", help="Method of the request.  [default: GET]"),
    click.option("--path", help="Path of the request, with its query.  [default: /]"),
    click.option(
        "-H",
        "--header",
        "headers",
        multiple=True,
        metavar="NAME: VALUE",
        help="Header of the request, such as 'x-tenant: acme'. Can be repeated. These "
        "headers replace all headers in the file that you give with -f.",
    ),
    click.option(
        "--set",
        "settings",
        multiple=True,
        metavar="KEY=VALUE",
        help="Set an attribute of the request or its context, such as request.model=m, "
        "epoch.age=2s or lease.quorum=1. Can be repeated.",
    ),
)


def options(command: F) -> F:
    """Add the options to a command, which gets their values as `described` for `read_request`."""

    @wraps(command)
    def call(**values: Any) -> object:  # noqa: ANN401, click's
        names = ("file", "case", "method", "path", "headers", "settings")
        described = {name: values.pop(name) for name in names}
        return command(described=described, **values)

    for option in reversed(_OPTIONS):
        call = option(call)
    return call  # type: ignore[return-value]


def read_request(described: Mapping[str, Any], table: RouteTable) -> Fixture:
    """Return the request that the options describe.

    Args:
        described: The values of the options, as `options` passes them.
        table: The route table, which names the headers for model, tenant and agent.

    Raises:
        ResourceError: with everything that is wrong with the request.
        CliError: The file has no test case of this name.
    """
    if described["case"] is not None:
        defaults = _case(described["file"], described["case"])
        tree: Node = _table({})
    else:
        defaults = Fixture()
        tree = _table({}) if described["file"] is None else _parsed(described["file"])
    reader = ManifestReader()
    fixture = read_fixture(reader, _merge(tree, _settings(described)), "given", defaults, table)
    reader.raise_problems()
    return fixture


def read_policy(file: Path) -> Policy:
    """Return the policy in a file, compiled as in a sidecar."""
    return policy.parse(load_policy(file))


def read_routes(file: Path) -> RouteTable:
    """Return the route table in a file, compiled as in a sidecar."""
    return routes.parse(load_routes(file))


def _case(file: Path | None, name: str) -> Fixture:
    suite = None if file is None else cases.load(file)
    if suite is None:
        raise click.UsageError(f"--case needs -f with a {KIND} file")
    for case in suite.cases:
        if case.name == name:
            return case.fixture
    similar = suggest(name, (case.name for case in suite.cases), listed=False)
    raise terminal.CliError(f"{file}: no test case is named {name!r}{similar}", terminal.BAD_DATA)


def _parsed(file: Path) -> Node:
    if found := file_kind.recognize(file):
        hint = (
            "; choose a test case with --case NAME"
            if found is FileKind.CASES
            else found.advice(file)
        )
        raise terminal.CliError(
            f"-f: {file}: is {found.title}, not a request{hint}", terminal.BAD_DATA
        )
    try:
        raw = bounded_read.CONFIGURATION.read(file)
        return yaml_document.parse(yaml_document.decode(raw, str(file)), str(file))
    except ConfigError as error:
        raise ResourceError(error.problems) from None


def _settings(described: Mapping[str, Any]) -> Table:
    values: dict[str, str] = {}
    for setting in described["settings"]:
        key, sign, value = setting.partition("=")
        if not sign:
            raise click.UsageError(f"--set {setting}: must be KEY=VALUE")
        values[key.strip()] = value
    for key in ("method", "path"):
        if described[key] is not None:
            values[f"request.{key}"] = described[key]
    tree = _table({})
    for key, value in values.items():
        tree = _merge(tree, _nested(key.split("."), Scalar(value, _OPTION)))
    if described["headers"]:
        lines = Items(tuple(_header(line) for line in described["headers"]), _OPTION)
        tree = _merge(tree, _nested(["request", "headers"], lines))
    return tree


def _header(line: str) -> Node:
    name, sign, value = line.partition(":")
    if not sign:
        raise click.UsageError(f"-H {line}: must be NAME: VALUE")
    return _table({"name": Scalar(name.strip(), _OPTION), "value": Scalar(value.strip(), _OPTION)})


def _nested(keys: list[str], value: Node) -> Table:
    for key in reversed(keys):
        value = _table({key: value})
    assert isinstance(value, Table)
    return value


def _table(items: dict[str, Node]) -> Table:
    return Table(items, dict.fromkeys(items, _OPTION), _OPTION)


def _merge(base: Node, overrides: Table) -> Table:
    """Return a tree in which the values of `overrides` replace those of `base`."""
    if not isinstance(base, Table):
        return overrides
    items, keys = dict(base.items), {**base.keys, **overrides.keys}
    for key, value in overrides.items.items():
        old = items.get(key)
        both = isinstance(value, Table) and isinstance(old, Table)
        items[key] = _merge(old, value) if both else value  # type: ignore[arg-type]
    return Table(items, keys, base.origin)
