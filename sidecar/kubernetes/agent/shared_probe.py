"""Runs a probe for all clients that ask for it at the same time.

However often clients ask, the service gets each probe only once at a time, and at most twice a
second. The kubelet asks at most once a second, so it never gets the same result twice.
"""

import threading
from collections.abc import Callable

from sidecar.kubernetes.agent import log, prober
from sidecar.kubernetes.agent.probe_list import Probe
from sidecar.runtime.host import clock
from sidecar.runtime.host.pod_network import PodNetwork

REUSE_NS = 500_000_000


class SharedProbe:
    """One probe or hook of the list, and its latest result.

    Args:
        name: The name in the log.
        probe: What is sent to the service.
        pod: The network of the pod.
        on_result: Called by another thread when there is a new result.
    """

    def __init__(
        self, name: str, probe: Probe, pod: PodNetwork, on_result: Callable[[], None]
    ) -> None:
        self._name = name
        self._probe = probe
        self._pod = pod
        self._on_result = on_result
        self._is_running = False
        self._latest: tuple[int, prober.Result] | None = None

    def status(self, asked_at: int) -> int | None:
        """Return the status for a client, or start the probe and return None.

        Args:
            asked_at: When the client asked, in nanoseconds of boot time. 0 accepts any earlier
                result, so that the probe runs only once.
        """
        # In this order: the other thread stores its result before it says that it has ended.
        is_running, latest = self._is_running, self._latest
        if latest is not None and latest[0] + REUSE_NS > asked_at:
            return latest[1].status
        if not is_running:
            self._is_running = True
            threading.Thread(target=self._run, daemon=True).start()
        return None

    def _run(self) -> None:
        try:
            result = prober.run(self._probe, self._pod)
        except Exception as error:  # noqa: BLE001 (the probe fails, and the agent goes on)
            result = prober.Result(prober.NOT_REACHABLE, f"internal error: {error!r}")
        if self._latest is None or self._latest[1] != result:
            if result.why:
                log.write("warning", "probe_failed", probe=self._name, why=result.why)
            else:
                log.write("info", "probe_succeeded", probe=self._name)
        self._latest = clock.now().boot, result
        self._is_running = False
        self._on_result()
