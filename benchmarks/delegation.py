"""What it costs if Envoy asks the gate, beside the gate in the path.

Each Envoy runs an example of deploy/proxies/envoy. The two that do not ask run it without the
filter ext_authz, so that the question is the only difference.

* `steady`: 500 requests per second; latency counts from the time when a request was due.
* `one`: a single connection, closed loop.
"""

import re
from functools import partial
from pathlib import Path
from typing import Any

import yaml

from benchmarks import steady
from benchmarks.contestants import Contestant, Envoy, Epochgate, Shape
from benchmarks.figures import percentile_name
from benchmarks.load import Load
from benchmarks.rounds import Bench, Run
from sidecar.deployment.local_fleet.processes import HOST, free_ports

EXAMPLES = Path(__file__).resolve().parent.parent / "deploy" / "proxies" / "envoy"
CONNECTIONS = 16
RATE = 500  # per second
WARM_S = 0.4
SINGLE_S = 1
CPU = "CPU, µs per request"


class EnvoyAlone(Envoy):
    """Envoy with an example, but without the question.

    Attributes:
        protocol: How it asks the gate: `http`, `grpc`, or an empty string for not at all.
        gate: Port on which the gate answers questions.
    """

    protocol = ""
    gate = 1

    def config(self, _authz: int) -> dict[str, Any]:
        ports = {"8080": self.port, "8000": self.upstream, "17002": self.gate, "17003": self.gate}
        text = (EXAMPLES / f"{self.protocol or 'http'}.yaml").read_text().replace("0.0.0.0", HOST)
        config = yaml.safe_load(re.sub("|".join(ports), lambda port: str(ports[port[0]]), text))
        if not self.protocol:
            [listener] = config["static_resources"]["listeners"]
            del listener["filter_chains"][0]["filters"][0]["typed_config"]["http_filters"][0]
        return config


class EnvoyInFront(Epochgate):
    """Envoy that forwards to the gate, which forwards to the service."""

    name = "envoy in front of epochgate"
    protocol = ""

    def __init__(self, folder: Path, upstream: int, shape: Shape) -> None:
        super().__init__(folder, upstream, shape)
        self._envoy = EnvoyAlone(folder, upstream, shape)

    @classmethod
    def missing(cls) -> str:
        return Envoy.missing() or super().missing()

    def start(self) -> None:
        envoy = self._envoy
        envoy.protocol, (envoy.gate,) = self.protocol, free_ports(1)
        if self.protocol:
            self.listen = {"authz": {self.protocol: f"{HOST}:{envoy.gate}"}}
        super().start()
        envoy.upstream = self.upstream if self.protocol else self.port
        envoy.start()
        self.port = envoy.port

    def stop(self) -> None:
        self._envoy.stop()
        super().stop()

    @property
    def pids(self) -> dict[str, int]:
        return {**self._envoy.pids, **super().pids}


class EnvoyAskingHttp(EnvoyInFront):
    """Envoy that asks the gate over HTTP, and forwards to the service itself."""

    name = "envoy asks over HTTP"
    protocol = "http"


class EnvoyAskingGrpc(EnvoyInFront):
    """Envoy that asks the gate over gRPC, and forwards to the service itself."""

    name = "envoy asks over gRPC"
    protocol = "grpc"


CONTESTANTS = (Contestant, EnvoyAlone, EnvoyAskingHttp, EnvoyAskingGrpc, Epochgate, EnvoyInFront)


def measure(run: Run) -> dict[str, float]:
    """Warm the proxy up, then apply the loads `steady` and `one`."""
    paced = partial(steady.run, run.contestant.port, CONNECTIONS, RATE)
    run.loaded("warm", partial(paced, WARM_S))
    results = run.loaded("steady", partial(paced, run.size))
    single = partial(Load(run.folder).run, run.contestant.port, 1, SINGLE_S)
    return results | run.loaded("one", single)


def add_latencies(results: dict[str, float]) -> None:
    """Add how much longer a request takes than over the direct connection of the same round."""
    for load, percent in (("steady", 50), ("steady", 99), ("one", 50)):
        figure = percentile_name(percent)
        direct = results.get(f"{Contestant.name}: {load}: {figure}")
        for kind in CONTESTANTS[1:]:
            own = results.get(f"{kind.name}: {load}: {figure}")
            if own is not None and direct is not None:
                results[f"{kind.name}: {load}: added {figure}"] = own - direct


BENCH = Bench(
    name="delegation",
    about="Envoy that asks the gate, beside the gate in the path.",
    size_name="seconds",
    size=2,
    seconds=6,
    measure=measure,
    ratios={"steady: CPU": f"steady: {CPU}", "one: CPU": f"one: {CPU}"},
    finish=add_latencies,
    contestants=CONTESTANTS,
)
