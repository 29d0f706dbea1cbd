"""The files with which an auditor verifies the folder of a report without Epochgate.

`verify.py` is one file, joined from `formats.py` and `checks.py`. These two may import nothing but
each other and the standard library of Python 3.8. They share no code with the rest of Epochgate.
"""

import re
from importlib import resources

_PARTS = ("formats.py", "checks.py")
_HEAD = '''"""Verifies the audit report in this folder without Epochgate. See VERIFY.md."""

from __future__ import annotations

'''
_IMPORT = re.compile(r"^(?:import|from) (\w+)(?:[^(\n]*\([^)]*\))?.*\n", re.MULTILINE)


def files() -> dict[str, bytes]:
    """Return the content of each file by its name in the folder of a report."""
    return {"VERIFY.md": _read("VERIFY.md").encode(), "verify.py": _script().encode()}


def _script() -> str:
    imports, bodies = set[str](), []
    for text in map(_read, _PARTS):
        found = list(_IMPORT.finditer(text))
        imports |= {one[0] for one in found if one[1] not in ("__future__", "sidecar")}
        bodies.append(text[found[-1].end() :])
    ordered = sorted(imports, key=lambda line: (line.startswith("from"), line))
    return _HEAD + "".join(ordered) + "\n".join(bodies)


def _read(name: str) -> str:
    return resources.files(__name__).joinpath(name).read_text("utf-8")
