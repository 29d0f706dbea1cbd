"""Find the files of an epoch among the versions that Git has of a folder.

The epoch names its files by digest, so it does not matter who has written a commit.
"""

import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from msgspec import UNSET

from sidecar.authority.signing.epoch_plan import DENY_ALL_PLAN, NO_ENTRIES, ServiceEntries
from sidecar.cli.epoch.plan.wanted_files import SERVICES, WantedFiles
from sidecar.core import canonical
from sidecar.core.objects import services
from sidecar.core.objects.epoch import Predicate
from sidecar.core.reason import ProtocolError
from sidecar.deployment.scaffold.policies import POLICY_FILE, ROUTES_FILE
from sidecar.policy.manifests import loader
from sidecar.policy.manifests.manifest import ResourceError

COMMITS_MAX = 200
FILE_MAX_BYTES = 4 * 1024 * 1024
TIMEOUT_S = 30

_OF_SERVICE = re.compile(rf"{SERVICES}/([^/]+)/({POLICY_FILE}|{ROUTES_FILE})")
_LINK_MODE = "120000"


def find_files(
    folder: Path, present: WantedFiles, predicate: Predicate
) -> tuple[bytes, bytes, ServiceEntries] | None:
    """Return the policy, the routes and the entries of an epoch, or None if one is not found."""
    blobs = {canonical.digest(raw): raw for raw in DENY_ALL_PLAN.blobs}
    entries = NO_ENTRIES if predicate.services is UNSET else None
    default = predicate.policy.sha256, predicate.routes.sha256
    for version in _versions(folder, present):
        blobs |= {canonical.digest(raw): raw for raw in (version.policy, version.routes)}
        with suppress(ProtocolError):  # a folder whose name no service can have
            own = version.entries(NO_ENTRIES)
            if services.encode(own.by_service)[0] == predicate.services:
                entries = own
        if entries is not None and blobs.keys() >= set(default):
            return blobs[default[0]], blobs[default[1]], entries
    return None


def is_shallow(folder: Path) -> bool:
    """Return whether the folder is in a clone that lacks older commits."""
    return _git(folder, "rev-parse", "--is-shallow-repository").strip() == b"true"


def _versions(folder: Path, present: WantedFiles) -> Iterator[WantedFiles]:
    """Yield the present files, and then those of each commit, the newest first."""
    yield present
    built: dict[tuple[str, str], bytes | None] = {}
    # A rollout can name any file, so all commits count that change one in this format.
    paths = ("*.yaml", "*.yml")
    commits = _git(folder, "rev-list", "--all", "--full-history", f"-{COMMITS_MAX}", "--", *paths)
    for commit in commits.decode().split():
        tree = _Tree(folder, commit, built)
        names = {found[1] for path in tree.files if (found := _OF_SERVICE.fullmatch(path))}
        by_service = {name: tree.build_both(f"{SERVICES}/{name}/") for name in names}
        policy, routes = tree.build_both("")
        yield WantedFiles(policy or b"", routes or b"", by_service)


class _Tree:
    """The files of a folder in one commit.

    Args:
        folder: The folder, in a clone.
        commit: The commit.
        built: Git's name of a content and the name of its file -> canonical bytes, for all commits.
    """

    def __init__(
        self, folder: Path, commit: str, built: dict[tuple[str, str], bytes | None]
    ) -> None:
        self._folder, self._built = folder, built
        self.files: dict[str, tuple[str, bool]] = {}  # path -> Git's name, and whether it is a link
        for line in _git(folder, "ls-tree", "-rlz", commit).split(b"\0")[:-1]:
            about, _, path = os.fsdecode(line).partition("\t")
            mode, kind, git_id, size = about.split()
            if kind == "blob" and int(size) <= FILE_MAX_BYTES:
                self.files[path] = git_id, mode == _LINK_MODE

    def build_both(self, prefix: str) -> tuple[bytes | None, bytes | None]:
        """Return the policy and the routes in a folder; None for a missing or wrong file."""
        return self._build(prefix, POLICY_FILE), self._build(prefix, ROUTES_FILE)

    def _build(self, prefix: str, name: str) -> bytes | None:
        git_id = self._find(prefix + name)
        if git_id is None or (git_id, name) in self._built:
            return None if git_id is None else self._built[git_id, name]
        with tempfile.TemporaryDirectory() as scratch:
            file, named = Path(scratch, "file", name), Path(scratch, POLICY_FILE)

            def find(path: Path) -> Path:
                other = self._find(prefix + os.path.relpath(path, file.parent))
                named.write_bytes(self._read(other) if other else b"")
                return named

            file.parent.mkdir()
            file.write_bytes(self._read(git_id))
            raw = None
            with suppress(ResourceError, ProtocolError):  # no epoch can have had such a file
                is_policy = name == POLICY_FILE
                raw = loader.load_policy(file, find) if is_policy else loader.load_routes(file)
            if not named.exists():  # otherwise, the result depends on a second file
                self._built[git_id, name] = raw
            return raw

    def _find(self, path: str) -> str | None:
        """Return Git's name of a file, which may be a link to another one."""
        git_id, is_link = self.files.get(os.path.normpath(path), (None, False))
        if git_id is not None and is_link:
            target = Path(path).parent / os.fsdecode(self._read(git_id))
            git_id, _ = self.files.get(os.path.normpath(target), (None, False))
        return git_id

    def _read(self, git_id: str) -> bytes:
        return _git(self._folder, "cat-file", "blob", git_id)


def _git(folder: Path, *words: str) -> bytes:
    """Return the output of Git, or nothing if there is no Git or no repository."""
    program = shutil.which("git")
    if program is None:
        return b""
    try:
        return subprocess.run(  # noqa: S603, without a shell
            [program, *words],
            cwd=folder,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            check=True,
            timeout=TIMEOUT_S,
        ).stdout
    except subprocess.SubprocessError:
        return b""
