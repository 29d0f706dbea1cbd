"""Keeps the ports of the service reserved in port mode, and logs what the user has to change."""

import errno

from sidecar.kubernetes.agent import log, port_reservation
from sidecar.runtime.host import clock, pod_network
from sidecar.runtime.host.pod_network import PodNetwork

CHECK_PERIOD_NS = 5_000_000_000
ABSENT_AFTER_NS = 30_000_000_000

_LOOPBACK_ONLY = (
    "The gate has this port at the address of the pod, so the service must listen on 127.0.0.1, "
    "for example with --host 127.0.0.1. A service that listens on all addresses (0.0.0.0 or ::) "
    "fails with 'address already in use', because clients could reach it without the gate."
)
_TAKEN = (
    "Another process of the pod has this port at all addresses or at the address of the pod, and "
    "clients can reach it without the gate. Let the service listen on 127.0.0.1, and replace "
    "the pod."
)
_UNGATED = (
    "Clients can reach this port without the gate. Let the process listen on 127.0.0.1, and "
    "declare the port as a containerPort if clients need it. If the port must stay open, list it "
    "in the annotation epochgate.io/exclude-ports."
)


class PortWatch:
    """The ports of a pod. In redirect mode, there is nothing to do.

    Attributes:
        is_reserved: Whether the service may start.
    """

    def __init__(self, pod: PodNetwork) -> None:
        self.is_reserved = pod.mode != "port"
        self._pod = pod
        self._sockets: object = None  # the reservation lasts as long as they are open
        self._started = clock.now().boot
        self._next_check = 0
        self._has_listened: set[int] = set()
        self._warned: set[tuple[str, int]] = set()

    def update(self) -> None:
        """Reserve the ports if that has not succeeded yet, and now and then look who listens."""
        if not self.is_reserved:
            self._reserve()
        now = clock.now().boot
        if self._pod.mode == "port" and now >= self._next_check:
            self._next_check = now + CHECK_PERIOD_NS
            self._check_listeners(now)

    def _reserve(self) -> None:
        try:
            self._sockets = port_reservation.reserve(self._pod)
        except OSError as error:
            advice = {"advice": _TAKEN} if error.errno == errno.EADDRINUSE else {}
            self._warn_once("port_not_reserved", error.filename, why=error.strerror, **advice)
            return
        self.is_reserved = True
        for port in self._pod.ports:
            log.write("info", "port_reserved", port=port, advice=_LOOPBACK_ONLY)

    def _check_listeners(self, now: int) -> None:
        for port, is_loopback in port_reservation.listening_ports():
            self._has_listened.add(port)
            if not (is_loopback or port in pod_network.MESH_PORTS or self._pod.is_excluded(port)):
                self._warn_once("port_not_gated", port, advice=_UNGATED)
        if now - self._started >= ABSENT_AFTER_NS:
            for port in set(self._pod.ports) - self._has_listened:
                self._warn_once("service_not_listening", port, advice=_LOOPBACK_ONLY)

    def _warn_once(self, event: str, port: int, **fields: object) -> None:
        if (event, port) not in self._warned:
            self._warned.add((event, port))
            log.write("warning", event, port=port, **fields)
