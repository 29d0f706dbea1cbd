"""Read drafts, and find and save versions of the trust document on this machine.

A key holder may have only an old version of the trust document. The later versions are looked up in
the folders of that file and of the draft, and each is verified with the one before.
"""

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from sidecar import terminal
from sidecar.authority.signing import trust_draft
from sidecar.authority.signing.trust_draft import Draft
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError
from sidecar.runtime.host import atomic_file, clock, file_kind, saved_text
from sidecar.runtime.host.file_kind import FileKind
from sidecar.terminal import CliError

MODE = 0o644  # nothing in a trust document is secret


def read_draft(path: Path) -> Draft:
    """Read a draft, or a complete document, from a file.

    Raises:
        CliError: the file is neither.
    """
    try:
        return trust_draft.read(saved_text.read_signed(path))
    except ProtocolError as error:
        problem = file_kind.mismatch(path, FileKind.DRAFT, FileKind.TRUST) or (
            f"is neither a draft nor a trust document ({error}); give a file that a command such "
            "as `epochgate trust rotate` has written"
        )
        raise CliError(f"draft: {path}: {problem}", terminal.BAD_DATA) from None


def find_predecessor(known: Trust, draft: Draft, *folders: Path) -> Trust:
    """Return the document that a draft follows if it descends from `known`, otherwise `known`."""
    if draft.body.version <= known.version + 1:
        return known
    return find_versions(known, *folders).get(draft.body.prev_sha256 or "", known)


def read_all(*folders: Path) -> list[Draft]:
    """Return the content of each readable file trust*.json in the folders. Nothing is verified."""
    found: list[Draft] = []
    for path in (path for folder in folders for path in folder.glob("trust*.json")):
        with suppress(OSError, CliError):
            found.append(read_draft(path))
    return found


def find_versions(known: Trust, *folders: Path) -> dict[str, Trust]:
    """Return digest -> document, for `known` and those in the folders that descend from it."""
    verified = {known.sha256: known}
    for one in sorted(read_all(*folders), key=lambda one: one.body.version):
        if before := verified.get(one.body.prev_sha256 or ""):
            with suppress(ProtocolError):
                verified[one.sha256] = before.open_successor(one.raw, clock.now().wall)
    return verified


def save_versions(documents: Sequence[Trust], folder: Path) -> list[Path]:
    """Write documents as `trust-N.json`, and return the paths. No other content is replaced."""
    paths = []
    for document in documents:
        path = folder / f"trust-{document.version}.json"
        if path.exists() and saved_text.read_signed(path) != document.raw:
            path = folder / f"trust-{document.version}-{document.sha256[:16]}.json"
        atomic_file.replace(path, document.raw, MODE)
        paths.append(path)
    return paths
