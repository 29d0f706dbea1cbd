"""Find, read and create the folder of a context.

A context can name programs that sign, and files whose content is sent to servers. So it counts only
if it belongs to the current user and has mode 0700. A folder that git has checked out normally does
not have this mode.
"""

import os
import shlex
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

import msgspec
import yaml

from sidecar import terminal
from sidecar.runtime.config.as_written import yaml_limits
from sidecar.runtime.host import atomic_file, bounded_read, saved_text
from sidecar.terminal import CliError

NAME = ".epochgate"
FILE = "context.yaml"
VARIABLE = "EPOCHGATE_CONTEXT"

SigningRole = Literal["root", "epoch", "resume", "halt"]


class Settings(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The content of `context.yaml`. Paths are relative to the folder of the context.

    Attributes:
        authority: Configuration of an authority, which names the peers and the trust document.
        sidecar: Configuration of the sidecar on this machine.
        keys: Folder that is searched for key files, with all folders below it.
        signers: Role -> key files or `exec:COMMAND`, used instead of the files in `keys`.
        kube_context: Name of the cluster in the configuration of kubectl.
    """

    authority: str
    sidecar: str | None = None
    keys: str | None = None
    signers: dict[SigningRole, tuple[str, ...]] = {}
    kube_context: str | None = msgspec.field(default=None, name="kubeContext")


@dataclass(frozen=True, slots=True)
class Context:
    """A folder that belongs to the current user, and its settings."""

    folder: Path
    settings: Settings

    def path(self, name: str) -> Path:
        """Return a path of the settings in a form that works from the working directory."""
        return shorten(self.folder / Path(name).expanduser())


def shorten(path: Path) -> Path:
    """Return a path relative to the working directory if it is below it, otherwise in full."""
    full, here = Path(os.path.normpath(path.absolute())), Path.cwd()
    return full.relative_to(here) if full.is_relative_to(here) else full


def locate(named: Path | None) -> Path | None:
    """Return the folder that an option or the environment names, or else the nearest one.

    Args:
        named: The value of --context: a context, or the folder that contains `.epochgate`.

    Raises:
        CliError: the named folder is not private to the current user.
    """
    if named is None and os.environ.get(VARIABLE):
        named = Path(os.environ[VARIABLE]).expanduser()
    if named is not None:
        folder = named if named.name == NAME or (named / FILE).exists() else named / NAME
        require_private(folder)
        return folder.resolve()
    try:
        here = Path.cwd()
    except FileNotFoundError:
        return None
    for parent in (here, *here.parents):
        if os.path.isdir(parent / NAME):  # noqa: PTH112, which is false instead of raising errors
            # The search ends here in any case: a context further up is that of another fleet.
            if problem := _access_problem(parent / NAME):
                terminal.print_text(f"warning: the context is not used: {problem}", err=True)
                return None
            return (parent / NAME).resolve()
    return None


def read(folder: Path) -> Context:
    """Read the settings of a context.

    Raises:
        CliError: the file is missing or wrong.
    """
    file = folder / FILE
    try:
        text = saved_text.decode(bounded_read.CONFIGURATION.read(file))
        settings = msgspec.convert(yaml_limits.load(text), Settings)
    except (FileNotFoundError, NotADirectoryError):
        problem = "does not exist; `epochgate up` and `epochgate init` create a context"
    except (ValueError, yaml.YAMLError, msgspec.ValidationError) as error:
        keys = ", ".join(Settings.__struct_encode_fields__)
        problem = f"{' '.join(str(error).split())}; the keys of this file are {keys}"
    else:
        return Context(folder, settings)
    raise CliError(f"context: {file}: {problem}", terminal.CONFIGURATION)


def create(folder: Path, settings: Settings) -> None:
    """Create a context that git ignores. The settings of an existing one are kept."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    require_private(folder)
    (folder / ".gitignore").write_text("*\n")
    if not (folder / FILE).exists():
        (folder / FILE).write_text(_encode(settings))


def save_kube_context(folder: Path, name: str) -> None:
    """Name the cluster in a context, so that commands use it whichever is current in kubectl."""
    settings = msgspec.structs.replace(read(folder).settings, kube_context=name)
    atomic_file.replace(folder / FILE, _encode(settings).encode())


def _encode(settings: Settings) -> str:
    comment = "# Commands find peers and keys with this file. Paths start in its folder.\n"
    return comment + msgspec.yaml.encode(settings).decode()


def require_private(folder: Path) -> None:
    """Check that a folder is private to the current user, if it exists.

    Raises:
        CliError: it is not.
    """
    if folder.exists() and (problem := _access_problem(folder)):
        raise CliError(f"context: {problem}", terminal.PERMISSION)


def _access_problem(folder: Path) -> str | None:
    for path in (folder, folder / FILE):
        # The owner of a symbolic link chooses where it leads.
        if path.exists() and {path.lstat().st_uid, path.stat().st_uid} != {os.geteuid()}:
            return f"{path} belongs to another user; run the command as this user"
    if folder.stat().st_mode & 0o077:
        command = f"chmod 700 {shlex.quote(str(folder))}"
        return f"other users have access to {folder}; if you trust its content, run: {command}"
    return None
