"""A state folder is created if that is safe; otherwise the message names the real obstacle."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from sidecar.runtime.process import state_folder
from sidecar.runtime.process.start_error import StartError

AS_ANOTHER_USER = """
import os, pathlib, sys
from sidecar.runtime.process.state_folder import find_problem
os.setgroups([]); os.setgid(54321); os.setuid(54321)
for path in sys.argv[1:]:
    print(find_problem(pathlib.Path(path)))
"""


def test_an_existing_folder_keeps_its_mode(tmp_path):
    tmp_path.chmod(0o770)
    state_folder.prepare(tmp_path)
    assert tmp_path.stat().st_mode & 0o777 == 0o770


@pytest.mark.parametrize("below", ["", "state"])
@pytest.mark.parametrize("obstacle", ["file", "link"])
def test_a_file_or_a_link_that_leads_nowhere_is_named(tmp_path, obstacle, below):
    (tmp_path / "file").touch()
    (tmp_path / "link").symlink_to("volume")
    with pytest.raises(StartError, match=f"/{obstacle}:? is a {obstacle}"):
        state_folder.prepare(tmp_path / obstacle / below)


def test_no_folder_is_created_in_place_of_a_volume_that_is_not_mounted(tmp_path, monkeypatch):
    line = f"/dev/sdb {tmp_path}/my\\040volume ext4 defaults 0 0\n"
    for name, text in (("FSTAB", f"# {tmp_path}\n\n{line}"), ("MOUNTS", "")):
        (tmp_path / name).write_text(text)
        monkeypatch.setattr(state_folder, name, tmp_path / name)
    folder = tmp_path / "my volume" / "state"
    with pytest.raises(StartError, match="is not mounted"):
        state_folder.prepare(folder)
    (tmp_path / "MOUNTS").write_text(line)
    state_folder.prepare(folder)
    assert folder.is_dir()


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to run as another user")
def test_a_folder_of_another_user_is_named_with_the_command_that_helps():
    with tempfile.TemporaryDirectory() as name:  # other users cannot enter tmp_path
        theirs = Path(name)
        theirs.chmod(0o755)
        (theirs / "closed").mkdir(0o700)
        (theirs / "own").mkdir(0o500)
        os.chown(theirs / "own", 54321, -1)
        paths = [theirs / below for below in ("", "new", "closed/state", "own")]
        said = subprocess.check_output([sys.executable, "-c", AS_ANOTHER_USER, *paths], text=True)
    assert said.startswith("belongs to user root (mode 0755), but this process runs as 54321")
    helps = ("chown -R 54321", "install -d -m 700 -o 54321", "run the process as root", "chmod")
    for line, words in zip(said.splitlines(), helps, strict=True):
        assert words in line
