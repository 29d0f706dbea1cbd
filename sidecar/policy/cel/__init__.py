"""Compile CEL text into the code that policies contain (`core/rules/expression`).

`library` calls the CEL library, which returns a checked syntax tree; `wire` and `tree` read this
tree; `translation` converts it to code, or refuses what is outside the supported subset;
`complaint` and `hint` explain errors. The library comes with the extra `policy`. It is needed where
policies are built, and not where they are evaluated.
"""

from sidecar.policy.cel.compiler import compile_expression
from sidecar.policy.cel.error import CelError

__all__ = ["CelError", "compile_expression"]
