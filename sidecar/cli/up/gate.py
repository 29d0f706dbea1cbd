"""Run the peers, the authority and the sidecar of a gate whose files have been written."""

import contextlib
import os
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from sidecar import terminal
from sidecar.cli.context import folder as context_folder
from sidecar.cli.context.values import Values
from sidecar.cli.options.peer_options import PeerOptions, load_keys
from sidecar.cli.status import fetch_state
from sidecar.cli.up import report
from sidecar.core import canonical
from sidecar.core.instant import boot_after, ms_until
from sidecar.deployment.http_client import local_url
from sidecar.deployment.local_fleet import processes
from sidecar.deployment.local_gate import gate_epoch
from sidecar.deployment.local_gate.children import Children
from sidecar.deployment.local_gate.gate_epoch import GateEpoch
from sidecar.deployment.local_gate.gate_files import AUTHORITY_FILE, PEER_FILE, SIDECAR_FILE
from sidecar.deployment.local_gate.record import Record
from sidecar.deployment.scaffold import accounts, specs
from sidecar.runtime.config import read
from sidecar.runtime.config.sections import Address
from sidecar.runtime.host import clock
from sidecar.runtime.host.signer import Signer
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.terminal import CliError

OPEN_MS = 20_000  # after this time, the command reports why the gate is still closed
WATCH_S = 0.25


class Gate:
    """The running parts of a gate.

    Attributes:
        url: The address for clients.
        status_url: The address of the sidecar's status port.
        signed_routes: The route table that was in force when the command looked last.
    """

    def __init__(self, folder: Path, record: Record, children: Children) -> None:
        self._folder, self._record, self._children = folder, record, children
        self._target = PeerOptions(
            trust_file=None, config=folder / AUTHORITY_FILE, peers=()
        ).resolve()
        config = read.read_sidecar(folder / SIDECAR_FILE, os.environ).config
        inbound = config.proxy.inbound
        self.url = local_url(inbound) if isinstance(inbound, Address) else str(inbound)
        if config.proxy.tls is not None:
            self.url = self.url.replace("http://", "https://")
        self.status_url = local_url(config.status)
        self.signed_routes = b""

    def start_peers(self, server: Path) -> None:
        """Start the embedded peers, and wait until they listen."""
        started, acl_file = [], self._folder.absolute() / accounts.ACL_FILE
        for address in self._target.addresses:
            data = self._folder / "state" / f"peer-{address.id}"
            data.mkdir(parents=True, exist_ok=True)
            child = self._children.start(
                f"peer-{address.id}",
                server,
                self._folder.absolute() / PEER_FILE,
                *specs.peer_options(address.port, data, acl_file),
                # A short file is loaded quickly at the next start.
                "--auto-aof-rewrite-min-size",
                "4mb",
            )
            started.append(child)
        for child in started:
            child.wait_for("its data", partial(_has_printed, child, "Ready to accept connections"))

    def start(self, files: tuple[bytes, bytes], refreshed_routes: bytes) -> GateEpoch:
        """Start the authority and the sidecar, sign an epoch if necessary, and wait for a lease.

        Args:
            files: The built policy and route table.
            refreshed_routes: This route table with the models that the service has now.

        Raises:
            CliError: a process has ended, or the epoch could not be signed.
        """
        self._children.start_role("authority", self._folder / AUTHORITY_FILE)
        sidecar = self._children.start_role("sidecar", self._folder / SIDECAR_FILE)
        job = partial(
            gate_epoch.ensure,
            trust=self._target.trust,
            files=files,
            signed=self._record.signed,
            load_keys=self._epoch_keys,
            earlier=self._record.in_force,
            refreshed_routes=refreshed_routes,
        )
        try:
            current = self._target.run(job)
        except CeremonyError as error:
            self._children.check_running()
            raise CliError(f"up: {error}", terminal.BAD_DATA) from None
        self._remember(current, (canonical.digest(files[0]), canonical.digest(refreshed_routes)))
        deadline = boot_after(clock.now().boot, OPEN_MS)

        def has_settled() -> bool:
            self._children.check_running()
            if (state := self._read_state()) is None:
                return False
            has_epoch = (state["epoch"] or {}).get("seq", 0) >= current.epoch.seq
            is_halted = state["state"] in ("halted", "quarantined")
            is_late = ms_until(deadline, clock.now().boot) <= 0
            return is_late or is_halted or (has_epoch and state["reason"] is None)

        sidecar.wait_for("its status port", has_settled)
        return current

    def refresh_routes(self, routes: bytes | None) -> int | None:
        """Sign a route table unless the user has issued one, and return the new epoch's number.

        With None, the method only reads which route table is in force.

        Raises:
            CeremonyError: the epoch could not be signed.
            CliError: too few peers answer, or the keys are missing.
        """
        assert self._record.signed is not None, "the gate has started"
        policy, signed = self._record.signed
        job = partial(
            gate_epoch.replace_routes,
            trust=self._target.trust,
            signed=signed,
            routes=routes,
            load_keys=self._epoch_keys,
        )
        current = self._target.run(job)
        self._remember(current, (policy, signed if routes is None else canonical.digest(routes)))
        return current.epoch.seq if current.is_new else None

    def watch(self, on_state: Callable[[Mapping[str, Any]], None]) -> None:
        """Restart processes, and print warnings and changes of the state, until interrupted.

        Args:
            on_state: Gets each answer of the sidecar's status port.

        Raises:
            CliError: a process that the gate needs keeps failing.
        """
        shown = ""
        sidecar = next(child for child in self._children.started if child.name == "sidecar")
        with sidecar.log.open("rb") as log:
            while True:
                self._children.restart_ended(self._can_continue)
                if (state := self._read_state()) is None:
                    shown = ""  # the user then sees when the sidecar is back
                elif (line := report.describe_state(state)) != shown:
                    terminal.print_text(shown := line)
                if state is not None:
                    on_state(state)
                for warning in report.new_warnings(log):
                    terminal.print_text(warning, err=True)
                time.sleep(WATCH_S)

    def _epoch_keys(self) -> Sequence[Signer]:
        return load_keys(Values(context_folder.read(self._folder)).keys("epoch"))

    def _remember(self, current: GateEpoch, signed: tuple[str, str]) -> None:
        self.signed_routes = current.plan.routes
        self._record.signed, self._record.in_force = signed, current.plan.blobs
        self._record.save(self._folder)

    def _can_continue(self, names: Collection[str]) -> bool:
        """Return whether the gate can be open if only the processes with these names run."""
        quorum = self._target.trust.body.quorum
        peers = quorum.n if self._record.peers else sum(name.startswith("peer-") for name in names)
        return "sidecar" in names and "authority" in names and peers >= max(quorum.r, quorum.w)

    def _read_state(self) -> dict[str, Any] | None:
        with contextlib.suppress(CliError):
            return fetch_state(self.status_url)
        return None


def _has_printed(child: processes.Process, text: str) -> bool:
    return any(text in line for line in child.lines())
