"""Runs the agent of an injected pod, which answers the kubelet on port 17014.

| request or signal | effect |
|---|---|
| `/started` | 200 once the ports of the service are reserved |
| `/probe/CONTAINER/KIND/...` | the status of this probe, if it is in the fixed list |
| `/drained/CONTAINER/...` | waits until the gate has ended, then sends the container's own hook |
| SIGUSR1 | the pod is ending |
| SIGTERM | the agent ends; if the pod is ending, only after the gate |

The kubelet also runs a preStop hook when it restarts a single container, and anybody on the network
can request `/drained`. Without SIGUSR1, such a request therefore returns after a short time and has
no effect. The agent never tells the gate to drain.
"""

import os
import signal
import socket
import sys
from collections.abc import Mapping, Sequence

from sidecar import __version__
from sidecar.core import escape
from sidecar.kubernetes.agent import log, probe_list
from sidecar.kubernetes.agent.port_watch import PortWatch
from sidecar.kubernetes.agent.server import Client, Server
from sidecar.kubernetes.agent.shared_probe import SharedProbe
from sidecar.runtime.host import clock, pod_network
from sidecar.runtime.host.pod_network import PodNetwork

EXIT_USAGE, EXIT_UNAVAILABLE, EXIT_CONFIGURATION = 2, 69, 78
# The kubelet starts all preStop hooks at once, but the one that sends SIGUSR1 has to start a shell.
SIGNAL_WAIT_NS = 5_000_000_000

_OK, _NOT_FOUND, _NOT_YET = 200, 404, 503
_BUSY_PERIOD_S, _IDLE_PERIOD_S = 0.05, 1.0
_NS_PER_S = 1_000_000_000


class Agent:
    """The state of the agent.

    Raises:
        OSError: The port of the agent cannot be opened.
    """

    def __init__(self, pod: PodNetwork, probes: Mapping[str, probe_list.Probe]) -> None:
        self._server = Server(pod_network.AGENT_PORT)
        self._ports = PortWatch(pod)
        self._probes = {
            name: SharedProbe(name, probe, pod, self._on_result) for name, probe in probes.items()
        }
        self._is_pod_ending = self._has_gate_ended = self._is_stopping = False
        self._has_news = False

    def serve(self) -> None:
        """Answer requests until the agent may end."""
        signal.set_wakeup_fd(self._server.wakeup_fd, warn_on_full_buffer=False)
        for number in (signal.SIGUSR1, signal.SIGTERM, signal.SIGINT, signal.SIGQUIT):
            signal.signal(number, self._on_signal)
        due = 0
        while True:
            is_busy = self._is_pod_ending or not self._ports.is_reserved
            period_s = _BUSY_PERIOD_S if is_busy else _IDLE_PERIOD_S
            # This looks at every connection, so it must not happen for each request of a flood.
            if self._has_news or clock.now().boot >= due:
                self._has_news = False
                due = clock.now().boot + int(period_s * _NS_PER_S)
                self._update()
            is_done = self._has_gate_ended and not self._server.waiting()
            if self._is_stopping and (is_done or not self._is_pod_ending):
                return
            for client in self._server.receive(period_s):
                self._respond_if_due(client)

    def _on_signal(self, number: int, _frame: object) -> None:
        if number == signal.SIGUSR1:
            self._is_pod_ending = True
        else:
            self._is_stopping = True
        self._has_news = True

    def _on_result(self) -> None:
        self._has_news = True
        self._server.wake()

    def _update(self) -> None:
        self._ports.update()
        if self._is_pod_ending and not self._has_gate_ended and not _is_gate_running():
            self._has_gate_ended = True
            log.write("info", "gate_ended")
        self._server.close_idle()
        for client in self._server.waiting():
            self._respond_if_due(client)

    def _respond_if_due(self, client: Client) -> None:
        status = self._status(client)
        if status is not None:
            self._server.respond(client, status)

    def _status(self, client: Client) -> int | None:
        """Return the status of the response, or None if the client has to wait."""
        if client.target == "/started":
            return _OK if self._ports.is_reserved else _NOT_YET
        name = probe_list.name_in(client.target)
        probe = self._probes.get(name)
        if not name.startswith("/drained/"):
            return _NOT_FOUND if probe is None else probe.status(client.since)
        if self._has_gate_ended:
            return _OK if probe is None else probe.status(0)
        if not self._is_pod_ending and clock.now().boot - client.since >= SIGNAL_WAIT_NS:
            return _OK
        return None


def _is_gate_running() -> bool:
    """Return whether the status port is open. The gate closes it after its last audit records."""
    try:
        with socket.socket() as sock:
            sock.settimeout(_BUSY_PERIOD_S)
            sock.connect(("127.0.0.1", pod_network.STATUS_PORT))
    except OSError as error:
        return not isinstance(error, ConnectionRefusedError)
    return True


def run_agent(arguments: Sequence[str]) -> int:
    """Run the agent until SIGTERM, and return the exit status."""
    if arguments:
        return _fail(EXIT_USAGE, "the agent takes no options; the injector sets its variables")
    try:
        pod, probes = pod_network.read(os.environ), probe_list.read(os.environ)
    except ValueError as error:
        return _fail(EXIT_CONFIGURATION, str(error))
    if pod is None:
        advice = "the agent runs only in a pod that was injected; see: epochgate inject --help"
        return _fail(EXIT_CONFIGURATION, f"{pod_network.MODE} is not set: {advice}")
    try:
        agent = Agent(pod, probes)
    except OSError as error:
        cause = f"{os.strerror(error.errno or 0)}; no other container of the pod may use this port"
        return _fail(EXIT_UNAVAILABLE, f"agent port: {pod_network.AGENT_PORT}: {cause}")
    log.write("info", "started", version=__version__, role="agent", mode=pod.mode)
    agent.serve()
    log.write("info", "stopped")
    return 0


def _fail(status: int, message: str) -> int:
    sys.stderr.write(escape.terminal_line(f"error: {message}") + "\n")
    return status
