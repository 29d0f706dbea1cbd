"""Runs containers of an image with runc, with the restrictions that the chart gives to pods."""

import json
import os
import subprocess
import time

from tests.support import programs

USER = 17117
LIMIT_S = 60
_MOUNTS = (
    {"destination": "/proc", "type": "proc", "source": "proc"},
    {"destination": "/dev", "type": "tmpfs", "source": "tmpfs", "options": ["mode=755"]},
    {"destination": "/sys", "type": "sysfs", "source": "sysfs", "options": ["ro"]},
)


class Container:
    """A running container. It has a read-only root, and its process is the first one.

    Args:
        image: The root folder of the image, and the settings of its process.
        folder: A new folder for the files of runc, the log, and the volume /var/lib/epochgate.
        network: The network namespace of the pod.
        args: As `args` in Kubernetes; None for those of the image.
        command: As `command` in Kubernetes.
        config: Folder that becomes /etc/epochgate.
        user: Replaces the user of the image.
    """

    def __init__(
        self, image, folder, network, args=None, *, command=None, config=None, user=None,
        capabilities=(), **variables,
    ):  # fmt: skip
        root, settings = image
        self.volume, self._log = folder / "volume", folder / "log"
        self.volume.mkdir(parents=True)
        self.volume.chmod(0o777)  # like an emptyDir
        self._runc = [programs.require("runc"), "--root", folder / "runc"]
        self._name = f"epochgate-test-{os.getpid()}-{folder.name}"
        user = int(settings["User"].partition(":")[0]) if user is None else user
        mounts = [*_MOUNTS, _bind(self.volume, "/var/lib/epochgate", "rw")]
        mounts += [_bind(config, "/etc/epochgate", "ro")] if config else []
        sets = ("bounding", "effective", "permitted")
        process = {
            "args": command or [*settings["Entrypoint"], *(args or settings["Cmd"])],
            "env": [*settings["Env"], *(f"{name}={value}" for name, value in variables.items())],
            "cwd": settings["WorkingDir"], "user": {"uid": user, "gid": user},
            "capabilities": {key: [f"CAP_{name}" for name in capabilities] for key in sets},
            "noNewPrivileges": True,
        }  # fmt: skip
        namespaces = [{"type": name} for name in ("pid", "mount", "ipc")]
        namespaces += [{"type": "network", "path": f"/proc/{os.getpid()}/fd/{network.fd}"}]
        bundle = {
            "ociVersion": "1.0.2", "root": {"path": str(root), "readonly": True},
            "process": process, "mounts": mounts, "linux": {"namespaces": namespaces},
        }  # fmt: skip
        (folder / "config.json").write_text(json.dumps(bundle, default=str))
        with self._log.open("wb") as log:
            self._child = subprocess.Popen(
                [*self._runc, "run", "--bundle", folder, self._name],
                stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT,
            )  # fmt: skip

    @property
    def output(self):
        return self._log.read_text()

    def wait(self):
        """Return the exit status."""
        return self._child.wait(LIMIT_S)

    def until(self, condition):
        """Wait until a function returns something true, and return that."""
        deadline = time.monotonic() + LIMIT_S
        while not (result := condition()):
            assert self._child.poll() is None, self.output
            assert time.monotonic() < deadline, self.output
            time.sleep(0.05)
        return result

    def exec(self, *command):
        """Run a command as `kubectl exec` does, and return its output."""
        done = subprocess.run(
            [*self._runc, "exec", self._name, *command], capture_output=True, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def stop(self):
        """Send SIGTERM, and return the exit status."""
        subprocess.run([*self._runc, "kill", self._name, "TERM"], check=True)
        return self.wait()

    def remove(self):
        subprocess.run([*self._runc, "delete", "--force", self._name], check=False)
        self.wait()


def _bind(source, destination, mode):
    return {"destination": destination, "type": "bind", "source": source, "options": ["bind", mode]}
