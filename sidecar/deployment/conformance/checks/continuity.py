"""Checks of the lease: a silent authority, altered beats, and beats that prove no freshness."""

import asyncio

from sidecar.deployment.conformance.check import covers, expect, settle
from sidecar.deployment.conformance.deployment import Deployment
from sidecar.deployment.conformance.symptoms import until_contained, until_failed, until_open
from sidecar.deployment.conformance.view import unmet_validations
from sidecar.deployment.local_fleet.processes import paused

AVAILABLE = 200


@covers("1.1", "3.1", "3.9", "4.1", "4.9", "8.8")
async def silent_authority(deployment: Deployment) -> str:
    """Freeze the authority: each sidecar denies requests within the ttl, and recovers by itself."""
    began = len(deployment.view.records("decision"))
    with paused(deployment.authority):
        views = [gate.view for gate in deployment.gates]
        denials = await asyncio.gather(*(until_contained(view, 1, "EG102") for view in views))
        for path in ("/livez", "/readyz", "/metrics", "/v1/state"):
            answer = await deployment.view.get(path)
            expect(answer.status == AVAILABLE, f"{path} answers {answer} while contained")
        issued = deployment.newest_beat()
    decided = deployment.view.records("decision")[began:]
    permitted = [line["ts"] for line in decided if line["decision"] == "permit"]
    expect(permitted and issued, "nothing was permitted before")
    assert issued is not None
    late_ms = max(permitted) - issued.issued_at
    expect(late_ms < deployment.timing.ttl, f"permitted {late_ms} ms after the last beat")
    await deployment.wait_until_open()
    bound = f"ttl {deployment.timing.ttl}"
    return f"both {denials[0]}; last permit {late_ms} ms after the last beat, {bound}"


@covers("1.3", "1.7", "3.6", "4.4", "5.1", "7.7", "9.2")
async def altered_beats(deployment: Deployment) -> str:
    """Change each signature, twice: both sidecars report the same reasons each time."""
    after = len(deployment.view.records("lifecycle"))
    denial, complaints = "", []
    async with deployment.replaced_authority() as rogue:
        for _ in range(2):
            rogue.beat_for_peer = _flipped
            denial = await until_contained(deployment.view, 6, "EG601")
            complaints.append(await _same(deployment))
            rogue.beat_for_peer = lambda _, raw: raw
            await deployment.wait_until_open()
    failed = await until_failed(deployment.view, 2, "EG801", after)
    expect(complaints[0] == complaints[1], f"first {complaints[0]}, then {complaints[1]}")
    counted = [
        name
        for name, value in (await deployment.view.gauges()).items()
        if name.startswith("epochgate_peer_reads_total") and 'result="EG601"' in name and value
    ]
    expect(len(counted) == len(deployment.peers), f"counted for {counted}")
    return f"{denial}; {failed}; both say {complaints[0]}, twice; counted for each peer"


@covers("1.1", "5.7", "9.5")
async def uncovered_beats(deployment: Deployment) -> str:
    """Demand a nonce, and publish valid beats that cover no report of the sidecar."""
    gate, view = deployment.there, deployment.there.view
    async with deployment.replaced_authority() as rogue:
        gate.sidecar.configure(freshness="both")
        try:
            await gate.restart()
            await until_open(view)
            after = len(view.records("lifecycle"))
            rogue.choose_report = lambda _: None
            denial = await until_contained(view, 1, "EG108")
            failed = await until_failed(view, 5, "EG108", after)
            rogue.choose_report = lambda seen: seen[-1]
            await until_open(view)
        finally:
            gate.sidecar.configure()
        await gate.restart()
        await until_open(view)
    return f"{denial}; {failed}; open while they cover its reports"


def _flipped(_: int, raw: bytes) -> bytes:
    at = raw.index(b'"sig":"') + 20
    return raw[:at] + (b"A" if raw[at : at + 1] != b"A" else b"B") + raw[at + 1 :]


async def _same(deployment: Deployment) -> dict[int, list[str]]:
    """Return which validations fail and why, once both sidecars report the same."""

    async def look() -> dict[int, list[str]]:
        here, there = [unmet_validations(await gate.view.state()) for gate in deployment.gates]
        expect(here == there, f"here {here}, there {there}")
        expect(here.keys() == {1, 6, 8}, f"validations: {here}")
        return here

    return await settle(look, deployment.limit_s)


CHECKS = (silent_authority, altered_beats, uncovered_beats)
