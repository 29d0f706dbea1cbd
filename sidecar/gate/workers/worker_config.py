"""The messages between a worker and the process that started it.

The configuration goes through a socket and not through arguments or environment variables, because
it contains the keys of the upstream fence and of parent decisions. It contains no address and no
password of a peer, because a worker does not connect to peers.
"""

import socket
from dataclasses import replace
from pathlib import Path

import msgspec

from sidecar.core.decision.snapshot import HoldKind
from sidecar.runtime.config import handover
from sidecar.runtime.config.sections import SidecarConfig
from sidecar.runtime.telemetry.aggregation import Figures

REPORT_MAX_BYTES = 256 * 1024
REPORT_S = 0.1
QUIET_REPORT_S = 0.75  # longest time between two reports of a worker without clients
QUIET_FIGURES_MS = 5_000  # greatest age of the metrics of a worker in which nothing happens
NEW_SNAPSHOT = b"\0"  # sent after the configuration: there is a new snapshot
HURRY = b"\1"  # sent when the worker must not wait for running exchanges
NEW_CHECKPOINT = b"\2"  # sent by the worker: its log has a new checkpoint
_CHUNK_BYTES = 65_536


class WorkerConfig(msgspec.Struct, frozen=True):
    """Everything that a worker needs to start.

    Attributes:
        index: Number of the worker, from 0.
        origin: Name of its log.
        trust: Digest of the trust document, for its first record.
        settings: Packed configuration; see `config`.
        fence_key: Key of the upstream fence, hex; the same for all workers.
        parent_keys: Keys of parent decisions at the start of the sidecar, hex.
        snapshots: Descriptor of the shared memory with snapshots.
        reports: Descriptor of the shared memory for status reports.
        socks: Descriptors of the listening sockets of `listen.inbound`.
        authz_socks: Descriptors of the listening sockets of `listen.authz.http`.
    """

    index: int
    origin: str
    trust: str
    settings: object
    fence_key: str | None
    parent_keys: tuple[str, ...]
    snapshots: int
    reports: int
    socks: tuple[int, ...]
    authz_socks: tuple[int, ...] = ()

    @property
    def config(self) -> SidecarConfig:
        """Return the configuration with the worker's own log folder and without peers."""
        config = handover.unpack(self.settings)
        assert isinstance(config, SidecarConfig)
        return config


class WorkerStatus(msgspec.Struct, frozen=True):
    """Status report that a worker writes every `REPORT_S`, or less often while it is idle.

    Attributes:
        boot: Boot time of this report; nanoseconds.
        generation: Number of its current snapshot; 0 if there is none.
        state: State of its gate.
        reason: Reason code if the gate is closed, else None.
        holds: Reason codes of its holds, most severe first.
        local_holds: Reason code and kind of each hold that the worker has placed itself.
        in_flight: Number of running exchanges.
        connections: Number of client connections.
        audit: Figures of its log by name.
        figures: All its metrics.
    """

    boot: int
    generation: int
    state: str
    reason: str | None
    holds: tuple[str, ...]
    in_flight: int
    connections: int
    audit: dict[str, int]
    figures: Figures
    local_holds: tuple[tuple[str, HoldKind], ...] = ()


def settings_for(config: SidecarConfig, index: int) -> object:
    """Return the packed configuration of one worker."""
    audit = replace(config.audit, dir=log_folder(config, index))
    return handover.pack(replace(config, audit=audit, sync=replace(config.sync, peers=())))


def log_folder(config: SidecarConfig, index: int) -> Path:
    """Return the log folder of one worker."""
    return config.audit.dir / f"worker-{index}"


def send(channel: socket.socket, config: WorkerConfig) -> None:
    """Send a worker its configuration. The worker need not run yet.

    Raises:
        OSError: the channel is closed.
    """
    channel.sendall(msgspec.json.encode(config) + b"\n")


def receive(channel: socket.socket) -> WorkerConfig:
    """Return the configuration of this worker, and leave later messages in the channel.

    Raises:
        EOFError: the process that started this worker is gone.
        msgspec.DecodeError: the message comes from another version.
    """
    raw = b""
    while not raw.endswith(b"\n"):
        # Read only up to the newline: a notification after it must stay in the channel.
        peeked = channel.recv(_CHUNK_BYTES, socket.MSG_PEEK)
        if not peeked:
            raise EOFError("no configuration was received")
        end = peeked.find(b"\n") + 1
        raw += channel.recv(end or len(peeked))
    return msgspec.json.decode(raw, type=WorkerConfig)
