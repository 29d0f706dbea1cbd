"""Find the manifests in folders that also contain other files."""

from collections.abc import Sequence
from pathlib import Path

from sidecar.policy.manifests import manifest
from sidecar.policy.manifests.manifest import ResourceError
from sidecar.runtime.config.problem import Problem
from sidecar.runtime.config.yaml_document import Scalar, Table
from sidecar.runtime.host import file_kind

_SUFFIXES = (".yaml", ".yml")
_GROUP = "epochgate.io/"
_SKIPPED_FOLDER = "invalid"  # contains examples of mistakes
_APPLE_DOUBLE = "._"  # macOS puts such a file beside each file in archives and on shared disks


def find(places: Sequence[Path], kinds: Sequence[str]) -> list[Path]:
    """Return the places that are files, and the manifests of these kinds in the other places.

    Files that are not YAML or have a misspelt kind are returned too, so that they are reported.
    """
    return [
        file for place in places for file in (_below(place, kinds) if place.is_dir() else [place])
    ]


def find_some(places: Sequence[Path], kinds: Sequence[str]) -> list[Path]:
    """Return the same files as `find`, or raise ResourceError if there are none."""
    files = find(places, kinds)
    if not files:
        problem = f"contains no .yaml or .yml file of kind {' or '.join(kinds)}"
        raise ResourceError([Problem("", problem, str(place)) for place in places])
    return files


def _below(folder: Path, kinds: Sequence[str]) -> list[Path]:
    return [
        file
        for file in sorted(folder.rglob("*"))
        if file.suffix.lower() in _SUFFIXES
        and not file.name.startswith(_APPLE_DOUBLE)
        and _SKIPPED_FOLDER not in file.relative_to(folder).parts
        and file.is_file()
        and _may_be(file, kinds)
    ]


def _may_be(file: Path, kinds: Sequence[str]) -> bool:
    found = file_kind.recognize(file)
    if found in file_kind.YAML_KINDS:
        return found in (file_kind.BY_NAME[kind] for kind in kinds)
    try:
        kind, root, _ = manifest.parse(file, manifest.read_file(file))
    except ResourceError:
        return True
    if kind in file_kind.BY_NAME:
        return kind in kinds
    version = root.items.get("apiVersion") if isinstance(root, Table) else None
    return isinstance(version, Scalar) and (version.text or "").startswith(_GROUP)


def unknown_kind(file: Path) -> Problem:
    """Return the problem of a manifest that `find` has returned because its kind is misspelt."""
    kind, root, _ = manifest.parse(file, manifest.read_file(file))
    node = root.items.get("kind") if isinstance(root, Table) else None
    if node is None:
        return Problem("kind", "is missing", str(file))
    known = [name for name in file_kind.BY_NAME if name.isalpha()]
    return Problem("kind", f"{kind[:64]!r} is unknown{manifest.suggest(kind, known)}", node.origin)
