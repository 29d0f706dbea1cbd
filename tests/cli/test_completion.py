"""The files that `epochgate completion` changes.

tests/campaigns/walkthroughs presses Tab in real shells.
"""

import platform

import pytest
from click.testing import CliRunner

from sidecar.cli.completion import completion


def run(home, shell, *arguments):
    variables = {"HOME": str(home), "SHELL": shell, "XDG_CONFIG_HOME": None, "ZDOTDIR": None}
    return CliRunner().invoke(completion, arguments, env=variables, catch_exceptions=False)


@pytest.mark.parametrize(
    ("system", "shell", "name"),
    [("Linux", "bash", ".bashrc"), ("Darwin", "bash", ".profile"), ("Darwin", "zsh", ".zshrc")],
)
def test_one_line_is_added_once_and_removed_again(tmp_path, monkeypatch, system, shell, name):
    monkeypatch.setattr(platform, "system", lambda: system)
    startup = tmp_path / name
    startup.write_bytes(b"# caf\xe9")
    for _ in range(2):
        assert "--uninstall" in run(tmp_path, f"/bin/{shell}", "--install").stdout
    assert len(startup.read_bytes().splitlines()) == 2
    run(tmp_path, f"/bin/{shell}", "--uninstall")
    assert startup.read_bytes() == b"# caf\xe9\n"
    assert [path for path in tmp_path.rglob("*") if path.is_file()] == [startup]


def test_another_shell_gets_the_names_of_the_supported_ones(tmp_path):
    assert "bash, zsh, fish" in run(tmp_path, "/bin/tcsh").stderr
