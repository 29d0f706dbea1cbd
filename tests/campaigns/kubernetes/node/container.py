"""One container of a pod: its process, its probes and its hooks, as the kubelet runs them."""

import ctypes
import http.client
import json
import os
import signal
import subprocess
import sys
import threading
import time
from contextlib import closing, contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path

from tests.campaigns.kubernetes.node import images, volumes
from tests.support import programs

_DEFAULT_CAPABILITIES = {
    "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "SETGID", "SETUID", "SETPCAP",
    "NET_BIND_SERVICE", "NET_RAW", "SYS_CHROOT", "MKNOD", "AUDIT_WRITE", "SETFCAP",
}  # fmt: skip
# The kubelet restarts a container at once the first time, and then waits 10 seconds or more.
_RESTART_SECONDS = 1
# A probe that has not passed yet is repeated sooner than its period. The kubelet can be that fast
# by chance, and a pod that is ready early is the harder case. Failures count once per period.
_EAGER_SECONDS = 0.1
_CLONE_NEWPID = 0x20000000


@contextmanager
def _as_pid_one():
    """Make the next process that this thread starts the first one of a new PID namespace."""
    libc = ctypes.CDLL(None)
    with Path("/proc/self/ns/pid").open() as own:
        assert libc.unshare(_CLONE_NEWPID) == 0
        try:
            yield
        finally:
            assert libc.setns(own.fileno(), _CLONE_NEWPID) == 0


def now():
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


class Container:
    """`restarts`, `failed_probes` and `log` tell tests what has happened to it."""

    def __init__(self, pod, spec, *, init):
        self.pod, self.spec, self.name = pod, spec, spec["name"]
        self.sidecar = init and spec.get("restartPolicy") == "Always"
        self.runs_once = init and not self.sidecar
        self.folder = pod.folder / "containers" / self.name
        (self.folder / "root").mkdir(parents=True)
        (self.folder / "log").touch()
        self.started = self.ready = self.held = False
        self.restarts, self.exit_code, self.failed_probes = 0, None, []
        self.state = {"waiting": {"reason": "PodInitializing"}}
        self.ended = threading.Event()  # of the present process
        self.ended.set()
        self._process = self._plan = self._identity = None

    @property
    def log(self):
        """Standard output and standard error of all its processes so far."""
        return (self.folder / "log").read_text(errors="replace")

    @property
    def status(self):
        return {
            "name": self.name, "image": self.spec["image"], "imageID": "", "state": self.state,
            "ready": self.ready, "started": self.started, "restartCount": self.restarts,
        }  # fmt: skip

    def _set(self, **changes):
        vars(self).update(changes)
        self.pod.changed()

    def _make_identity(self, image):
        """Return the options of setpriv for the security context."""
        of_pod = self.pod.spec.get("securityContext", {})
        context = of_pod | self.spec.get("securityContext", {})
        user = context.get("runAsUser", image.user)
        if user == 0 and context.get("runAsNonRoot"):
            raise volumes.MissingError(f"{self.name} has runAsNonRoot and would run as root")
        group = context.get("runAsGroup", image.user if user == image.user else 0)
        groups = {group, of_pod.get("fsGroup", group), *of_pod.get("supplementalGroups", ())}
        asked = context.get("capabilities", {})
        dropped = set(asked.get("drop", ()))
        kept = set() if "ALL" in dropped else _DEFAULT_CAPABILITIES - dropped
        bounding = "".join(f",+{name.lower()}" for name in kept | set(asked.get("add", ())))
        return [
            programs.require("setpriv"), f"--reuid={user}", f"--regid={group}",
            f"--groups={','.join(map(str, groups))}", f"--bounding-set=-all{bounding}",
            "--inh-caps=-all", "--pdeathsig=KILL",
            *(["--no-new-privs"] if context.get("allowPrivilegeEscalation") is False else []),
        ]  # fmt: skip

    def _make_plan(self):
        image = images.find(self.spec["image"])
        if image is None:
            raise volumes.MissingError(f"the node has no image {self.spec['image']}")
        self._identity = self._make_identity(image)
        variables = volumes.variables_of(self.pod.api, self.pod.item, self.spec)
        command, arguments = (
            [volumes.expand(word, variables) for word in self.spec.get(key, ())]
            for key in ("command", "args")
        )
        words = (
            command + arguments if command else image.entrypoint + (arguments or image.arguments)
        )
        shared, links, folders = images.system()
        shared |= image.mounts | {"/run/node": str(self.pod.folder / "etc")}
        mounts = [(path, source, True) for path, source in shared.items()]
        for mount in self.spec.get("volumeMounts", ()):
            source, read_only = self.pod.volumes[mount["name"]]
            if not (source := source / mount.get("subPath", "")).exists():
                source.mkdir(parents=True)
                source.chmod(source.parent.stat().st_mode)
            mounts.append((mount["mountPath"], str(source), read_only or mount.get("readOnly")))
        return {
            "root": str(self.folder / "root"),
            "hostname": self.pod.name[:63],
            "mounts": sorted(mounts),
            "links": links,
            "folders": folders | image.folders,
            "read_only": self.spec.get("securityContext", {}).get("readOnlyRootFilesystem"),
            "working_folder": self.spec.get("workingDir", image.working_folder),
            "command": [*self._identity, *words],
            "environment": {"PATH": images.PATH, "HOSTNAME": self.pod.name} | variables,
        }

    def supervise(self):
        """Run the container until the pod ends, or until an init container has succeeded."""
        while self._plan is None and not self.pod.ending.is_set():
            self._plan = self.pod.when_present(self._make_plan)
        while self._spawn():
            ended = self.ended
            if not self.runs_once:
                self.pod.node.thread(self._probe, ended)
            code = self._process.wait()
            code = 128 - code if code < 0 else code
            self.pod.note(f"{self.name} ended with {code}")
            done = self.runs_once and code == 0
            state = {"terminated": {"exitCode": code, "finishedAt": now()}}
            self._set(exit_code=code, started=False, ready=done, state=state)
            ended.set()
            if done or (self.pod.spec["restartPolicy"] == "Never" and not self.sidecar):
                return
            self.pod.ending.wait(_RESTART_SECONDS if self.restarts else 0)
            while self.held and not self.pod.ending.wait(0.05):
                pass

    def _spawn(self):
        with self.pod.lock:
            if self.pod.ending.is_set():
                return False
            (self.folder / "plan.json").write_text(json.dumps(self._plan))
            command = [
                programs.require("setpriv"), "--pdeathsig=KILL", programs.require("unshare"),
                "--mount", "--uts", "--ipc", sys.executable, "-I", "-S",
                Path(__file__).with_name("enter.py"), self.folder / "plan.json",
            ]  # fmt: skip
            restarts = self.restarts + (self._process is not None)
            with (self.folder / "log").open("a") as log, self.pod.network.inside(), _as_pid_one():
                self._process = subprocess.Popen(
                    command,
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    start_new_session=True,
                )
            self.ended = threading.Event()
        self.pod.note(f"{self.name} started")
        self._set(restarts=restarts, state={"running": {"startedAt": now()}})
        return True

    def send(self, number):
        if not self.ended.is_set():
            with suppress(ProcessLookupError):
                os.kill(self._process.pid, number)

    def kill(self, *, hold=False):
        """End it as a crash would. With `hold`, it stays down until `held` is set to False."""
        self.held, ended = hold, self.ended
        self.send(signal.SIGKILL)
        ended.wait()

    def execute(self, *command, timeout=60):
        """Run a command in the container, as `kubectl exec` does."""
        # Until enter.py has changed the root, the command would see the files of the machine.
        while not os.path.lexists(f"/proc/{self._process.pid}/root/run/node/hosts"):
            if self.ended.wait(0.01):
                raise ProcessLookupError(f"{self.name} does not run")
        enter = [
            programs.require("nsenter"), f"--target={self._process.pid}", "--mount", "--uts",
            "--ipc", "--net", "--pid", "--root", "--wd",
        ]  # fmt: skip
        return subprocess.run(
            [programs.require("setpriv"), "--pdeathsig=KILL", *enter, *self._identity, *command],
            env=self._plan["environment"],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
        )

    def _connect(self, target, timeout):
        named = {port.get("name"): port["containerPort"] for port in self.spec.get("ports", ())}
        port = target["port"] if isinstance(target["port"], int) else named[target["port"]]
        host = target.get("host") or self.pod.address
        return self.pod.node.network.connect(host, port, timeout)

    def _act(self, action, timeout):
        """Run a probe or a hook. Return None if it succeeded, else the reason."""
        try:
            match action:
                case {"httpGet": {"scheme": "HTTP"} as get}:
                    headers = {one["name"]: one["value"] for one in get.get("httpHeaders", ())}
                    usual = {"User-Agent": "kube-probe/1.34", "Connection": "close"}
                    with closing(self._connect(get, timeout)) as connection:
                        connection.request("GET", get.get("path", "/"), headers=usual | headers)
                        with connection.getresponse() as answer:
                            answer.read()
                    return None if 200 <= answer.status < 400 else f"status {answer.status}"
                case {"tcpSocket": target}:
                    return self._connect(target, timeout).close()
                case {"exec": {"command": command}}:
                    done = self.execute(*command, timeout=timeout)
                    return f"exit {done.returncode}: {done.stderr}" if done.returncode else None
                case {"sleep": {"seconds": seconds}}:
                    self.ended.wait(min(seconds, timeout))
                    return None
        except (OSError, KeyError, http.client.HTTPException, subprocess.TimeoutExpired) as error:
            return repr(error)
        raise NotImplementedError(f"the node cannot run {action}")

    def _results(self, kind, ended):
        """Yield True for each success of a probe, and False for failures from its threshold on."""
        probe = self.spec[kind]
        period, eager = probe["periodSeconds"], kind != "livenessProbe"
        failures, pause, counted = 0, probe.get("initialDelaySeconds", 0), -period
        while not ended.wait(pause):
            problem = self._act(probe, probe["timeoutSeconds"])
            if ended.is_set() or (kind != "readinessProbe" and self.pod.ending.is_set()):
                return
            if problem is None:
                failures, eager = 0, False
                yield True
            elif time.monotonic() - counted >= period:
                failures, counted = failures + 1, time.monotonic()
                self.failed_probes.append((kind, problem))
                if failures >= probe["failureThreshold"]:
                    yield False
            pause = _EAGER_SECONDS if eager or (failures and not self.ready) else period

    def _probe(self, ended):
        grace = self.pod.spec["terminationGracePeriodSeconds"]
        hook = self.spec.get("lifecycle", {}).get("postStart")
        if hook and self._act(hook, 600):
            self.stop(grace)
        elif "startupProbe" in self.spec and not next(self._results("startupProbe", ended), None):
            self._restart_unhealthy(ended)
        elif not ended.is_set():
            self._set(started=True, ready="readinessProbe" not in self.spec)
            if "livenessProbe" in self.spec:
                self.pod.node.thread(self._watch_liveness, ended)
            if "readinessProbe" in self.spec:
                for passed in self._results("readinessProbe", ended):
                    self._set(ready=passed)

    def _watch_liveness(self, ended):
        if not all(self._results("livenessProbe", ended)):
            self._restart_unhealthy(ended)

    def _restart_unhealthy(self, ended):
        if not ended.is_set() and not self.pod.ending.is_set():
            self.pod.note(f"{self.name} failed its {' with '.join(self.failed_probes[-1])}")
            self.stop(self.pod.spec["terminationGracePeriodSeconds"])

    def stop(self, grace_seconds, after=()):
        """Run the preStop hook, wait for the containers `after`, and send SIGTERM, then SIGKILL.

        The hook of a sidecar runs at once. Only its SIGTERM waits for the other containers
        (`killContainer` in the kubelet's pkg/kubelet/kuberuntime/kuberuntime_container.go).
        """
        ended, deadline = self.ended, time.monotonic() + grace_seconds
        if ended.is_set():
            return
        if grace_seconds and (hook := self.spec.get("lifecycle", {}).get("preStop")):
            self.pod.note(f"{self.name} preStop began")
            problem = self._act(hook, grace_seconds)
            self.pod.note(f"{self.name} preStop {f'failed: {problem}' if problem else 'returned'}")
        for other in after:
            other.ended.wait(max(0, deadline - time.monotonic()))
        if not ended.is_set():
            self.pod.note(f"{self.name} got SIGTERM")
            self.send(signal.SIGTERM)
        if not ended.wait(max(2, deadline - time.monotonic())):
            self.pod.note(f"{self.name} got SIGKILL")
            self.send(signal.SIGKILL)
            ended.wait()
