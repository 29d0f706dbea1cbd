"""Checks that change nothing, and can therefore inspect a sidecar that serves real requests.

They also hold for a sidecar that denies requests: everything it reports has to agree, and requests
without a route must never pass.
"""

import asyncio
from pathlib import Path

from sidecar.core.decision.validations import VALIDATIONS
from sidecar.core.reason import BY_CODE
from sidecar.deployment.conformance.check import (
    BrokenError,
    Check,
    InapplicableError,
    covers,
    expect,
    settle,
)
from sidecar.deployment.conformance.view import View, gauge, unmet_validations
from sidecar.deployment.local_fleet import fleet

UNROUTED = "/epochgate-conformance/no-such-route"
MARK = {"x-epochgate-test": "conformance"}  # the audit log shows these requests as tests
SECTION_3 = tuple(f"3.{number}" for number in range(1, 9))
TRIES = 3


@covers(*SECTION_3, "8.2")
async def shown_validations(view: View) -> str:
    """Read eight validations by number and name: state and gauges agree."""

    async def look() -> str:
        state, samples = await view.state(), await view.gauges()
        shown = [(item["number"], item["name"]) for item in state.get("validations", ())]
        expected = [(number, name) for number, (name, _) in enumerate(VALIDATIONS, start=1)]
        expect(shown == expected, f"validations shown: {shown}")
        for item in state["validations"]:
            value = gauge(samples, item["number"])
            expect(value == item["holds"], f"{item['number']}: {item['holds']}, gauge {value}")
        unmet = unmet_validations(state)
        return f"state {state['state']}; not holding: {unmet or 'none'}"

    return await settle(look, view.limit_s)


@covers("3.9", "4.9")
async def consistent_state(view: View) -> str:
    """Read the state: a sidecar that runs holds a lease, and any other gives a reason."""

    async def look() -> str:
        state = await view.state()
        running, lease = state["state"] == "running", state["lease"]
        if running:
            expect(lease and lease["left_ms"] > 0, f"running with lease {lease}")
            expect(state["reason"] is None, f"running because of {state['reason']}")
            return f"running; {lease['left_ms']} ms left"
        expect(state["reason"] in BY_CODE, f"{state['state']} without a reason")
        return f"{state['state']} {state['reason']} {' '.join(state['causes'])}"

    return await settle(look, view.limit_s)


@covers("1.6", "8.3")
async def unrouted_request(view: View) -> str:
    """Request a path without a route: the denial has a reason, a decision ID and an error body."""
    answer = await view.ask("GET", UNROUTED, MARK)
    if answer.headers.get("x-epochgate-decision") == "permit":
        raise InapplicableError(f"GET {UNROUTED} got {answer}: a route and the policy permit it")
    expect(answer.status in (403, 503), f"GET {UNROUTED} got {answer}")
    expected = {"origin": "gate", "decision": "deny"}
    headers = {name: answer.headers.get(f"x-epochgate-{name}") for name in expected}
    expect(headers == expected, f"headers: {dict(answer.headers)}")
    expect(answer.code in BY_CODE, f"reason {answer.code!r} is not in the table")
    expect(answer.headers.get("x-epochgate-decision-id"), "no decision id")
    body = answer.document
    expect(body.get("reason") == answer.code, f"the body says {body.get('reason')}")
    expect(body.get("error", {}).get("code") == answer.code, "the body's error has another code")
    return f"{answer.status} {answer.code}, headers and body agree"


@covers("1.6")
async def refused_methods(view: View) -> str:
    """Send a TRACE request: it is never forwarded."""
    answer = await view.ask("TRACE", UNROUTED, MARK)
    expect(answer.status in (405, 503), f"TRACE got {answer}")
    expect(answer.code in BY_CODE, f"reason {answer.code!r} is not in the table")
    return str(answer)


@covers("8.1", "8.2", "8.8")
async def available_status(view: View) -> str:
    """Read probes, metrics and state: they respond even while requests are denied."""
    for path, statuses in (("/livez", (200,)), ("/readyz", (200, 503)), ("/metrics", (200,))):
        answer = await view.get(path)
        expect(answer.status in statuses, f"{path} answered {answer}")
    names = {name.partition("{")[0] for name in await view.gauges()}
    expected = {
        "epochgate_validation",
        "epochgate_lease_remaining_seconds",
        "epochgate_trust_version",
    }
    expect(expected <= names, f"metrics missing: {sorted(expected - names)}")
    return f"{len(names)} metrics"


@covers("6.1", "8.5")
async def verified_log(view: View) -> str:
    """Verify the audit log, if its folder is readable."""
    assert view.journal is not None
    output = ""
    for _ in range(TRIES):  # the sidecar writes to the log meanwhile
        done = await asyncio.to_thread(
            fleet.run_command, Path(), "audit", "verify", str(view.journal)
        )
        output = " ".join((done.out + done.err).split())
        if done.status == 0:
            return output[:100]
    raise BrokenError(f"audit verify: {output[:200]}")


# Grouped by what they read: the status port, the port for clients, the audit folder.
STATUS: tuple[Check[View], ...] = (shown_validations, consistent_state, available_status)
REQUESTS: tuple[Check[View], ...] = (unrouted_request, refused_methods)
LOG: tuple[Check[View], ...] = (verified_log,)
