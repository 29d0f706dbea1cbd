"""Each check of `epochgate conformance` holds on a deployment; the checks name their items."""

import asyncio
from dataclasses import replace

import pytest

from sidecar.deployment.conformance import campaign
from sidecar.deployment.conformance.check import BrokenError
from sidecar.deployment.conformance.checks import all_checks, profiles
from sidecar.deployment.conformance.demands import in_force, put_profile
from sidecar.deployment.conformance.region import second_region
from sidecar.deployment.local_fleet.processes import listens, paused

pytestmark = [pytest.mark.redis, pytest.mark.slow, pytest.mark.short_lease]


@pytest.mark.parametrize("check", all_checks.EVERY, ids=lambda check: check.name)
def test_a_check_holds(check, deployment):
    result = campaign.run_check(check, deployment)
    assert result.held, result.seen


def test_a_check_is_repeated_if_a_pause_ends_the_lease_that_was_to_expire(deployment, monkeypatch):
    """On a busy machine, a sidecar may report EG107 where the check waits for EG102."""
    ask, codes = deployment.view.ask, set()

    async def ask_after_a_pause(*arguments, **options):
        if not deployment.rogue.is_active and "EG107" not in codes:
            await deployment.view.wait_for_rounds(3)  # so that no unread beat renews the lease
            with paused(deployment.here.process):
                await asyncio.sleep(1)
            await deployment.view.wait_for_rounds(1)
        answer = await ask(*arguments, **options)
        codes.add(answer.code)
        return answer

    monkeypatch.setattr(deployment.view, "ask", ask_after_a_pause)
    result = campaign.run_check(profiles.demanded_ttl, deployment)
    assert result.held, result.seen
    assert "EG107" in codes


def test_a_broken_check_leaves_neither_its_profile_nor_its_region_behind(deployment):
    ports = []

    async def give_up(_):
        profile = put_profile(deployment.rogue, parent="required")
        async with in_force(deployment, profile=profile), second_region(deployment) as peers:
            ports.extend(peer.port for peer in peers)
            raise BrokenError("given up")

    following = profiles.shipped_profiles
    assert campaign.run_check(replace(following, run=give_up), deployment).seen == "given up"
    assert not any(map(listens, ports))
    assert campaign.run_check(following, deployment).held
