"""Run the parts of an authority that keep evidence: its envelopes and its list of instances."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from sidecar.authority.evidence import trust_chain
from sidecar.authority.evidence.envelope_keeper import EnvelopeKeeper
from sidecar.authority.evidence.folder import GovernanceFolder
from sidecar.authority.instances.keeper import LAST_WRITE_S, InstanceKeeper, Keys
from sidecar.authority.instances.list_folder import ListFolder
from sidecar.authority.issuer_driver import IssuerDriver
from sidecar.authority.key_files import KeyFile
from sidecar.core.envelope import KeyId, PublicKey
from sidecar.runtime.host import clock
from sidecar.runtime.sync.peer_reads import PeerLike
from sidecar.runtime.telemetry.logs import Log


class EvidenceKeeper:
    """Keeps the envelopes, and with a log key the list of instances.

    Args:
        state_dir: The state folder.
        driver: The issuer.
        peers: Connections that nothing else uses.
        log_key: The file of the log key, or None.
        log: Gets errors.
    """

    def __init__(
        self,
        state_dir: Path,
        driver: IssuerDriver,
        peers: Sequence[PeerLike],
        log_key: KeyFile | None,
        log: Log,
    ) -> None:
        def known_keys() -> dict[KeyId, PublicKey]:
            stored = GovernanceFolder(state_dir).envelopes()
            return trust_chain.log_keys(trust_chain.follow(driver.trust, stored)[0])

        complain = partial(log.complain, "copies of trust documents, halts and clears", state_dir)
        self._envelopes = EnvelopeKeeper(state_dir, lambda: driver.envelopes, complain)
        self._instances: list[InstanceKeeper] = []
        if log_key is not None:
            folder, keys = ListFolder(state_dir), Keys(lambda: log_key.key, known_keys)
            complain = partial(log.complain, "list of instances", folder.path)
            self._instances.append(
                InstanceKeeper(folder, driver, peers, keys, clock=clock.now, complain=complain)
            )

    async def run(self) -> None:
        """Work until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._envelopes.run())
            for keeper in self._instances:
                tasks.create_task(keeper.run())

    async def finish(self) -> None:
        """Write what is not stored yet, after the issuer has ended."""
        for keeper in self._instances:
            await keeper.finish()
        with suppress(TimeoutError):
            async with asyncio.timeout(LAST_WRITE_S):
                await self._envelopes.save()
