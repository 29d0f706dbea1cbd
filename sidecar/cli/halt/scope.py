"""Scopes of halts, written as `KIND[:NAME]`: parse them and say what they stop.

A halt with a misspelled name would stop nothing. So an impossible name is refused before anything
is signed. `known_names.py` compares a possible name with those that the fleet uses.
"""

import re
from typing import get_args

from sidecar import terminal
from sidecar.authority.signing.order_signer import ScopeKind
from sidecar.policy.manifests.manifest import NAME_RULE
from sidecar.terminal import CliError

KINDS: tuple[ScopeKind, ...] = get_args(ScopeKind)
KINDS_WITHOUT_NAME = ("global", "drill")  # kinds that name no part

_NAME = (re.compile(r"[a-z0-9][a-z0-9._-]{0,62}"), NAME_RULE)
_INSTANCE = (
    re.compile(r"[a-z0-9][a-z0-9._-]{0,62}-[0-9a-f]{16}"),
    "a service's name, - and 16 hex digits, as epochgate status shows it",
)
_VALUE = (
    re.compile(r"[\x21-\x2b\x2d-\x7e](?:[\x20-\x2b\x2d-\x7e]{0,254}[\x21-\x2b\x2d-\x7e])?"),
    "printable ASCII without commas, of at most 256 characters",
)
_VALUE_RULES = {
    "service": _NAME,
    "route": _NAME,
    "instance": _INSTANCE,
    "model": _VALUE,
    "tenant": _VALUE,
    "tool": _VALUE,
}
_EFFECTS = {
    "global": "every sidecar",
    "service": "every sidecar of service {}",
    "instance": "the sidecar {}",
    "route": "requests that take route {}",
    "model": "requests for model {}, and those whose model is unknown",
    "tool": "calls of tool {}, and requests whose tool is unknown",
    "tenant": "requests of tenant {}, and those whose tenant is unknown",
    "drill": "nothing",
}


def parse_scope(text: str) -> tuple[ScopeKind, str]:
    """Return the kind and the name of a scope like `global` or `route:chat`.

    Raises:
        CliError: the kind is unknown, or the name is impossible for the kind.
    """
    word, colon, value = text.partition(":")
    kind = next((kind for kind in KINDS if kind == word), None)
    if (
        kind is None
        or (kind == "global" and colon)
        or (kind not in KINDS_WITHOUT_NAME and not value)
    ):
        valid = ", ".join(kind if kind in KINDS_WITHOUT_NAME else f"{kind}:NAME" for kind in KINDS)
        raise CliError(f"--scope {text}: must be one of {valid}", terminal.USAGE)
    if kind in _VALUE_RULES:
        pattern, rule = _VALUE_RULES[kind]
        if not pattern.fullmatch(value):
            raise CliError(f"--scope {text}: the name must be {rule}", terminal.USAGE)
    return kind, value


def describe_effect(kind: ScopeKind, value: str) -> str:
    """Return what a halt with this scope stops, for people."""
    return _EFFECTS[kind].format(value)
