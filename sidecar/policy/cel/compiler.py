"""Compile the text of one expression.

The CEL library checks the text, `translation` converts it to code, and the check that every sidecar
makes is run on this code.
"""

import sys
from collections.abc import Mapping

from sidecar import terminal
from sidecar.core.rules.expression.checking import CodeError, check_code
from sidecar.core.rules.expression.value_types import Type
from sidecar.core.rules.policy_body import ExpressionBody
from sidecar.policy.cel import precompiled, tree
from sidecar.policy.cel.complaint import explain_complaint
from sidecar.policy.cel.error import CelError
from sidecar.policy.cel.hint import limit_hint
from sidecar.policy.cel.translation import RefusedError, Translation
from sidecar.policy.cel.tree import Checked
from sidecar.policy.cel.wire import WireError
from sidecar.runtime.host.installation import install_command

# cel-expr-python 0.1.4 has no wheel for newer versions of Python.
_TOO_NEW = " (if it is not found, use Python 3.14)" if sys.version_info >= (3, 15) else ""
UNREADABLE = "this version of the CEL library is not supported; install cel-expr-python 0.1.3"


def compile_expression(text: str, names: Mapping[str, Type]) -> tuple[ExpressionBody, Type]:
    """Return the signed form of an expression, and the type of its value.

    Args:
        text: The expression as written in a policy.
        names: The names that it can use, with their types: `environment.DECLARED` and variables.

    Raises:
        CelError: The expression is not valid; with the place and a hint.
        CliError: The extra `policy` is not installed, and no shipped policy has the expression.
    """
    try:
        from sidecar.policy.cel import library  # noqa: PLC0415  # an optional dependency
    except ModuleNotFoundError:
        if found := precompiled.find(text, names):
            return found
        raise terminal.CliError(
            f"`{' '.join(text.split())}`: compiling this expression needs the extra `policy` on "
            f"this machine, but not on sidecars{_TOO_NEW}; run: {install_command('policy')}",
            terminal.UNAVAILABLE,
        ) from None
    try:
        checked = tree.read(library.compile_text(text, names))
    except library.ComplaintError as complaint:
        raise explain_complaint(str(complaint), text, names) from None
    except WireError as error:
        raise terminal.CliError(f"{UNREADABLE} ({error})", terminal.UNAVAILABLE) from None
    translation = Translation(checked, names, library.to_nanoseconds)
    try:
        translation.node(checked.root)
        kind = check_code(translation.code, names).type
    except RefusedError as error:
        raise CelError(*_place(text, checked, error.id), error.text, error.hint) from None
    except CodeError as error:
        where = _place(text, checked, translation.ids[error.index])
        raise CelError(*where, error.text, limit_hint(error.text)) from None
    return ExpressionBody(code=translation.code, text=text), kind


def _place(text: str, checked: Checked, key: int) -> tuple[int, int]:
    """Return the line and column of a node."""
    before = text[: checked.places.get(key, 0)]
    return before.count("\n") + 1, len(before) - (before.rfind("\n") + 1) + 1
