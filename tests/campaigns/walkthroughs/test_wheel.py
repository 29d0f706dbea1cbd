"""Epochgate as people install it: a wheel from the source distribution, without the clone.

The dependencies are linked from the environment of the tests, so no package index is needed.
`make first-minute` installs them for real.
"""

import re
import shutil
import subprocess
import sys
import sysconfig
import venv
from pathlib import Path

import pytest

from tests.campaigns.walkthroughs.first_minute.trial import Terminal, try_gate
from tests.support.paths import ROOT

LEFT_OUT = re.compile(r"epochgate|cel_expr|\.pth$")
SECRETS = ("deploy/compose/files/writer", "policies/.epochgate/up.json", "deploy/root-1.key")


def python(*arguments, cwd):
    subprocess.run([sys.executable, "-m", *arguments], cwd=cwd, check=True)


@pytest.fixture(scope="module")
def environment(tmp_path_factory):
    work = tmp_path_factory.mktemp("wheel")
    clone, installed = work / "clone", work / "environment"
    unused = shutil.ignore_patterns(".venv", ".git", "build", "tests", "*cache*", ".hypothesis")
    shutil.copytree(ROOT, clone, ignore=unused)
    for name in SECRETS:
        (clone / name).parent.mkdir(exist_ok=True)
        (clone / name).touch()
    python("hatchling", "build", "--target", "sdist", "--directory", work, cwd=clone)
    subprocess.run(["tar", "xf", *work.glob("*.tar.gz")], cwd=work, check=True)
    [source] = work.glob("epochgate-*/")
    assert [name for name in SECRETS if (source / name).exists()] == []
    python("hatchling", "build", "--target", "wheel", "--directory", work, cwd=source)
    venv.create(installed, symlinks=True)
    [packages] = installed.glob("lib/*/site-packages")
    for path in Path(sysconfig.get_path("purelib")).iterdir():
        if not LEFT_OUT.search(path.name):
            (packages / path.name).symlink_to(path)
    Terminal(installed, work).run("python -m pip install --no-index --no-deps *.whl")
    for folder in (clone, source):
        shutil.rmtree(folder)
    return installed


def test_the_shipped_policies_pass_their_tests_without_the_extra(environment, tmp_path):
    terminal = Terminal(environment, tmp_path)
    terminal.run("epochgate examples --out .")
    for pattern in ("policies/**/*.*", "deploy/**/*.yaml", "docs/**/*.*", "sidecar/fence/*.py"):
        for path in ROOT.glob(pattern):
            assert (tmp_path / path.relative_to(ROOT)).read_bytes() == path.read_bytes()
    terminal.run("epochgate policy test policies/cases")
    terminal.run("sed s/128/64/ policies/mcp.yaml > mine.yaml")
    refusal = terminal.run("epochgate policy check mine.yaml", check=False)
    assert f"run: {environment}/bin/python -m pip install 'cel-expr-python" in refusal


@pytest.mark.parametrize("system", ["Linux", "macOS"])
def test_the_first_minute_works_in_an_empty_folder(environment, tmp_path, system):
    variables = {"PYTHONPATH": str(Path(__file__).parent / "macos")} if system == "macOS" else {}
    command = [
        sys.executable,
        "-m",
        "sidecar.deployment.local_fleet.upstream",
        "--seen",
        tmp_path / "seen",
    ]
    (tmp_path / "empty").mkdir()
    with subprocess.Popen(command, stdout=subprocess.PIPE) as service:
        try:
            terminal = Terminal(environment, tmp_path / "empty", **variables)
            assert try_gate(terminal, int(service.stdout.readline())).policy == "openai"
        finally:
            service.kill()
