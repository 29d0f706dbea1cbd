"""Ask an inspected sidecar who it is, and which requirements its epoch does not demand."""

import asyncio
from collections.abc import Mapping

import msgspec

from sidecar import __version__
from sidecar.core.demands import Demand
from sidecar.core.expiry import format_date
from sidecar.deployment.conformance.view import View
from sidecar.deployment.local_fleet.transport import Transport
from sidecar.explain import requirement_results
from sidecar.explain.requirement_results import Run
from sidecar.runtime.host import clock


class _Epoch(msgspec.Struct):
    seq: int
    enforcement: str
    # The first release does not say what its epoch demands, so nothing is called "not demanded".
    demands: tuple[str, ...] = tuple(Demand)


class _State(msgspec.Struct):
    instance: str | None = None
    domain: str | None = None
    version: str | None = None
    epoch: _Epoch | None = None
    policy: dict[str, str | None] = msgspec.field(default_factory=dict)
    profile: dict[str, str] = msgspec.field(default_factory=dict)


def inspect(
    view: View | None, transport: Transport = Transport.HTTP1
) -> tuple[Run, dict[str, str]]:
    """Return where the checks run now, and requirement -> why it is not demanded there.

    Args:
        view: The inspected sidecar; None for a test fleet, whose checks make their own demands.
        transport: That of the test fleet.
    """
    if view is None:
        return Run(clock.now().wall, __version__, "test fleet", transport=transport), {}
    run, not_demanded = from_state(asyncio.run(_read_state(view)), clock.now().wall)
    used = view.transport if view.inbound else None
    return msgspec.structs.replace(run, transport=used), not_demanded


def from_state(unchecked: Mapping[str, object], now_ms: int) -> tuple[Run, dict[str, str]]:
    """Return the same as `inspect`, from the answer to `/v1/state`."""
    try:
        state = msgspec.convert(unchecked, _State)
    except msgspec.ValidationError:  # something else listens there, and the checks will say so
        state = _State()
    epoch = state.epoch
    run = Run(
        now_ms,
        __version__,
        "installation",
        state.instance,
        state.version,
        state.domain,
        None if epoch is None else epoch.seq,
    )
    if epoch is None:
        return run, {}
    return run, requirement_results.not_demanded(
        epoch.demands,
        state.profile.get("name", ""),
        is_observed="observe" in (epoch.enforcement, state.policy.get("mode")),
    )


def describe(run: Run) -> str:
    """Return a sentence about when and where the checks ran."""
    start = f"Checked at {format_date(run.at_ms)} by Epochgate {run.version}"
    if run.transport not in (None, Transport.HTTP1):
        start += f" over {Transport(run.transport).text}"
    if run.target == "test fleet":
        return f"{start}, on a test fleet that it started. This says nothing of your installation."
    if run.instance is None:
        return f"{start}, on a running sidecar that did not say who it is."
    epoch = "no epoch" if run.epoch is None else f"epoch {run.epoch}"
    version = f"version {run.sidecar_version or 'unknown'}"
    return (
        f"{start}, on the running sidecar {run.instance} ({version}, domain {run.domain}, {epoch})."
    )


async def _read_state(view: View) -> Mapping[str, object]:
    async with view.connected():
        return (await view.get("/v1/state")).document
