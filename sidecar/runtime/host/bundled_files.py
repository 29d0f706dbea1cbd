"""Find the policies, deployment files and documentation that come with Epochgate.

A wheel installs them into `epochgate_files`, beside the package. They are not inside it, because
the scripts among them would then change the code digest.
"""

from pathlib import Path

_PACKAGE = Path(__file__).resolve().parents[2]
_INSTALLED = _PACKAGE.parent / "epochgate_files"


def path(name: str) -> Path:
    """Return where a file or folder is on this machine.

    Args:
        name: Its path in the repository, such as `policies/openai.yaml`.
    """
    if _INSTALLED.is_dir() and not Path(name).is_relative_to(_PACKAGE.name):
        return _INSTALLED / name
    return _PACKAGE.parent / name
