"""Creates the state folder of a process, or says why the folder cannot be used.

A process with an empty folder has forgotten the highest numbers that it accepted. A missing folder
is therefore not created if there is a sign that the real one is on a volume that is not mounted: a
link that leads nowhere, or an entry of fstab(5) with nothing mounted at it.
"""

import os
import pwd
import re
import shlex
import stat
from pathlib import Path

from sidecar.runtime.host import atomic_file
from sidecar.runtime.process.start_error import StartError, system_message, wait_for_room

MODE = 0o700
FSTAB = Path("/etc/fstab")
MOUNTS = Path("/proc/self/mounts")


def prepare(folder: Path) -> None:
    """Create the folder and its parents if they are missing.

    Raises:
        StartError: the folder cannot be created or used.
    """
    problem = find_problem(folder)
    if problem is None:
        try:
            wait_for_room(folder, lambda: _create(folder.absolute()))
        except OSError as error:
            problem = f"cannot be created: {system_message(error)}; change spec.state.dir"
    if problem is not None:
        raise StartError(f"state folder: {folder}: {problem}")


def find_problem(folder: Path) -> str | None:
    """Return why this user can neither use nor create the folder, and what to do; or None."""
    folder = folder.absolute()
    nearest = next(path for path in (folder, *folder.parents) if os.path.lexists(path))
    subject = "" if nearest == folder else f"{nearest} "
    try:
        status = nearest.stat()
    except OSError as error:
        return (
            f"{subject}is a link to {nearest.readlink()}: {system_message(error)}; mount the "
            "volume, or change spec.state.dir"
        )
    if not stat.S_ISDIR(status.st_mode):
        return f"{subject}is a file, not a folder; set spec.state.dir to a folder"
    if nearest != folder and (volume := _unmounted_volume(folder)) is not None:
        return (
            f"does not exist, and the volume {volume} of {FSTAB} is not mounted; mount it, or "
            "create the folder to start without the stored state"
        )
    if os.access(nearest, os.R_OK | os.W_OK | os.X_OK):
        return None
    if os.statvfs(nearest).f_flag & os.ST_RDONLY:
        return (
            f"{subject}is on a read-only file system; mount a writable volume at the state "
            "folder, or change spec.state.dir"
        )
    return subject + _permission_problem(folder, nearest, status)


def _permission_problem(folder: Path, nearest: Path, status: os.stat_result) -> str:
    mode, user = f"{stat.S_IMODE(status.st_mode):04o}", _user_name(os.geteuid())
    if status.st_uid == os.geteuid():
        return f"has mode {mode}; run: chmod u+rwx {shlex.quote(str(nearest))}"
    owner = _user_name(status.st_uid)
    problem = f"belongs to user {owner} (mode {mode}), but this process runs as {user}"
    if nearest == folder:
        command = ["chown", "-R", user, str(folder)]
    elif os.access(nearest, os.X_OK):
        command = ["install", "-d", "-m", "700", "-o", user, str(folder)]
    else:
        return f"{problem}; run the process as {owner}, or change spec.state.dir"
    return f"{problem}; change spec.state.dir, or run as root: {shlex.join(command)}"


def _user_name(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:  # usual in containers
        return str(uid)


def _unmounted_volume(folder: Path) -> Path | None:
    try:
        unmounted = _mount_points(FSTAB) - _mount_points(MOUNTS) - {Path("/")}
    except OSError:  # most containers have no fstab, and macOS has no /proc
        return None
    real = folder.resolve()
    return next((path for path in (real, *real.parents) if path in unmounted), None)


def _mount_points(table: Path) -> set[Path]:
    lines = (line.split() for line in os.fsdecode(table.read_bytes()).splitlines())
    return {
        Path(re.sub(r"\\([0-7]{3})", lambda octal: chr(int(octal[1], 8)), fields[1]))
        for fields in lines
        if len(fields) > 1 and not fields[0].startswith("#")
    }


def _create(folder: Path) -> None:
    for path in (*reversed(folder.parents), folder):
        if not path.exists():
            # Parents get the usual mode, because processes of other users may share them.
            path.mkdir(MODE if path == folder else 0o755, exist_ok=True)
            # Otherwise a power loss could remove the folder together with the stored marks.
            atomic_file.sync_folder(path.parent)
