"""Measures the code, configuration and files of a sidecar, and reports the digests.

The follower decides whether the digests are approved. This module passes them to the follower, logs
and records each change, and shows them on the status port. With several worker processes, only the
process that follows the peers measures, because all processes run the same code with the same
settings.
"""

import os
from collections.abc import Callable

from sidecar.audit.write.recorder import Recorder
from sidecar.core.canonical import Json
from sidecar.core.follower.events import Measured
from sidecar.core.follower.runtime_integrity import Measurement
from sidecar.gate.integrity import file_digests
from sidecar.gate.integrity.file_digests import Tree
from sidecar.gate.integrity.measurement import MeasurementPlan, Measurer
from sidecar.gate.lease.follower_driver import FollowerDriver
from sidecar.runtime.config import fingerprint, read
from sidecar.runtime.config.problem import ConfigError
from sidecar.runtime.config.read import Loaded
from sidecar.runtime.config.sections import SidecarConfig
from sidecar.runtime.host import clock
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.logs import Log
from sidecar.runtime.telemetry.metrics import Metrics

_MS_PER_S = 1000


class IntegrityReporter:
    """Measures periodically and reports each result.

    Args:
        loaded: The current configuration.
        recorder: Gets a record for each change of a digest.
        log: Gets a line for each change.
        metrics: Shows the time of the last measurement.
    """

    def __init__(
        self, loaded: Loaded[SidecarConfig], recorder: Recorder, log: Log, metrics: Metrics
    ) -> None:
        self._measurer = Measurer(_measurement_plan(loaded), clock.now)
        self._recorder = recorder
        self._log = log
        self._metrics = metrics
        self._last_digests: dict[str, Json] = {}

    async def run(self, driver: FollowerDriver | None) -> None:
        """Measure until cancelled. Each result goes to the follower, if there is one."""

        def on_measurement(measurement: Measurement) -> None:
            if driver is not None:
                driver.feed(Measured(measurement))
            self._report(measurement)

        await self._measurer.run(on_measurement)

    def state(self) -> dict[str, object]:
        """Return digests, problems and progress for /v1/state."""
        measurement, progress = self._measurer.latest, self._measurer.progress
        return {
            **(_digests(measurement) if measurement else {}),
            "measured_at": measurement.measured.wall if measurement else None,
            "duration_ms": measurement.duration_ms if measurement else None,
            "problems": dict(self._measurer.problems),
            "progress": progress._asdict() if progress else None,
        }

    def _report(self, measurement: Measurement) -> None:
        self._metrics.integrity_measured.set(measurement.measured.wall / _MS_PER_S)
        digests = _digests(measurement)
        if digests != self._last_digests:
            self._last_digests = digests
            write = self._log.warning if self._measurer.problems else self._log.info
            write(logs.MEASURED, **digests, problems=dict(self._measurer.problems))
            self._recorder.record_state_change("runtime", digests, clock.now())


def _digests(measurement: Measurement) -> dict[str, Json]:
    return {
        "code_sha256": measurement.code_sha256,
        "config_sha256": measurement.config_sha256,
        "image_digest": measurement.image_digest,
        "models": dict(measurement.models),
    }


def _measurement_plan(loaded: Loaded[SidecarConfig]) -> MeasurementPlan:
    integrity = loaded.config.integrity
    return MeasurementPlan(
        code=file_digests.code_tree(),
        config_file=loaded.file,
        config=_config_digest(loaded),
        image_digest=integrity.image_digest,
        files={file.name: Tree(file.path) for file in integrity.files},
        period_ms=integrity.period_ms,
    )


def _config_digest(loaded: Loaded[SidecarConfig]) -> Callable[[], str | None]:
    """Return a function for the digest of the current settings.

    The function returns None if the file and the environment variables no longer contain these
    settings.
    """
    in_use = fingerprint.digest(loaded.origins)

    def digest_if_unchanged() -> str | None:
        try:
            current = fingerprint.digest(
                read.read_sidecar(loaded.file, os.environ, files=False).origins
            )
        except ConfigError:
            return None
        return in_use if current == in_use else None

    return digest_if_unchanged
