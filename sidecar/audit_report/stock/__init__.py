"""The files with which an auditor verifies the folder of a report without Epochgate.

`verify.py` may import nothing but the standard library of Python 3.8. It shares no code with the
rest of Epochgate.
"""

from importlib import resources


def files() -> dict[str, bytes]:
    """Return the content of each file by its name in the folder of a report."""
    folder = resources.files(__name__)
    return {name: folder.joinpath(name).read_bytes() for name in ("VERIFY.md", "verify.py")}
