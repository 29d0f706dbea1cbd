"""The processes of a drill: authorities, sidecars and peers."""

import http.client
import json
import shutil
import signal
import struct
import subprocess
import sys
from contextlib import contextmanager

from sidecar.deployment.local_fleet import configuration, processes
from sidecar.deployment.local_fleet import peer as local_peer
from sidecar.deployment.local_fleet.processes import HOST, Process
from tests.campaigns.upgrade.releases import CURRENT
from tests.support.waiting import wait_until

SHIFTED_CLOCK = "tests.system.drills.harness.shifted_clock"


class Starter:
    """Starts `epochgate` in the folder of a fleet; a fork saves the time of the imports."""

    def __init__(self, forks, folder):
        self._forks, self._folder = forks, folder
        self._uses_forks = True

    @contextmanager
    def without_forks(self):
        before, self._uses_forks = self._uses_forks, False
        try:
            yield
        finally:
            self._uses_forks = before

    def start(self, arguments, output, errors=None, variables=None, release=None):
        if release is None and self._uses_forks:
            return self._forks.start(arguments, output, errors, self._folder, variables)
        release, module = (release, "sidecar") if release else (CURRENT, SHIFTED_CLOCK)
        return subprocess.Popen(
            [sys.executable, "-m", module, *arguments],
            cwd=self._folder, env={**release.environment, **(variables or {})},
            stdin=subprocess.DEVNULL, stdout=output, stderr=errors or output,
        )  # fmt: skip


class Controls:
    """What a drill can do to any process."""

    def kill(self):
        self.end(signal.SIGKILL)

    def stop(self):
        """End the process as a supervisor does, and return its exit status."""
        return self.end(signal.SIGTERM)

    def restart(self):
        self.stop()
        self.start()

    def paused(self):
        """Return a context in which the process is stopped with SIGSTOP."""
        return processes.paused(self)

    def copy_state(self, name):
        """Copy the state folder, also while the process runs, and return the copy."""
        copy = self.fleet_folder / name
        copy.mkdir(mode=0o700, parents=True)
        # Unlike shutil.copytree, cp goes on if a temporary file vanishes.
        subprocess.run(["cp", "-a", f"{self.state}/.", copy], capture_output=True, check=False)
        return copy

    def replace_state(self, copy=None):
        """Replace the state folder of an ended process with a copy, or with an empty folder."""
        assert self.has_ended, f"end {self.name} first"
        shutil.rmtree(self.state)
        shutil.copytree(copy, self.state) if copy else self.state.mkdir(mode=0o700)


class Peer(Controls, local_peer.Peer):
    """A Valkey server. It starts empty, or with what `client.save()` wrote to its state folder."""

    def __init__(self, number, port, folder):
        self.fleet_folder, self.state = folder, folder / f"state/peer-{number}"
        self.state.mkdir(mode=0o700, parents=True)
        super().__init__(number, port, self.state)
        self.name, self.log = f"peer-{number}", folder / f"peer-{number}.log"


class Member(Controls, Process):
    """An authority or a sidecar. It keeps its ports when it is restarted.

    Attributes:
        file: The configuration file.
        spec: The `spec` of the configuration.
        release: An earlier `Release` to run from the next start on, or None.
    """

    def __init__(self, role, name, file, spec, starter):
        super().__init__(name, ["run", role, "--config", file], file.with_name(f"{name}.log"))
        self.role, self.file, self.spec, self.fleet_folder = role, file, spec, file.parent
        self.release = None
        self._starter = starter
        self._clock = file.with_name(f".{name}.clock")
        self._clock.write_bytes(bytes(8))
        self.state.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.configure({})

    @property
    def state(self):
        """The state folder."""
        return self.fleet_folder / self.spec["state"]["dir"]

    @property
    def url(self):
        """The URL for clients of a sidecar, or that of the public port of an authority."""
        return f"http://{self.spec['listen']['inbound' if self.role == 'sidecar' else 'public']}"

    @property
    def status_url(self):
        return f"http://{self.spec['listen']['status']}"

    def configure(self, changes):
        """Merge nested values into the configuration file, which the next start reads."""
        self.spec = configuration.merge(self.spec, changes)
        configuration.write(self.file, f"{self.role.title()}Config", self.name, self.spec)

    def shift_clock(self, ms):
        """Set the wall clock ahead by this much, or back; this works before and after the start."""
        assert self.release is None, "an earlier release has the clock of the machine"
        with self._clock.open("r+b") as file:
            file.write(struct.pack("q", ms))

    def _spawn(self, command, output):
        variables = {"DRILL_CLOCK": str(self._clock)}
        return self._starter.start(command, output, variables=variables, release=self.release)

    def events(self, event, **fields):
        """Return the log lines of this event and with these values, since the last start."""
        wanted = {"event": event, **fields}.items()
        lines = [line for line in self.lines() if line.startswith("{") and line.endswith("}")]
        return [fact for fact in map(json.loads, lines) if wanted <= fact.items()]

    def expect_event(self, event, **fields):
        """Wait for such a log line, and return the newest one."""
        return wait_until(
            lambda: self.events(event, **fields), f"{self.name} logs {event} {fields}"
        )[-1]

    def get(self, path):
        """Return status and text of a page of the status port, or (0, "") if it does not answer."""
        port = int(self.status_url.rpartition(":")[2])
        connection = http.client.HTTPConnection(HOST, port, timeout=5)
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException):
            return 0, ""
        finally:
            connection.close()

    def status(self):
        """Return `/v1/state`; it is empty if the process does not answer."""
        return json.loads(self.get("/v1/state")[1] or "{}")

    def metric(self, series):
        """Return the value of a series, written as `/metrics` prints it, or None."""
        values = dict(line.rpartition(" ")[::2] for line in self.get("/metrics")[1].splitlines())
        return float(values[series]) if series in values else None
