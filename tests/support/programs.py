"""Programs from conda-forge that tests run: Kubernetes, Helm, proxies, image tools and others.

`python -m tests.support.programs` installs them with micromamba in the user's cache folder, or in
the folder that EG_TEST_PROGRAMS names. `make programs` does that. On Debian, it also
unpacks there what a node of Kubernetes and a host with Docker need besides, without installing it.
"""

import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

PACKAGES = (
    "kubernetes-server=1.34.3", "kubernetes-client=1.34.3", "kubernetes-helm=4.2", "etcd=3.4",
    "traefik=3.7", "caddy=2.11", "runc", "vault=1.21", "actionlint",
)  # fmt: skip
NODE_PACKAGES = (
    "containerd", "runc", "containernetworking-plugins", "catatonit", "busybox-static",
    "dnsmasq-base", "libnetfilter-conntrack3", "libnfnetlink0",
)  # fmt: skip
HOST_PACKAGES = (
    "sudo",
    "docker.io",
    "containerd",
    "runc",
    "prometheus",
    "slirp4netns",
    "libslirp0",
)
COMPOSE = "docker-compose=5.5"


def _digest(packages):
    return hashlib.sha256(" ".join(packages).encode()).hexdigest()[:8]


def prefix():
    """Return the folder of the installation. Each list of packages has a folder of its own."""
    if named := os.environ.get("EG_TEST_PROGRAMS"):
        return Path(named)
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    return cache / "epochgate-tests" / f"programs-{_digest(PACKAGES)}"


def node_tools():
    """Return the folder with the files of NODE_PACKAGES."""
    return prefix() / f"node-{_digest(NODE_PACKAGES)}"


def host_tools():
    """Return the folder with the files of HOST_PACKAGES."""
    return prefix() / f"host-{_digest(HOST_PACKAGES)}"


def compose_tools():
    """Return the folder of the installation of COMPOSE."""
    return prefix() / f"compose-{_digest([COMPOSE])}"


def search_path():
    """Return a value for PATH in which these programs come first."""
    return os.pathsep.join([str(prefix() / "bin"), os.environ.get("PATH", ""), "/usr/sbin"])


def require(name, path=None):
    """Return the path of a program, or skip the test. In CI, a missing program is a failure."""
    if found := shutil.which(name, path=path or search_path()):
        return found
    message = f"{name} is not installed; see `make programs` and .ci/install"
    if os.environ.get("EG_TEST_REQUIRE_PROGRAMS"):
        pytest.fail(message)
    return pytest.skip(message, allow_module_level=True)


def install(folder, packages):
    done = folder / "installed"
    if done.exists():
        return
    micromamba = shutil.which("micromamba")
    if micromamba is None:
        sys.exit("Install micromamba first: https://mamba.readthedocs.io")
    sys.stdout.write(f"installing {', '.join(packages)} in {folder}\n")
    sys.stdout.flush()
    channel = ["--channel", "conda-forge", "--override-channels"]
    subprocess.run(
        [micromamba, "create", "--yes", "--quiet", "--prefix", folder, *channel, *packages],
        check=True,
    )
    done.touch()


def unpack(target, packages, tests):
    if target.exists():
        return
    with tempfile.TemporaryDirectory(dir=prefix()) as folder:
        download = ["apt-get", "download", "-qq", *packages]
        if not shutil.which("apt-get") or subprocess.call(download, cwd=folder) != 0:
            sys.stdout.write(
                f"The tests {tests} cannot run without Debian's packages "
                f"{', '.join(packages)}. Run `apt-get update` and `make programs` for them.\n"
            )
            return
        for package in Path(folder).glob("*.deb"):
            subprocess.run(["dpkg", "--extract", package, "files"], cwd=folder, check=True)
        subprocess.run(["chmod", "-R", "a-s", "files"], cwd=folder, check=True)  # for sudo
        Path(folder, "files").rename(target)


if __name__ == "__main__":
    install(prefix(), PACKAGES)
    install(compose_tools(), [COMPOSE])
    unpack(node_tools(), NODE_PACKAGES, "on a real node")
    unpack(host_tools(), HOST_PACKAGES, "with systemd and Docker")
