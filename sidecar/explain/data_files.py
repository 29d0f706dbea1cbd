"""Read the YAML files of this folder, which contain its texts."""

from pathlib import Path
from typing import Any

import yaml

from sidecar.runtime.config.as_written.yaml_limits import FAST_LOADER

FOLDER = Path(__file__).parent


def load(path: Path) -> Any:  # noqa: ANN401, each file has its own structure
    """Return the content of a file. It is a part of the package, so it needs no limits."""
    return yaml.load(path.read_text("utf-8"), FAST_LOADER)  # noqa: S506, the loader is a safe one
