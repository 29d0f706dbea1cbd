"""Creates the witness of an authority from its key and the known members of the fleet."""

from functools import partial

from sidecar.authority import witness_server
from sidecar.authority.issuer_driver import IssuerDriver
from sidecar.authority.witness_server import WitnessServer
from sidecar.core.envelope import PublicKey
from sidecar.core.issuer import governance
from sidecar.core.objects.trust import Role
from sidecar.runtime.config.sections import AuthorityConfig
from sidecar.runtime.host import clock
from sidecar.runtime.host.signer import Signer
from sidecar.runtime.process.start_error import StartError, system_message
from sidecar.runtime.telemetry.logs import Log


def open_witness(
    config: AuthorityConfig, key: Signer, driver: IssuerDriver, log: Log
) -> WitnessServer:
    """Return the witness for the public port.

    Raises:
        StartError: its files cannot be used.
    """
    trust = driver.trust
    folder = config.state_dir / witness_server.FOLDER
    try:
        return WitnessServer(
            folder,
            key,
            trust.domain,
            partial(_find_key, driver),
            clock.now,
            partial(log.complain, "witness"),
        )
    except OSError as error:
        raise StartError(
            f"witness: {folder}: {system_message(error)}; check spec.state.dir"
        ) from None


def _find_key(driver: IssuerDriver, origin: str) -> PublicKey | None:
    """Return the key of a governance log, or of the audit log of an instance that reports."""
    trust, generation = driver.trust, governance.generation(origin)
    for key, public in trust.keys[Role.LOG].items():
        if generation and origin == governance.origin(trust.domain, key, generation):
            return public
    return witness_server.log_key(origin, trust.domain, driver.fleet.named)
