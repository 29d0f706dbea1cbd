"""Which options of which commands come from the context.

The values become click's defaults, so commands need not know about contexts. A command line that
leaves nothing to fill in does not look for a context.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from click.core import ParameterSource

from sidecar import terminal
from sidecar.cli.context import folder
from sidecar.cli.context.folder import SigningRole
from sidecar.cli.output.next_command import (
    CONTEXT_DOMAIN,
    CONTEXT_KEYS,
    CONTEXT_OPTION,
    KUBE_CONTEXT,
)

if TYPE_CHECKING:
    from sidecar.cli.context.values import Values


@dataclass(frozen=True, slots=True)
class Default:
    """A value that a context gives to an option or argument that the user has left out.

    Attributes:
        option: The option, or the name of the argument.
        value: Returns the value, or None.
        unless: Options with which the user has chosen another source.
        only_with: If not empty, the value is needed only together with one of these options.
        only_for: If set, the value is needed only if a word of the command line has this form.
    """

    option: str
    value: Callable[["Values"], object]
    unless: tuple[str, ...] = ()
    only_with: tuple[str, ...] = ()
    only_for: re.Pattern[str] | None = None

    def applies(self, typed: frozenset[str], words: Sequence[str] = ()) -> bool:
        """Return whether the value is needed, given the options and words that the user typed."""
        if self.only_for is not None and not any(map(self.only_for.fullmatch, words)):
            return False
        is_wanted = not self.only_with or not typed.isdisjoint(self.only_with)
        return is_wanted and typed.isdisjoint((self.option, *self.unless))


def _keys(role: SigningRole, *unless: str) -> Default:
    return Default("--key", lambda values: values.keys(role), unless)


DECISION_ID = re.compile(r"[0-9a-fA-F]{16}-[0-9]{1,19}")

_AUTHORITY = Default("--config", lambda values: values.authority_file, unless=("--peer",))
_SIDECAR = Default("--config", lambda values: values.sidecar_file, unless=("--state",))
_TRUST = Default("--trust", lambda values: values.trust_file, unless=("--config",))
_AUDIT = Default("folder", lambda values: values.audit_folder)
_LOGS = Default("logs", lambda values: values.audit_folders)
_DIGEST_KEY = Default("--digest-key", lambda values: values.digest_key_files)
_PEERS = (_AUTHORITY, replace(_TRUST, only_with=("--peer", "file")))
# With --trust alone, a draft is written without the peers.
_DRAFT = (replace(_AUTHORITY, unless=("--peer", "--trust")), _PEERS[1])
_NEW_KEYS = Default("--out-keys", lambda values: values.new_keys_folder, only_with=("--generate",))
_GOVERNANCE = (
    replace(_AUTHORITY, unless=("--trust", "--dir")),
    replace(_TRUST, only_with=("--dir",)),
    Default("--url", lambda values: values.public_url, unless=("--dir", "--config")),
)
# For `governance_options`. A user who names a trust document may be looking at another fleet.
_RECORDS_OF_AUTHORITY = (
    Default("--governance", lambda values: values.governance_folders, unless=("--trust",)),
    replace(_TRUST, unless=()),
)

DEFAULTS: Mapping[str, Sequence[Default]] = {
    "check": (
        replace(_AUTHORITY, unless=("--peer", "--manifests", "--cluster")),
        _PEERS[1],
        # Reading the context is enough: `kubectl.chosen_context` then finds its cluster.
        Default("--kube-context", lambda _values: None, only_with=("--cluster",)),
        replace(
            _SIDECAR, option="--sidecar", unless=("--config", "--peer", "--manifests", "--cluster")
        ),
    ),
    # The configuration is needed unless both addresses are given.
    "bench": (replace(_SIDECAR, unless=("--gated",)), replace(_SIDECAR, unless=("--direct",))),
    "status": (
        Default("--url", lambda values: values.status_url, unless=("--fleet",)),
        replace(_AUTHORITY, only_with=("--fleet",)),
    ),
    "explain": (
        Default("--url", lambda values: values.status_url, only_with=("--now",)),
        replace(_LOGS, option="--audit", only_for=DECISION_ID),
        replace(_TRUST, unless=(), only_for=DECISION_ID),
    ),
    **dict.fromkeys(("halt", "halt-check"), (*_PEERS, _keys("halt"))),
    "clear": (*_PEERS, _keys("resume", "--draft")),
    **dict.fromkeys(
        ("epoch issue", "epoch renew", "epoch rollback"),
        (*_PEERS, _keys("epoch", "--dry-run", "--draft")),
    ),
    "sign": (_TRUST,),
    "publish": _PEERS,
    **dict.fromkeys(
        ("halts", "wait", "epoch show", "epoch history", "policy publish", "trust publish"), _PEERS
    ),
    "peers accounts": (_AUTHORITY,),
    "peers repair": _PEERS,
    "cluster drop-shared": _PEERS,
    "epoch plan": _PEERS,
    "epoch verify": (_TRUST,),
    **dict.fromkeys(
        ("trust add-key", "trust revoke", "trust set", "trust set-threshold", "trust renew"), _DRAFT
    ),
    "trust set-holder": _DRAFT,
    "trust rotate": (*_DRAFT, _NEW_KEYS),
    "trust sign": (
        replace(_AUTHORITY, unless=("--peer", "--previous")),
        replace(_TRUST, option="--previous"),
        _keys("root", "--merge"),
    ),
    **dict.fromkeys(("trust show", "trust export"), (replace(_TRUST, option="file"),)),
    "audit tail": (_AUDIT,),
    "audit verify": (
        _LOGS,
        # For logs that the user names, the authority's records are read only for a period.
        *(replace(one, unless=(*one.unless, "logs")) for one in _RECORDS_OF_AUTHORITY),
        *(replace(one, only_with=("--since", "--until")) for one in _RECORDS_OF_AUTHORITY),
        replace(_TRUST, only_with=("--governance",)),
    ),
    # The list is that of one service, so the permits of other services would be differences.
    "audit compare": (replace(_AUDIT, option="logs"), *_RECORDS_OF_AUTHORITY),
    **dict.fromkeys(
        ("audit query", "audit stats"),
        (
            replace(_LOGS, option="folders"),
            replace(_DIGEST_KEY, only_with=("--subject", "--tenant")),
        ),
    ),
    "audit report": (
        replace(_LOGS, unless=("--verify",)),
        replace(_RECORDS_OF_AUTHORITY[0], unless=("--trust", "--verify")),
        _RECORDS_OF_AUTHORITY[1],
        replace(_DIGEST_KEY, only_with=("--subject",)),
    ),
    "audit digest": (_DIGEST_KEY,),
    "audit prune": (_SIDECAR,),
    "audit lineage": (replace(_LOGS, option="folders"),),
    "audit tlog-policy": (_AUDIT, _TRUST),
    "policy diff": (
        replace(_AUTHORITY, only_with=("--for",)),
        replace(_TRUST, only_with=("--peer",)),
    ),
    "policy replay": (
        replace(_AUDIT, option="--audit", unless=("--access-log",)),
        replace(_AUTHORITY, only_with=("--for", "--as-signed")),
        replace(_TRUST, only_with=("--peer",)),
    ),
    "policy show": _PEERS,
    **dict.fromkeys(
        ("proof get", "audit prove"),
        (replace(_AUTHORITY, only_with=("--with-policy",)), replace(_TRUST, only_with=("--peer",))),
    ),
    **dict.fromkeys(("governance log", "governance verify"), _GOVERNANCE),
    **dict.fromkeys(("governance export", "governance recover"), _PEERS),
    "governance instances": _RECORDS_OF_AUTHORITY,
    **dict.fromkeys(
        ("evidence", "measure", "intercept print", "intercept install", "intercept check"),
        (_SIDECAR,),
    ),
    "up": (),  # it creates its context
}


def remember(running: click.Context, named: Path | None) -> None:
    """Keep the value of --context, which may stand before or after the command."""
    if named is not None:
        running.meta[CONTEXT_OPTION] = named


_OPTION = click.Option(
    ["--context"],
    type=click.Path(path_type=Path),
    metavar="FOLDER",
    expose_value=False,
    callback=lambda running, _option, named: remember(running, named),
    help="Folder with the context, which names the peers, the trust document and the keys.  "
    f"[default: {folder.VARIABLE}, or the nearest {folder.NAME}]",
)


def add_option(name: str, command: click.Command) -> None:
    """Add --context to a command, if it uses a context."""
    if name in DEFAULTS and _OPTION not in command.params:
        command.params.append(_OPTION)


def default_map(
    root: click.Context, name: str, command: click.Command, arguments: Sequence[str]
) -> dict[str, Any]:
    """Return click's `default_map` for a command line, and say which context it comes from.

    Args:
        root: Click's context of the program.
        name: The words of the command so far.
        command: The command or group with this name.
        arguments: The rest of the command line.
    """
    if isinstance(command, click.Group):
        word, *rest = arguments or [""]
        inner = command.get_command(root, word)
        return {} if inner is None else {word: default_map(root, f"{name} {word}", inner, rest)}
    if not DEFAULTS.get(name):
        return {}
    trial = command.make_context(name, list(arguments), root, resilient_parsing=True)
    parameters = {option: one for one in command.get_params(trial) for option in one.opts}
    typed = frozenset(
        option
        for option, one in parameters.items()
        if trial.get_parameter_source(one.name or "") is ParameterSource.COMMANDLINE
    )
    needed = [default for default in DEFAULTS[name] if default.applies(typed, arguments)]
    if "--help" in typed or not needed:
        return {}
    return {
        one.name or "": [value] if _is_list(one) and not isinstance(value, list) else value
        for option, value in _read_values(root, needed).items()
        for one in (parameters[option],)
    }


def _is_list(parameter: click.Parameter) -> bool:
    return parameter.multiple or parameter.nargs != 1


def use(running: click.Context, context: folder.Context) -> "Values":
    """Return the values of a context, and tell the command its cluster, domain and keys."""
    from sidecar.cli.context.values import Values  # noqa: PLC0415, it takes long to import

    values = Values(context)
    running.meta[KUBE_CONTEXT] = context.settings.kube_context
    running.meta[CONTEXT_DOMAIN] = lambda: values.domain
    running.meta[CONTEXT_KEYS] = lambda role: len(values.keys(role))
    return values


def _read_values(root: click.Context, needed: Sequence[Default]) -> dict[str, object]:
    found = folder.locate(root.meta.get(CONTEXT_OPTION))
    if found is None:
        return {}
    context = folder.read(found)
    values = use(root, context)
    terminal.print_text(f"context: {context.folder}", err=True)
    return {default.option: value for default in needed if (value := default.value(values))}
