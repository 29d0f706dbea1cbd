"""Remembers which model files each sidecar had measured at which time.

A sidecar with several workers records its measurements in the log of its main process, and its
decisions in the logs of the workers. The main log must therefore be read first.
"""

import bisect
import re

from sidecar.core.log.record import StateChangeRecord

Models = tuple[tuple[str, str], ...]  # names and digests, sorted

NEVER_MS = 2**63
_MAIN_SUFFIX = "-follower"
_WORKER_SUFFIX = re.compile(r"-worker-[0-9]+\Z")


def main_log(name: str) -> str:
    """Return the name of the main log of the sidecar that writes a log."""
    return _WORKER_SUFFIX.sub(_MAIN_SUFFIX, name)


class Services:
    """Knows the service of each log."""

    def __init__(self) -> None:
        self._named: dict[str, str] = {}

    def add(self, log: str, start: StateChangeRecord) -> None:
        """Take a `start` record. The name of a log has only the beginning of a long name."""
        settings = start.detail.get("settings")
        if isinstance(settings, dict) and isinstance(name := settings.get("spec.service"), str):
            self._named[log] = name

    def of_log(self, log: str) -> str:
        """Return the service of the sidecar that writes a log."""
        main = main_log(log)
        instance = main.rpartition("/")[2].removesuffix(_MAIN_SUFFIX)
        return self._named.get(main) or instance.rpartition("-")[0]


def models_in(record: StateChangeRecord) -> Models:
    """Return the models of a `runtime` record. A file that could not be read has no digest."""
    models = record.detail.get("models")
    pairs = models.items() if isinstance(models, dict) else ()
    return tuple(sorted((name, digest) for name, digest in pairs if isinstance(digest, str)))


class RunningModels:
    """The measurements of all logs that were read so far."""

    def __init__(self) -> None:
        self._measured: dict[str, list[tuple[int, Models]]] = {}

    def add(self, log: str, wall_ms: int, models: Models) -> None:
        """Remember a measurement."""
        bisect.insort(self._measured.setdefault(log, []), (wall_ms, models))

    def first_digests(self, services: Services) -> dict[tuple[str, str], str]:
        """Return the earliest digest for each service and name of files."""
        seen = (
            (wall_ms, services.of_log(log), name, digest)
            for log, measured in self._measured.items()
            for wall_ms, models in measured
            for name, digest in models
        )
        return {(service, name): digest for _, service, name, digest in sorted(seen, reverse=True)}

    def of_worker(self, log: str, wall_ms: int) -> tuple[Models, int]:
        """Return the models of a worker at a time, and the time of the next measurement."""
        measured = self._measured.get(main_log(log), []) if main_log(log) != log else []
        after = bisect.bisect_right(measured, wall_ms, key=lambda measurement: measurement[0])
        until_ms = measured[after][0] if after < len(measured) else NEVER_MS
        return (measured[after - 1][1] if after else ()), until_ms

    def next_digest(self, log: str, name: str, wall_ms: int) -> str | None:
        """Return the first digest of some files that a log has from a time on."""
        later = (dict(models) for at_ms, models in self._measured[log] if at_ms >= wall_ms)
        return next((models[name] for models in later if name in models), None)
