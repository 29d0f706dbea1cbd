"""Checks of the reports that sidecars write, and of what follows without acknowledgements."""

import itertools
from collections.abc import Mapping, Sequence
from dataclasses import replace

import msgspec

from sidecar.core.objects import report
from sidecar.core.objects.report import Report
from sidecar.core.peers import redis_keys
from sidecar.deployment.conformance.check import covers, expect, settle
from sidecar.deployment.conformance.demands import in_force
from sidecar.deployment.conformance.deployment import Deployment
from sidecar.deployment.conformance.rogue_authority import RogueAuthority
from sidecar.deployment.conformance.symptoms import until_contained, until_failed, until_open
from sidecar.deployment.conformance.view import View

LINKS = 5
BACK = 6  # beats
UNACKED_MS = 1_000


@covers("2.2", "5.1", "6.4", "8.2")
async def chained_reports(deployment: Deployment) -> str:
    """Collect reports: each is signed, numbered, and names its predecessor."""
    domain, chains = deployment.rogue.trust.domain, dict[str, list[Report]]()

    async def look() -> None:
        for name, raw in deployment.peers[0].hash(redis_keys.reports_key(domain)).items():
            newest, chain = report.open_report(raw, domain), chains.setdefault(name, [])
            if not chain or chain[-1].sha256 != newest.sha256:
                chain.append(newest)
        enough = [name for name in chains if len(_links(chains[name])) >= LINKS]
        expect(len(enough) >= len(deployment.gates), f"links seen: {_counted(chains)}")

    await settle(look, deployment.limit_s)
    broken = [name for name, chain in chains.items() if not all(_links(chain))]
    expect(not broken, f"chains of {broken} are broken")
    roots = [chain[-1].body.audit for chain in chains.values()]
    return (
        f"{_counted(chains)} links seen and none broken; {sum(map(bool, roots))} name an audit head"
    )


@covers("3.5", "4.2", "9.6", "6.4")
async def hidden_reports(deployment: Deployment) -> str:
    """Demand acknowledged reports, then acknowledge none."""
    view = deployment.view
    async with deployment.replaced_authority() as rogue:
        before = rogue.newest_epoch().predicate.telemetry
        after = len(view.records("lifecycle"))
        demand = msgspec.structs.replace(before, max_unacked_ms=UNACKED_MS)
        await deployment.wait_until_served(rogue.publish_epoch(telemetry=demand))
        rogue.choose_report = lambda _: None
        denial = await until_contained(view, 5, "EG501")
        failed = await until_failed(view, 6, "EG501", after)
        rogue.choose_report = lambda seen: seen[-1]
        await until_open(view)
        await deployment.wait_until_served(rogue.publish_epoch(telemetry=before))
    return f"{denial}; {failed}; open while acknowledged"


@covers("2.2", "4.2", "6.4")
async def false_acknowledgements(deployment: Deployment) -> str:
    """Acknowledge outdated reports, then one that no sidecar wrote: neither keeps a lease."""
    view, before = deployment.view, deployment.rogue.newest_epoch().predicate.telemetry
    demand = msgspec.structs.replace(before, max_unacked_ms=UNACKED_MS)
    async with deployment.replaced_authority() as rogue, in_force(deployment, telemetry=demand):
        await settle(lambda: _heard(rogue, BACK), deployment.limit_s)
        # Nearly every beat steps back, because the sidecar may miss any single beat.
        rogue.choose_report = lambda seen: seen[-rogue.seq % BACK]
        await _until_refused(view, "EG502")
        rogue.choose_report = lambda seen: seen[-1]
        await deployment.wait_until_open()
        rogue.choose_report = lambda seen: replace(seen[-1], sha256="0" * 64)
        denial = await _until_refused(view, "EG504")
    return f"{denial}; EG502 counted for outdated reports, EG504 for one that was never made"


@covers("1.5", "7.2")
async def acknowledged_reports(deployment: Deployment) -> str:
    """Demand acknowledged reports: the authority's beats cover both sidecars."""
    rogue = deployment.rogue
    before = rogue.newest_epoch().predicate.telemetry
    demand = msgspec.structs.replace(before, max_unacked_ms=UNACKED_MS)
    await deployment.wait_until_served(rogue.publish_epoch(telemetry=demand))
    newest = deployment.newest_beat()
    expect(newest and newest.fleet.size == len(deployment.gates), "the beat covers others")
    domain = rogue.trust.domain
    reports = redis_keys.reports_key(domain)
    try:
        for peer in deployment.peers:
            peer.put(reports, b"")  # not a hash, so that the peer refuses reports
        denial = await until_contained(deployment.view, 5, "EG503")
    finally:
        for peer in deployment.peers:
            peer.delete(reports)
    await deployment.wait_until_open()
    await deployment.wait_until_served(rogue.publish_epoch(telemetry=before))
    return f"open while the authority's beats cover both; {denial} when peers take none"


def _links(chain: Sequence[Report]) -> list[bool]:
    """Return for each two consecutive reports whether the later one names the earlier."""
    pairs = itertools.pairwise(chain)
    return [
        newer.body.prev_sha256 == older.sha256
        for older, newer in pairs
        if newer.body.boot_id == older.body.boot_id and newer.body.seq == older.body.seq + 1
    ]


def _counted(seen: Mapping[str, Sequence[Report]]) -> int:
    return sum(len(_links(chain)) for chain in seen.values())


async def _heard(rogue: RogueAuthority, count: int) -> None:
    counts = rogue.report_counts()
    expect(counts and min(counts) > count, f"reports heard: {counts}")


async def _until_refused(view: View, code: str) -> str:
    """Wait until a fault is counted once more, and the lease has ended without acknowledgements."""

    async def count() -> float:
        return sum(
            value
            for name, value in (await view.gauges()).items()
            if name.startswith("epochgate_peer_reads_total{") and f'result="{code}"' in name
        )

    async def look() -> None:
        expect(await count() > before, f"{code} is counted for no peer")

    before = await count()
    await settle(look, view.limit_s)
    return await until_contained(view, 5, "EG501")


CHECKS = (chained_reports, hidden_reports, false_acknowledgements, acknowledged_reports)
