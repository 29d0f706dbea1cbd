"""Epochgate as people install it, without the clone: the files of `make dist`, and other sources.

The dependencies are linked from the environment of the tests, so no package index is needed.
`make first-minute` installs them for real.
"""

import fcntl
import fnmatch
import json
import re
import shutil
import subprocess
import sys
import sysconfig
import tarfile
import venv
import zipfile
from pathlib import Path

import pytest

from sidecar import __version__
from tests.campaigns.kubernetes.chart.rendering import render
from tests.campaigns.walkthroughs.first_minute.trial import Terminal, try_gate
from tests.support import programs
from tests.support.manual_commands import assigned
from tests.support.paths import ROOT

LEFT_OUT = re.compile(r"epochgate|cel_expr|\.pth$")
SECRETS = ("deploy/compose/files/writer", "policies/.epochgate/up.json", "deploy/root-1.key")
COMPILE = "make compiled"
INSTALL = assigned(__file__, "docs/start/install.md")
INSTALL.remove(COMPILE)
NAME = f"epochgate-{__version__}"
PLAIN, COMPILED = f"{NAME}-py3-none-any.whl", f"{NAME}-cp3*-*manylinux_*.whl"


def python(*arguments, cwd):
    subprocess.run([sys.executable, "-m", *arguments], cwd=cwd, check=True)


def copy_clone(target):
    unused = shutil.ignore_patterns(".venv", ".git", "build", "tests", "*cache*", ".hypothesis")
    shutil.copytree(ROOT, target, ignore=unused)


def link_dependencies(environment):
    [packages] = environment.glob("lib/*/site-packages")
    for path in Path(sysconfig.get_path("purelib")).iterdir():
        if not LEFT_OUT.search(path.name) and not (packages / path.name).exists():
            (packages / path.name).symlink_to(path)


def install(wheel, environment):
    venv.create(environment, symlinks=True)
    link_dependencies(environment)
    Terminal(environment, environment).run(f"python -m pip install --no-index --no-deps {wheel}")
    return environment


def packaged_files(wheel):
    """Return the content of each file of a wheel, without those that describe the wheel."""
    with zipfile.ZipFile(wheel) as archive:
        names = [name for name in archive.namelist() if not re.search("/(WHEEL|RECORD|)$", name)]
        return {name: archive.read(name) for name in names}


def go_through_the_first_minute(environment, folder, **variables):
    upstream = [sys.executable, "-m", "sidecar.deployment.local_fleet.upstream"]
    (folder / "empty").mkdir()
    with subprocess.Popen(
        [*upstream, "--seen", folder / "seen"], stdout=subprocess.PIPE
    ) as service:
        try:
            terminal = Terminal(environment, folder / "empty", **variables)
            found = terminal.run("python -c 'import sidecar; print(sidecar.__file__)'")
            assert found.startswith(str(environment))
            assert try_gate(terminal, int(service.stdout.readline())).policy == "openai"
        finally:
            service.kill()


@pytest.fixture(scope="module")
def dist():
    """After an earlier `make compiled dist`, as in .ci/full, this builds nothing."""
    programs.require("cc")
    programs.require("helm")
    with (ROOT / "Makefile").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # Several workers can get here at the same time.
        subprocess.run([*COMPILE.split(), "dist"], cwd=ROOT, check=True)
    return ROOT / "dist"


@pytest.fixture(scope="module")
def environment(tmp_path_factory):
    work = tmp_path_factory.mktemp("wheel")
    clone, installed = work / "clone", work / "environment"
    copy_clone(clone)
    for name in SECRETS:
        (clone / name).parent.mkdir(exist_ok=True)
        (clone / name).touch()
    python("hatchling", "build", "--target", "sdist", "--directory", work, cwd=clone)
    subprocess.run(["tar", "xf", *work.glob("*.tar.gz")], cwd=work, check=True)
    [source] = work.glob("epochgate-*/")
    assert [name for name in SECRETS if (source / name).exists()] == []
    python("hatchling", "build", "--target", "wheel", "--directory", work, cwd=source)
    install(work / PLAIN, installed)
    for folder in (clone, source):
        shutil.rmtree(folder)
    return installed


def test_each_way_of_the_manual_installs_the_command_and_pip_removes_it(terminal, tmp_path):
    create, from_clone, from_git, from_wheel, build = INSTALL
    (only_fence,) = assigned(__file__, "docs/policy/late-requests.md")
    (uninstall,) = assigned(__file__, "docs/deploy/uninstall.md")
    assert f"{create}\n{from_clone}\n" in (ROOT / "README.md").read_text()
    copy_clone(tmp_path / "clone")
    terminal.run(
        "cd clone && git init -q && git add . && git -c user.name=a -c user.email=a commit -qm a"
    )
    # pip reads 0 in this variable as "no isolation", and then builds with the linked packages.
    terminal.run(
        "unset PYTHONPATH; export PIP_NO_INDEX=1 PIP_NO_BUILD_ISOLATION=0 PIP_NO_COMPILE=0"
    )
    terminal.run(create)
    environment = Path(terminal.run("echo $VIRTUAL_ENV").strip())
    link_dependencies(environment)
    url = f"file://localhost{tmp_path}/clone"
    from_git = from_git.replace("URL", url)
    for commands in (from_clone, from_git, f"{build}\n{from_wheel}", only_fence):
        assert "does not provide the extra" not in terminal.run(commands)
        assert "epochgate" in terminal.run("(cd / && $VIRTUAL_ENV/bin/epochgate --version)")
        if commands == from_git:
            go_through_the_first_minute(environment, tmp_path)
        terminal.run(f"echo y | {uninstall}")
        assert not (environment / "bin/epochgate").exists()


@pytest.mark.parametrize("pattern", [PLAIN, COMPILED], ids=["plain", "compiled"])
def test_a_wheel_of_the_release_is_installed_and_forwards_requests(dist, tmp_path, pattern):
    (wheel,) = dist.glob(pattern)
    environment = install(wheel, tmp_path / "environment")
    module = Terminal(environment, tmp_path).run(
        "python -c 'import sidecar.gate.proxy.exchange as one; print(one.__file__)'"
    )
    assert module.endswith(".so\n" if pattern == COMPILED else ".py\n")
    go_through_the_first_minute(environment, tmp_path)


def test_the_source_distribution_builds_the_same_files_as_the_clone(dist):
    """The plain wheel is built from the source distribution, and the compiled one is not."""
    plain, compiled = packaged_files(dist / PLAIN), packaged_files(*dist.glob(COMPILED))
    libraries = fnmatch.filter(compiled, "*.so")
    assert compiled.keys() - libraries == plain.keys()
    assert [name for name in plain if plain[name] != compiled[name]] == []
    # The manual says that `make compiled` writes its wheel there.
    assert packaged_files(*ROOT.glob("build/wheel/*.whl")).keys() == compiled.keys()


def test_the_source_distribution_has_exactly_the_files_that_are_in_git(dist):
    tracked = subprocess.check_output(["git", "ls-files", "-z"], cwd=ROOT, text=True)
    with tarfile.open(dist / f"{NAME}.tar.gz") as archive:
        packed = {name.removeprefix(f"{NAME}/") for name in archive.getnames()}
    assert packed == {"PKG-INFO", *tracked.split("\0")[:-1]}


def test_the_checksums_cover_each_file_of_the_release(dist):
    check = ["sha256sum", "--check", "--strict", "SHA256SUMS"]
    checked = re.findall("(.*): OK", subprocess.check_output(check, cwd=dist, text=True))
    (compiled,) = dist.glob(COMPILED)
    files = {PLAIN, compiled.name, f"{NAME}.tar.gz", f"{NAME}.tgz", f"{NAME}.cdx.json"}
    assert set(checked) == files == {path.name for path in dist.iterdir()} - {"SHA256SUMS"}


def test_the_packaged_chart_gives_the_objects_of_the_chart(dist, terminal, tmp_path):
    terminal.run("epochgate trust init --domain prod --out trust")
    values = {
        "trust": (tmp_path / "trust/trust.json").read_text(),
        "injection": {"mode": "policy"},
    }
    assert render(values, chart=dist / f"{NAME}.tgz") == render(values) != []


def test_the_bill_of_materials_has_the_pinned_packages_and_their_licences(dist):
    text = (dist / f"{NAME}.cdx.json").read_text()
    bill = json.loads(text)
    product = bill["metadata"]["component"]
    assert bill["bomFormat"] == "CycloneDX"
    assert (product["name"], product["version"]) == ("epochgate", __version__)
    listed = {
        f"{re.sub('[_.]', '-', one['name'].lower())}=={one['version']}"
        for one in bill["components"]
    }
    lock = (ROOT / "requirements.lock").read_text()
    always = set(re.findall(r"^(\S+==\S+) \\$", lock, re.MULTILINE))
    assert set() < always <= listed <= set(re.findall(r"\S+==\S+", lock))
    assert [one["name"] for one in bill["components"] if not one.get("licenses")] == []
    assert str(ROOT) not in text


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


def test_the_first_minute_works_without_the_functions_that_macos_lacks(environment, tmp_path):
    macos = str(Path(__file__).parent / "macos")
    go_through_the_first_minute(environment, tmp_path, PYTHONPATH=macos)
