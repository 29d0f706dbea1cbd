"""Read a configuration from one YAML file and `EPOCHGATE_*` variables.

* All errors are reported at once, with the path and the origin of the value.
* Unknown keys are errors, so that a misspelled limit does not silently keep its default.
* Environment variables override the file. Quorum and lease times default to the trust document.
* Relative paths start at the folder of the file, not at the working directory.
* Passwords are read from separate files and never appear in a message.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Generic, TypeVar

from sidecar.runtime.config import sections, tls_keys, value, yaml_document
from sidecar.runtime.config.check import within_file
from sidecar.runtime.config.field import Field, Unit
from sidecar.runtime.config.keys import (
    API_VERSION,
    AUTHORITY,
    KINDS,
    NAME,
    PORTS_MAX,
    SIDECAR,
    TABLES,
)
from sidecar.runtime.config.problem import PROBLEMS_MAX, ConfigError, Problem, suggestion
from sidecar.runtime.config.roles import console
from sidecar.runtime.config.roles.console import CONSOLE, ConsoleConfig
from sidecar.runtime.config.roles.log_store import LOG_STORE, LogStoreConfig, make_config
from sidecar.runtime.config.sections import AuthorityConfig, PeerAddress, SidecarConfig, Sink
from sidecar.runtime.config.sources import pod_account, trust_defaults, variables
from sidecar.runtime.config.yaml_document import Items, Node, Scalar, Table
from sidecar.runtime.host import bounded_read, file_kind

_DEFAULT = "default"
SHOWN_MAX = 40  # characters of an invalid value in its error message
_MAY_HOLD_SECRETS = (Unit.URL, Unit.HTTP, Unit.TEXT)

C = TypeVar("C", SidecarConfig, AuthorityConfig, LogStoreConfig, ConsoleConfig)


@dataclass(frozen=True, slots=True)
class Setting:
    """One effective value: its path, its text as in a file, and its origin."""

    path: str
    value: str
    origin: str


@dataclass(frozen=True, slots=True)
class Loaded(Generic[C]):
    """A configuration that was read without errors.

    Attributes:
        config: The typed values.
        file: The path of the file.
        name: `metadata.name`.
        origins: All effective values with their origins, without passwords.
        warnings: Environment variables that are ignored although they resemble a key.
    """

    config: C
    file: Path
    name: str
    origins: tuple[Setting, ...]
    warnings: tuple[Problem, ...] = ()


def read_sidecar(
    path: Path, environment: Mapping[str, str], *, files: bool = True
) -> Loaded[SidecarConfig]:
    """Read a `SidecarConfig`.

    Args:
        path: The file.
        environment: Environment variables; only `EPOCHGATE_*` are used.
        files: Whether to check password, certificate and key files as well. Commands that only
            print settings must not fail while such a file is being replaced. With False, the
            trust document may be missing too; see `trust_defaults.UNKNOWN`.

    Raises:
        ConfigError: The configuration is invalid. The error contains all problems.
    """
    reader = _ConfigReader(path, SIDECAR, environment, files=files)
    return reader.result(_sidecar)


def read_authority(
    path: Path, environment: Mapping[str, str], *, files: bool = True
) -> Loaded[AuthorityConfig]:
    """Read an `AuthorityConfig`. The arguments are those of `read_sidecar()`."""
    reader = _ConfigReader(path, AUTHORITY, environment, files=files)
    return reader.result(_authority)


def read_log_store(path: Path, environment: Mapping[str, str]) -> Loaded[LogStoreConfig]:
    """Read a `LogStoreConfig`, but not its token. See `read_sidecar()` for the arguments."""
    return _ConfigReader(path, LOG_STORE, environment, files=False).result(make_config)


def read_console(
    path: Path, environment: Mapping[str, str], *, files: bool = True
) -> Loaded[ConsoleConfig]:
    """Read a `ConsoleConfig`, but not its token and certificate. See `read_sidecar()`."""
    return _ConfigReader(path, CONSOLE, environment, files=files).result(console.make_config)


def read_any(
    path: Path,
    environment: Mapping[str, str],
    *,
    files: bool = True,
    trust: Path | None = None,
    other_kinds: tuple[str, ...] = (),
) -> Loaded[SidecarConfig] | Loaded[AuthorityConfig]:
    """Read the kind of configuration that the file names; `trust` stands in for `trust.file`.

    The error for an unknown kind also lists `other_kinds`, which the caller reads itself.
    """
    root = _parse(path, SIDECAR, AUTHORITY, other_kinds=other_kinds)
    kind = root.items["kind"]
    if isinstance(kind, Scalar) and kind.text == AUTHORITY:
        return _ConfigReader(path, AUTHORITY, environment, trust, files=files).result(_authority)
    return _ConfigReader(path, SIDECAR, environment, trust, files=files).result(_sidecar)


class _ConfigReader:
    """Reads file and environment. The constructor raises ConfigError if there are errors."""

    def __init__(
        self,
        path: Path,
        kind: str,
        environment: Mapping[str, str],
        trust: Path | None = None,
        *,
        files: bool,
    ) -> None:
        self.path = path
        self.folder = path.absolute().parent
        self.files, self.environment = files, environment
        self.problems: list[Problem] = []
        self.origins: list[Setting] = []
        self.values: dict[str, Any] = {}
        self.name = _DEFAULT
        self.fields = {field.path: field for field in KINDS[kind]}
        root = _parse(path, kind)
        nodes = self._read_file(root)
        nodes |= variables.read(environment, KINDS[kind], self.problems)
        self.warnings = variables.find_misspelt(environment, KINDS[kind])
        for field in self.fields.values():
            self._read_field(field, nodes.get(field.path))
        self._set_audit_folder()
        left_out = [field for field in KINDS[kind] if field.from_trust and field.path not in nodes]
        signed = self._read_trust(left_out, trust or self.values.get("trust.file"))
        where = {setting.path: setting.origin for setting in self.origins}
        # If the signed quorum does not fit, `against_trust` reports the wrong number of peers.
        # Without `files`, no content of `trust.file` may make the configuration invalid.
        times = {key: number for key, number in signed.items() if key != "sync.quorum"}
        self.problems += within_file(self.values | (times if files or trust else {}), where)
        if self.problems:
            raise ConfigError([*self.problems, *self.warnings])
        self.values |= signed or {key.path: trust_defaults.UNKNOWN[key.path] for key in left_out}

    def result(self, make: Callable[[Mapping[str, Any]], C]) -> Loaded[C]:
        """Return what was read; `make` puts the values into their sections."""
        return Loaded(make(self.values), self.path, self.name, tuple(self.origins), self.warnings)

    def _read_trust(self, left_out: list[Field], file: Path | None) -> dict[str, int]:
        if not left_out or file is None:
            return {}
        try:
            signed = trust_defaults.read(file)
        except ValueError as error:
            if self.files:
                origin = next((s.origin for s in self.origins if s.path == "spec.trust.file"), "")
                self.problems.append(Problem("spec.trust.file", str(error), origin))
            return {}
        for field in left_out:
            self._add_origin(field, f"spec.{field.path}", signed[field.path], trust_defaults.ORIGIN)
        return {field.path: signed[field.path] for field in left_out}

    def _read_file(self, root: Table) -> dict[str, Node]:
        self._check_keys(root, "", ("apiVersion", "kind", "metadata", "spec"))
        self._check_constant(root, "apiVersion", API_VERSION)
        metadata = root.items.get("metadata")
        if isinstance(metadata, Table):
            self._check_keys(metadata, "metadata", ("name",))
            name = metadata.items.get("name")
            self.name = str(self._read_scalar(NAME, name, "metadata.name") if name else _DEFAULT)
        nodes: dict[str, Node] = {}
        spec = root.items.get("spec")
        if isinstance(spec, Table):
            self._walk(spec, "", nodes)
        else:
            self.problems.append(Problem("spec", "is missing", root.origin))
        return nodes

    def _check_constant(self, root: Table, key: str, wanted: str) -> None:
        node = root.items.get(key)
        if not isinstance(node, Scalar) or node.text != wanted:
            origin = root.origin if node is None else node.origin
            self.problems.append(Problem(key, f"must be {wanted!r}", origin))

    def _check_keys(self, node: Table, prefix: str, keys: tuple[str, ...]) -> None:
        for key in node.items:
            if key not in keys and len(self.problems) <= PROBLEMS_MAX:
                path = f"{prefix}.{key}" if prefix else key
                message = "unknown key" + suggestion(key, keys)
                self.problems.append(Problem(path, message, node.keys[key]))

    def _walk(self, node: Table, prefix: str, nodes: dict[str, Node]) -> None:
        depth = prefix.count(".") + 1 if prefix else 0
        inside = [path for path in self.fields if path.startswith(f"{prefix}." if prefix else "")]
        keys = tuple(dict.fromkeys(path.split(".")[depth] for path in inside))
        self._check_keys(node, f"spec.{prefix}" if prefix else "spec", keys)
        for key in keys:
            child = node.items.get(key)
            path = f"{prefix}.{key}" if prefix else key
            if child is None:
                continue
            if path in self.fields:
                nodes[path] = child
            elif isinstance(child, Table):
                self._walk(child, path, nodes)
            elif not (isinstance(child, Scalar) and child.text is None):
                self.problems.append(Problem(f"spec.{path}", "must be a section", child.origin))

    def _read_field(self, field: Field, node: Node | None) -> None:
        path = f"spec.{field.path}"
        if node is None:
            if field.required:
                self.problems.append(Problem(path, f"is required: {field.about}"))
            else:
                self.values[field.path] = field.default
                if field.default is not None:
                    self._add_origin(field, path, field.default, _DEFAULT)
        elif field.unit in TABLES:
            self.values[field.path] = self._read_tables(field, node, path)
        elif field.is_list:
            self.values[field.path] = self._read_list(field, node, path)
        else:
            read = self._read_scalar(field, node, path)
            if read is not None:
                self.values[field.path] = read
                self._add_origin(field, path, read, node.origin)

    def _add_origin(self, field: Field, path: str, read: object, origin: str) -> None:
        self.origins.append(Setting(path, field.show(read), origin))

    def _read_scalar(self, field: Field, node: Node, path: str) -> object | None:
        if not isinstance(node, Scalar) or not node.text:
            self.problems.append(Problem(path, "must have a single value", node.origin))
            return None
        try:
            return value.read(field, node.text, self.folder)
        except ValueError as error:
            shown = "" if field.unit in _MAY_HOLD_SECRETS else f" (got {node.text[:SHOWN_MAX]!r})"
            self.problems.append(Problem(path, f"{error}{shown}", node.origin))
            return None

    def _read_list(self, field: Field, node: Node, path: str) -> tuple[object, ...]:
        if not isinstance(node, Items) or len(node.items) > PORTS_MAX:
            is_ports = field.unit is Unit.PORTS
            what = "ports or ranges, such as [8000]" if is_ports else "values, such as [a, b]"
            message = f"must be a list of at most {PORTS_MAX} {what}"
            self.problems.append(Problem(path, message, node.origin))
            return ()
        read = [
            self._read_scalar(field, item, f"{path}[{index}]")
            for index, item in enumerate(node.items)
        ]
        valid = tuple(item for item in read if item is not None)
        self._add_origin(field, path, valid, node.origin)
        return valid

    def _read_tables(self, field: Field, node: Node, path: str) -> tuple[object, ...] | None:
        _, least, most = TABLES[field.unit]
        if not isinstance(node, Items) or not least <= len(node.items) <= most:
            message = f"must be a list of {least} to {most} {field.unit.value}"
            if field.unit is Unit.HEADERS:  # other programs take them as keys and values
                message += ", such as [{name: X-Scope-OrgID, value: team-a}]"
            self.problems.append(Problem(path, message, node.origin))
            return None
        read = [self._read_table(field, item, f"{path}[{i}]") for i, item in enumerate(node.items)]
        if not read:
            self._add_origin(field, path, (), node.origin)
        whole = tuple(item for item in read if item is not None)
        return whole if len(whole) == len(read) else None

    def _read_table(self, field: Field, node: Node, path: str) -> object | None:
        keys, _, _ = TABLES[field.unit]
        if not isinstance(node, Table):
            wanted = " and ".join(key.path for key in keys if key.required)
            self.problems.append(Problem(path, f"must be an object with {wanted}", node.origin))
            return None
        before = len(self.problems)
        self._check_keys(node, path, tuple(key.path for key in keys))
        values: dict[str, Any] = {}
        for key in keys:
            item = node.items.get(key.path)
            inner = f"{path}.{key.path}"
            if item is not None:
                values[key.path] = self._read_entry_value(key, item, inner)
            elif key.required:
                self.problems.append(Problem(inner, f"is required: {key.about}", node.origin))
        if len(self.problems) > before:
            return None
        try:
            made = value.MAKERS[field.unit](values)
            if isinstance(made, PeerAddress | Sink):
                made = pod_account.apply(made, self.values, self.environment, files=self.files)
            if self.files and isinstance(made, PeerAddress | Sink):
                made = value.check_files(made)
        except ValueError as error:
            self.problems.append(Problem(path, str(error), node.origin))
            return None
        return made

    def _read_entry_value(self, key: Field, node: Node, path: str) -> object | None:
        if key.unit in TABLES:
            return self._read_tables(key, node, path)
        read = self._read_scalar(key, node, path)
        if isinstance(node, Scalar) and read is not None:
            shown = value.show_entry(key, node.text or "", read)
            self.origins.append(Setting(path, shown, node.origin))
        return read

    def _set_audit_folder(self) -> None:
        state = self.values.get("state.dir")
        if "audit.dir" in self.fields and self.values.get("audit.dir") is None and state:
            self.values["audit.dir"] = state / "audit"
            self._add_origin(self.fields["audit.dir"], "spec.audit.dir", state / "audit", _DEFAULT)


def _parse(path: Path, *kinds: str, other_kinds: tuple[str, ...] = ()) -> Table:
    if other := file_kind.mismatch(path, *(file_kind.BY_NAME[kind] for kind in kinds)):
        raise ConfigError([Problem("", other, str(path))])
    try:
        raw = bounded_read.CONFIGURATION.read(path)
    except (OSError, ValueError) as error:
        why = error.strerror if isinstance(error, OSError) else error
        raise ConfigError([Problem("", f"cannot be read: {why}", str(path))]) from None
    root = yaml_document.parse(yaml_document.decode(raw, str(path)), str(path))
    if not isinstance(root, Table):
        raise ConfigError([Problem("", "must contain keys and values", root.origin)])
    # Without the right kind, errors about the other keys would only mislead.
    kind = root.items.get("kind", root)
    if not isinstance(kind, Scalar) or kind.text not in kinds:
        *first, last = map(repr, (*kinds, *other_kinds))
        problem = f"must be {', '.join(first)} or {last}" if first else f"must be {last}"
        raise ConfigError([Problem("kind", problem, kind.origin)])
    return root


def _section(values: Mapping[str, Any], kind: str, prefix: str) -> dict[str, Any]:
    return {
        field.attribute: values[field.path]
        for field in KINDS[kind]
        if field.path.startswith(f"{prefix}.")
    }


def _sidecar(values: Mapping[str, Any]) -> SidecarConfig:
    return SidecarConfig(
        service=values["service"],
        region=values["region"],
        trust_file=values["trust.file"],
        state_dir=values["state.dir"],
        status=values["listen.status"],
        sync=sections.Sync(**_section(values, SIDECAR, "sync")),
        proxy=sections.Proxy(
            inbound=values["listen.inbound"],
            upstream=values["listen.upstream"],
            transparent=values["listen.transparent"],
            limits=sections.Limits(**_section(values, SIDECAR, "limits")),
            timeouts=sections.Timeouts(**_section(values, SIDECAR, "timeouts")),
            half_close=values["listen.halfClose"],
            forwarded_for=values["listen.forwardedFor"],
            upstream_keep_alive_ms=values["upstreamKeepAlive"],
            warm_connections=values["warmConnections"],
            body_dir=values["state.dir"],
            body_reserve_bytes=3 * values["audit.segmentSize"],
            mirror=values["listen.mirror"],
            authz_http=values.get("listen.authz.http"),
            authz_grpc=values.get("listen.authz.grpc"),
            records_traceparent=any(not sink.copies_log for sink in values["audit.sinks"]),
            tls=tls_keys.read_inbound(values),
            upstream_tls=tls_keys.read_upstream(values),
        ),
        audit=sections.Audit(**_section(values, SIDECAR, "audit")),
        drain=sections.Drain(**_section(values, SIDECAR, "drain")),
        intercept=sections.Intercept(**_section(values, SIDECAR, "intercept")),
        integrity=sections.Integrity(**_section(values, SIDECAR, "integrity")),
        fence_key_file=values["fence.keyFile"],
        parent_key_file=values["parent.keyFile"],
        workers=values["workers"],
        log_level=values["log.level"],
    )


def _authority(values: Mapping[str, Any]) -> AuthorityConfig:
    return AuthorityConfig(
        trust_file=values["trust.file"],
        state_dir=values["state.dir"],
        beat_key_file=values["keys.beat"],
        peers=values["peers"],
        beat=sections.Beat(**_section(values, AUTHORITY, "beat")),
        status=values["listen.status"],
        witness_key_file=values["keys.witness"],
        log_key_file=values["keys.log"],
        public=values["listen.public"],
        tls=tls_keys.read_server(values),
        log_level=values["log.level"],
    )
