"""Creates the follower of a sidecar and its driver, and connects them to peers and witnesses."""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from sidecar import __version__
from sidecar.audit.news import News
from sidecar.core.decision.gate import Gate
from sidecar.core.decision.snapshot import Hold, HoldKind
from sidecar.core.envelope import PublicKey
from sidecar.core.follower.events import LocalStatus, Notification
from sidecar.core.follower.follower import Follower, FollowerConfig
from sidecar.core.follower.reports import Identity
from sidecar.core.lease.lease import LeaseTerms
from sidecar.core.lease.quorum import PeerId
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.objects import report
from sidecar.core.objects.report import AuditHead
from sidecar.core.objects.trust import Trust
from sidecar.core.peers import high_water_marks, redis_keys
from sidecar.core.peers.fault import PeerProblem
from sidecar.core.reason import ProtocolError, Reason
from sidecar.gate.lease.follower_driver import FollowerDriver
from sidecar.gate.lease.marks_file import MarksStore
from sidecar.gate.recording.cosignatures import CosignatureCollector
from sidecar.gate.recording.peer_checkpoints import PeerCheckpoints
from sidecar.runtime.config.sections import SidecarConfig
from sidecar.runtime.host import clock, signer
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.host.signer import FileSigner
from sidecar.runtime.process.start_error import wait_for_descriptors
from sidecar.runtime.process.trust_file import TrustFileWatch
from sidecar.runtime.sync.redis_client import Peer
from sidecar.runtime.sync.server_check import check_server
from sidecar.runtime.sync.witness_client import WitnessClient, open_session
from sidecar.runtime.telemetry.logs import PEER, Log

if TYPE_CHECKING:
    from aiohttp import ClientSession

WITNESS_FINISH_S = 2.0  # longest wait for witnesses when a sidecar ends


@dataclass(frozen=True, slots=True)
class RemoteCheckpoints:
    """The peers and witnesses that remember the checkpoints of this sidecar's logs."""

    checkpoints: PeerCheckpoints
    collector: CosignatureCollector
    session: "ClientSession | None"  # None without witnesses

    async def query(self) -> None:
        """Ask all of them what they remember."""
        await asyncio.gather(self.checkpoints.query_peers(), self.collector.query_witnesses())

    async def run(self, news: News | None = None) -> None:
        """Send them the checkpoints that `news` announces, until cancelled."""
        await asyncio.gather(self.checkpoints.run(news), self.collector.run(news))

    async def finish(self) -> None:
        """Send them the last checkpoints."""
        await asyncio.gather(self.checkpoints.finish(), self.collector.finish(WITNESS_FINISH_S))

    async def close(self) -> None:
        """Close all connections."""
        self.checkpoints.close()
        if self.session is not None:
            await self.session.close()


def open_driver(
    config: SidecarConfig,
    trust: Trust,
    peers: Mapping[PeerId, Peer],
    gate: Gate,
    log: Log,
    on_notification: Callable[[Notification | PeerProblem], None],
    *,
    identity: Identity,
    local_status: Callable[[], LocalStatus],
    trust_file: TrustFileWatch,
) -> FollowerDriver | None:
    """Return the driver of the follower.

    Returns:
        None if the stored high-water marks cannot be used. Then the gate is held.

    Args:
        config: Configuration of the sidecar.
        trust: The pinned trust document.
        peers: The peers by ID.
        gate: Gets each snapshot.
        log: Gets the reason if the marks cannot be used.
        on_notification: Gets events for logs and records.
        identity: Identity of this sidecar in its reports.
        local_status: Returns the state of other parts for the reports.
        trust_file: Is told how the stored state fits the pinned document.
    """
    store = MarksStore(config.state_dir)
    reason = Reason.STATE_CORRUPT
    try:
        raw = wait_for_descriptors(store.path, store.load)
        marks = None if raw is None else high_water_marks.decode(raw, trust.domain)
        trust_in_force = _trust_in_force(marks, trust)
        if isinstance(trust_in_force, ProtocolError):
            reason = trust_in_force.reason
            raise trust_in_force
        follower = Follower(trust_in_force, _follower_config(config, identity), marks)
    except (OSError, ProtocolError) as error:
        log.complain("marks", store.path, error)
        why = error.detail if isinstance(error, ProtocolError) else error.strerror
        trust_file.state_problem = (
            f"{store.path.name} in state.dir cannot be used: {why}; see: epochgate explain "
            "damaged-sidecar-state"
        )
        gate.place_hold(Hold(reason, HoldKind.LATCHED))
        return None
    trust_file.on_start(trust_in_force, marks)
    return FollowerDriver(
        follower,
        peers,
        store,
        clock=clock.now,
        publish=gate.publish,
        notify=on_notification,
        random_bytes=fresh_bytes,
        channel=redis_keys.push_channel(trust.domain),
        local_status=local_status,
    )


def open_remote_checkpoints(
    config: SidecarConfig,
    trust: Trust,
    peers: Mapping[PeerId, Peer],
    identity: Identity,
    logs: Mapping[str, Path],
    *,
    gate: Gate,
    log: Log,
) -> RemoteCheckpoints:
    """Return the peers and witnesses that remember the checkpoints of the given logs."""
    public = PublicKey(bytes.fromhex(identity.public))
    checkpoints = PeerCheckpoints(
        logs,
        public,
        trust.domain,
        peers,
        keys_on=lambda peer: identity.pod_keys(trust.domain, peer),
        place_hold=gate.place_hold,
        log=log,
        draw=fresh_bytes,
        period_s=config.audit.checkpoint_period_ms / 1000,
    )
    session = open_session() if config.audit.witnesses else None
    witnesses = [
        WitnessClient(one.url, session, one.tls_files) for one in config.audit.witnesses if session
    ]
    collector = CosignatureCollector(
        logs,
        public,
        witnesses,
        witness_policy=lambda: gate.snapshot.witness_policy,
        place_hold=gate.place_hold,
        log=log,
        clock=clock.now,
        period_s=min(1.0, config.audit.checkpoint_period_ms / 4000),
    )
    return RemoteCheckpoints(checkpoints, collector, session)


async def follow(
    driver: FollowerDriver | None, remote_checkpoints: RemoteCheckpoints, news: News | None = None
) -> None:
    """Ask what others remember of the logs, then follow the peers and send out new checkpoints."""
    if driver is not None:
        driver.publish_snapshot()
    await remote_checkpoints.query()
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(remote_checkpoints.run(news))
        if driver is not None:
            tasks.create_task(driver.run())


async def check_servers(peers: Mapping[PeerId, Peer], log: Log) -> None:
    """Log a warning for each peer that is too old, a replica or a part of a cluster."""

    async def check(peer: Peer) -> None:
        await check_server(
            peer, lambda why: log.warning(PEER, peer=peer.id, result="unsupported", problem=why)
        )

    await asyncio.gather(*map(check, peers.values()))


async def report_without_follower(
    config: SidecarConfig,
    trust: Trust,
    peers: Mapping[PeerId, Peer],
    identity: Identity,
    local_status: Callable[[], LocalStatus],
) -> None:
    """Tell the fleet why the gate stays closed, if `open_driver` has returned no driver."""
    # Imported here: a working sidecar needs none of the code with which commands read peers.
    from sidecar.gate.lease import without_follower  # noqa: PLC0415

    await without_follower.send_reports(identity, trust, peers, local_status, config.sync.poll_ms)


def _trust_in_force(marks: high_water_marks.Marks | None, pinned: Trust) -> Trust | ProtocolError:
    try:
        return high_water_marks.trust_in_force(marks, pinned, clock.now().wall)
    except ProtocolError as error:
        return error


def _follower_config(config: SidecarConfig, identity: Identity) -> FollowerConfig:
    """Return the follower's settings. The follower itself applies stricter signed limits."""
    sync = config.sync
    terms = LeaseTerms(sync.ttl_ms, sync.skew_ms, sync.drift_ppm, sync.freshness)
    peers = tuple(PeerId(peer.id) for peer in sync.peers)
    return FollowerConfig(
        config.service,
        config.region,
        peers,
        sync.quorum,
        terms,
        sync.poll_ms,
        sync.step_ms,
        config.integrity.max_age_ms,
        identity.instance,
        identity,
        parent_key=config.parent_key_file is not None,
        timeout_ms=sync.timeout_ms,
    )


def identity(config: SidecarConfig, key: FileSigner) -> Identity:
    """Return the identity of this sidecar for its reports."""
    return Identity(
        instance=report.instance_name(config.service, key.key_id),
        key_id=key.key_id,
        public=key.public.hex(),
        boot_id=fresh_bytes(16).hex(),
        service=config.service,
        region=config.region,
        build=__version__,
        sign=lambda payload_type, payload: signer.sign(payload_type, payload, key),
    )


def audit_head(checkpoint: Checkpoint | None) -> AuditHead | None:
    """Return the newest checkpoint of the log of this process in the form of a report."""
    if checkpoint is None:
        return None
    return AuditHead(origin=checkpoint.origin, size=checkpoint.size, root=checkpoint.root.hex())
