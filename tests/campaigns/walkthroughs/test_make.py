"""What `make` shows while it installs."""

import shutil
import subprocess

from tests.support.paths import ROOT

# Stands in for Python: its pip works until it gets a line, and then fails.
SLOW_PYTHON = """#!/bin/bash
case "$2" in
  venv) mkdir -p "$4/bin" && cp "$0" "$4/bin/python" ;;
  pip) read -t 15; exit 1 ;;
esac
"""


def test_a_slow_installation_shows_that_it_is_running_and_can_still_fail(tmp_path):
    for name in ("Makefile", "pyproject.toml", "requirements-demo.lock"):
        shutil.copy(ROOT / name, tmp_path)
    (tmp_path / "python").write_text(SLOW_PYTHON)
    (tmp_path / "python").chmod(0o700)
    with subprocess.Popen(
        ["make", "demo", "PYTHON=./python"],
        cwd=tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
    ) as make:  # fmt: skip
        assert any("still running" in line for line in make.stdout)
        make.communicate("\n", timeout=30)
    assert make.returncode != 0
    assert [path.name for path in (tmp_path / "build/demo-env").iterdir()] == ["bin"]
    assert not (tmp_path / ".venv").exists()
