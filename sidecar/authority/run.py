"""Runs one authority replica: the issuer with its keys, and its ports."""

import asyncio
import os
import sys
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from functools import partial
from pathlib import Path

from aiohttp import web

from sidecar import __version__
from sidecar.authority import (
    clock_check,
    conditions,
    fleet,
    governance_tiles,
    key_files,
    public_port,
    state_route,
)
from sidecar.authority.archive.folder import ArchiveFolder
from sidecar.authority.archive.keeper import ArchiveKeeper
from sidecar.authority.evidence import download_route
from sidecar.authority.governance.authority_witness import open_witness
from sidecar.authority.governance.evidence import EvidenceKeeper
from sidecar.authority.governance.keeper import GovernanceKeeper
from sidecar.authority.growth.watch import GrowthWatch
from sidecar.authority.instances.keeper import PEER_TIMEOUT_MS
from sidecar.authority.issuer_driver import IssuerDriver
from sidecar.authority.key_files import KeyFile
from sidecar.authority.peer_lanes import SPARE_LANES
from sidecar.core.issuer.fleet import Member
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.core.reason import Reason
from sidecar.runtime.config import read
from sidecar.runtime.config.sections import AuthorityConfig
from sidecar.runtime.host import clock, signer
from sidecar.runtime.host.signer import FileSigner
from sidecar.runtime.process.network import open_peers
from sidecar.runtime.process.ports import listen, listen_public
from sidecar.runtime.process.signals import Shutdown
from sidecar.runtime.process.start import begin_start, finish_start
from sidecar.runtime.process.start_error import StartError
from sidecar.runtime.process.tls_renewal import RenewedTls
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.peer_failures import CeremonyError, explain_failures
from sidecar.runtime.telemetry import authority_metrics, exposition, http_server, logs, status_port
from sidecar.runtime.telemetry.certificates import of_own_port, tls_servers
from sidecar.runtime.telemetry.expiry_watch import ExpiryWatch
from sidecar.runtime.telemetry.logs import Log

START_TIMEOUT_MS = 2_000  # for a peer, while no beat waits for it

Job = Callable[[], Coroutine[None, None, None]]  # works until it is cancelled


async def run_authority(path: Path) -> None:
    """Run one authority replica until SIGTERM.

    Raises:
        ConfigError, StartError, KeyFileError, StateError: the process cannot start; nothing was
            published.
    """
    loaded = read.read_authority(path, os.environ)
    start = begin_start(loaded)
    config, trust = loaded.config, start.trust
    log = logs.setup(config.log_level, sys.stdout, lambda _level: None)
    log.info(logs.STARTED, version=__version__, role="authority", domain=trust.domain)
    start.log_warnings(log)
    paths = _key_paths(config)
    keys = {role: signer.load_own(file) for role, file in paths.items()}
    governance_log = None
    if Role.LOG in keys:
        copies = open_peers(config.peers, START_TIMEOUT_MS).values()
        governance_log = GovernanceKeeper(
            config.state_dir, keys[Role.LOG], trust.domain, copies, log
        )
    peers = tuple(open_peers(config.peers, config.beat.publish_ms).values())
    spares = [
        peer
        for _ in SPARE_LANES
        for peer in open_peers(config.peers, config.beat.publish_ms).values()
    ]
    condition_log = conditions.ConditionLog(partial(_log_condition, log), clock.now)
    driver = IssuerDriver(
        config,
        trust,
        keys[Role.BEAT],
        peers,
        clock.now,
        condition_log.on_event,
        spares=spares,
        governance_log=governance_log,
        on_peer_status=authority_metrics.peer_lines(log),
    )
    if driver.trust.version > trust.version:
        log.info(logs.TRUST, version=driver.trust.version, file_version=trust.version)
    await _check_roles(config, keys, driver.trust)
    files = [KeyFile(Role.BEAT, paths[Role.BEAT], keys[Role.BEAT], driver.offer_key)]
    routes: list[web.RouteDef] = []
    jobs: list[Job] = []
    if Role.WITNESS in keys:
        witness = open_witness(config, keys[Role.WITNESS], driver, log)
        routes += witness.routes()
        jobs.append(witness.run)
        files += [KeyFile(Role.WITNESS, paths[Role.WITNESS], keys[Role.WITNESS], witness.use_key)]
    if governance_log is not None:
        routes += governance_tiles.routes(governance_log.tiles)
        files += [KeyFile(Role.LOG, paths[Role.LOG], keys[Role.LOG], governance_log.use_key)]
    await _serve(
        config,
        driver,
        governance_log,
        condition_log,
        files=files,
        routes=routes,
        more_jobs=jobs,
        log=log,
    )
    log.info(logs.STOPPED)


async def _serve(
    config: AuthorityConfig,
    driver: IssuerDriver,
    governance_log: GovernanceKeeper | None,
    condition_log: conditions.ConditionLog,
    *,
    files: Sequence[KeyFile],
    routes: list[web.RouteDef],
    more_jobs: Sequence[Job],
    log: Log,
) -> None:
    tls = None if config.tls is None else RenewedTls(config.tls)
    expiries = _watch_expiries(config, driver, tls, log)
    archive = _open_archive(config, driver, log)
    log_key = next((file for file in files if file.role is Role.LOG), None)
    peers = tuple(open_peers(config.peers, PEER_TIMEOUT_MS).values())
    evidence = EvidenceKeeper(config.state_dir, driver, peers, log_key, log)
    shutdown = finish_start(log)
    peers = tuple(open_peers(config.peers, START_TIMEOUT_MS).values())
    growth = GrowthWatch(config.state_dir, peers, lambda: (driver.trust, driver.key.key_id))
    status = _status_app(driver, expiries, growth, shutdown)
    status.router.add_routes([download_route.route(config.state_dir)])
    async with AsyncExitStack() as ports, asyncio.TaskGroup() as tasks:
        runner = await listen(status, config.status, log)
        ports.push_async_callback(runner.cleanup)
        if config.public is not None:
            await listen_public(ports, public_port.build(routes), config.public, tls, log)
        # After the ports, so that a start that fails leaves no record.
        clocks = tuple(open_peers(config.peers, START_TIMEOUT_MS).values())
        jobs = [
            tasks.create_task(job)
            for job in (
                driver.run(),
                key_files.watch(files, driver),
                expiries.run(),
                condition_log.run(),
                driver.collections.run(),
                archive.run(),
                evidence.run(),
                growth.run(),
                clock_check.watch(driver, clocks, config.beat.interval_ms, clock.now),
                *(run() for run in more_jobs),
            )
        ]
        if governance_log is not None:
            jobs.append(governance_log.start(tasks, driver))
        await shutdown.requested.wait()
        for job in jobs:
            job.cancel()
        await asyncio.wait(jobs)
        last_writes = [] if governance_log is None else [governance_log.finish()]
        await asyncio.gather(*last_writes, evidence.finish())


def _watch_expiries(
    config: AuthorityConfig, driver: IssuerDriver, tls: RenewedTls | None, log: Log
) -> ExpiryWatch:
    return ExpiryWatch(
        lambda: (driver.trust, driver.epoch, (driver.key.key_id,)),
        tls_servers(config),
        log,
        clock.now,
        own=lambda: () if tls is None else of_own_port(tls.context),
    )


def _open_archive(config: AuthorityConfig, driver: IssuerDriver, log: Log) -> ArchiveKeeper:
    archive = ArchiveKeeper(
        ArchiveFolder(config.state_dir),
        tuple(open_peers(config.peers, START_TIMEOUT_MS).values()),
        lambda: (driver.trust, driver.epoch, driver.content_store),
        partial(log.complain, "copies of epochs", config.state_dir),
    )
    archive.load()
    return archive


def _status_app(
    driver: IssuerDriver, expiries: ExpiryWatch, growth: GrowthWatch, shutdown: Shutdown
) -> web.Application:
    def describe(members: Sequence[Member] | None = None) -> state_route.Rows:
        return fleet.rows(driver.fleet, driver.covered_instances, clock.now(), members)

    def state(rows: state_route.Rows) -> Mapping[str, object]:
        figures = authority_metrics.state(driver.status, rows)
        return {**figures, "beat_key": driver.key.key_id, "expiries": expiries.state()}

    metrics = authority_metrics.AuthorityMetrics(
        driver.status, expiries.entries, lambda: growth.shares
    )
    routes = status_port.build(
        not_ready=lambda: None if driver.status.is_ready else Reason.NOT_SYNCED,
        state=lambda: state(describe()),
        metrics=partial(exposition.render, metrics),
        draining=shutdown.requested.is_set,
    )
    others = {path: route for path, route in routes.items() if path != state_route.PATH}
    app = http_server.status_application(others)
    app.router.add_routes([state_route.route(lambda: driver.fleet.members, describe, state)])
    return app


def _key_paths(config: AuthorityConfig) -> dict[Role, Path]:
    paths = {
        Role.BEAT: config.beat_key_file,
        Role.LOG: config.log_key_file,
        Role.WITNESS: config.witness_key_file,
    }
    return {role: path for role, path in paths.items() if path is not None}


async def _check_roles(
    config: AuthorityConfig, keys: Mapping[Role, FileSigner], trust: Trust
) -> None:
    """Check that each key has its role in this trust document, or in the newest on the peers.

    The issuer adopts newer documents itself, one by one, before its first beat.

    Raises:
        StartError: a key has its role in neither.
    """
    unlisted = {role: key for role, key in keys.items() if key.key_id not in trust.keys[role]}
    if not unlisted:
        return
    peers = tuple(open_peers(config.peers, START_TIMEOUT_MS).values())
    try:
        _, results = await peer_reads.read_unverified(peers, (redis_keys.head_key(trust.domain),))
        answering = peer_reads.answering(peers, results)
        with suppress(CeremonyError):  # of two contradictory documents, neither counts
            trust = await peer_reads.find_newest_trust(answering, trust, clock.now().wall)
    finally:
        for peer in peers:
            peer.close()
    for role, key in unlisted.items():
        if key.key_id in trust.keys[role]:
            continue
        name = role.value
        advice = f"publish a version that lists it (epochgate trust add-key --role {name}), or "
        if key.key_id in trust.revoked:
            advice = "it was revoked, so "
        elif len(answering) < trust.body.quorum.r:
            advice = f"too few peers answered to find a newer one {explain_failures(results)}, or "
        raise StartError(
            f"{name} key: {_key_paths(config)[role]}: key {key.key_id[:16]} lacks the role {name} "
            f"in version {trust.version} of the trust document; {advice}name another key in "
            f"spec.keys.{name}"
        )


def _log_condition(log: Log, level: conditions.Level, fields: dict[str, object]) -> None:
    {"info": log.info, "warning": log.warning, "error": log.error}[level](logs.AUTHORITY, **fields)
