"""Follow a file of kustomize as far as that is possible without running the program."""

import os
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Any

from sidecar.deployment.inventory import tables_at, text_at

FILE_NAMES = ("kustomization.yaml", "kustomization.yml", "Kustomization")
_UNDERSTOOD = (
    "apiVersion",
    "kind",
    "metadata",
    "namespace",
    "resources",
    "patches",
    "patchesStrategicMerge",
    "configMapGenerator",
    "secretGenerator",
    "generatorOptions",
    "replicas",
)
_PATCHED_KINDS = ("Deployment", "StatefulSet", "DaemonSet")
# The lists of a pod that a patch merges, and the key that identifies an entry.
_MERGE_KEYS = dict.fromkeys(("containers", "initContainers", "env", "volumes"), "name") | {
    "volumeMounts": "mountPath",
    "ports": "containerPort",
}


def resources(file: Path, value: dict[str, Any]) -> list[Path]:
    """Return the real paths of the files and folders that a kustomization lists."""
    return _paths(file.parent, value.get("resources"))


def patches(file: Path, value: dict[str, Any]) -> list[Path]:
    """Return the real paths of the patches of a kustomization, in the order of their use."""
    named = [patch.get("path") for patch in tables_at(value, "patches")]
    return _paths(file.parent, value.get("patchesStrategicMerge")) + _paths(file.parent, named)


def unknown_parts(file: Path, value: dict[str, Any], read: Collection[Path]) -> Iterator[str]:
    """Yield what keeps the check from knowing the result. `read` has the checked manifests."""
    yield from (f"has the key {key}" for key in value if key not in _UNDERSTOOD)
    if any(patch.keys() != {"path"} for patch in tables_at(value, "patches")):
        yield "has an entry of patches with other keys than path"
    for path in (*resources(file, value), *patches(file, value)):
        if path not in read:
            yield f"lists {os.path.relpath(path, file.parent)!r}, which is no file that was checked"


def is_patch_for(patch: dict[str, Any], base: dict[str, Any]) -> bool:
    """Return whether a patch is for this workload, and has no directive such as `$patch`."""
    names = {(text_at(one, "kind"), text_at(one, "metadata", "name")) for one in (patch, base)}
    return len(names) == 1 and base.get("kind") in _PATCHED_KINDS and "'$" not in repr(patch)


def merge(base: Any, patch: Any, key: str = "") -> Any:  # noqa: ANN401, any JSON value
    """Return a part of a workload after a strategic merge."""
    if isinstance(base, dict) and isinstance(patch, dict):
        return base | {name: merge(base.get(name), one, name) for name, one in patch.items()}
    if key in _MERGE_KEYS and isinstance(base, list) and isinstance(patch, list):
        old, new = (
            {str(one.get(_MERGE_KEYS[key])): one for one in entries if isinstance(one, dict)}
            for entries in (base, patch)
        )
        return list(merge(old, new).values())
    return patch


def _paths(folder: Path, names: object) -> list[Path]:
    texts = [name for name in names if isinstance(name, str)] if isinstance(names, list) else []
    return [Path(os.path.realpath(folder / name.replace("\0", "?"))) for name in texts]
