"""Steps that all processes share when they start.

Workers import this module too, so it must not import anything large.
"""

import gc
from pathlib import Path

from sidecar import clock, saved_text
from sidecar.config import check
from sidecar.config.problem import ConfigError
from sidecar.config.sections import AuthorityConfig, SidecarConfig
from sidecar.core.objects import trust as trust_file
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError
from sidecar.processes import state_folder
from sidecar.processes.parts import credential_renewal
from sidecar.processes.start_error import StartError
from sidecar.processes.system import signals
from sidecar.processes.system.signals import Shutdown
from sidecar.telemetry.logs import Log


def load_trust(path: Path) -> Trust:
    """Return the pinned trust document.

    Raises:
        StartError: the document cannot be read or is invalid.
    """
    try:
        return trust_file.parse(saved_text.compact_json(path.read_bytes()), clock.now().wall)
    except OSError as error:
        raise StartError(f"trust document: {path}: {error.strerror}; set spec.trust.file") from None
    except ProtocolError as error:
        raise StartError(f"trust document: {path}: {error}; get a fresh copy") from None


def load_verified_trust(config: SidecarConfig | AuthorityConfig) -> Trust:
    """Return the pinned trust document after checking the configuration and the state folder.

    Raises:
        ConfigError, StartError: the configuration does not fit the document, or the state folder
            cannot be used.
    """
    trust = load_trust(config.trust_file)
    problems = check.against_trust(config, trust, None)
    if problems:
        raise ConfigError(tuple(problems))
    state_folder.prepare(config.state_dir)
    return trust


def finish_start(log: Log, *, worker: bool = False) -> Shutdown:
    """Install signal handlers and start renewing credentials.

    Call it after all parts are created, and before the process listens.

    Args:
        log: Gets signals and replaced credentials from now on.
        worker: Whether another process started this one and will ask it to end.
    """
    # All objects so far are permanent. Without freezing them, each full garbage collection would
    # scan them and stop the event loop for about 30 ms.
    gc.collect()
    gc.freeze()
    credential_renewal.watch(log)
    return signals.watch(log, repeatable=not worker)
