"""Read what a stored halt stops, print it, and check that sidecars accept the halt."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from sidecar import terminal
from sidecar.cli.fleet_status import other_deployment, reports
from sidecar.cli.halt import delivery, known_names, old_processes, repairs
from sidecar.cli.halt.known_names import KnownNames
from sidecar.cli.halt.scope import describe_effect
from sidecar.core.decision.partial_halts import halt_reason
from sidecar.core.issuer.fleet import Member
from sidecar.core.objects import halt
from sidecar.core.objects.halt import Order
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.reason import ProtocolError
from sidecar.core.wording import list_names
from sidecar.runtime.host import clock
from sidecar.runtime.sync import peer_failures, peer_reads
from sidecar.runtime.sync.peer_failures import CeremonyError, advise
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import CliError


@dataclass(frozen=True, slots=True)
class Outcome:
    """What the peers said after the halt was written."""

    results: dict[str, str]
    trust: Trust
    names: KnownNames | None
    members: Sequence[Member]
    other_epoch: str | None
    repaired: Mapping[str, str]
    too_old: str


async def read_outcome(
    peers: Sequence[Peer], trust: Trust, order: Order, results: dict[str, str]
) -> Outcome:
    """Read the fleet from the peers that have answered the write, whose `results` are given."""
    now = clock.now().wall
    with suppress(CeremonyError):  # two documents contradict each other
        trust = await peer_reads.find_newest_trust(peers, trust, now)
    repaired = await repairs.repair_after_halt(peers, trust, results)
    names = await known_names.read_names(peers, trust, now)
    other = None if names else await other_deployment.describe_other_epoch(peers, trust)
    members = await reports.read_instances(peers, trust, now)
    is_tool = order.body.scope.kind == "tool"
    too_old = await old_processes.find(peers, trust, members) if is_tool else ""
    return Outcome(results, trust, names, members, other, repaired, too_old)


def print_outcome(order: Order, outcome: Outcome, output: str) -> None:
    """Print the halt and its effect. Raise CliError if it may not be in force everywhere."""
    scope, members = order.body.scope, outcome.members
    stopped = [one.name for one in members if halt_reason(scope, one.report.body.service, one.name)]
    undo = None
    if scope.kind != "drill":
        undo = delivery.clear_command(outcome.trust, order.body.halt_id)
    reach = delivery.find_reach(outcome.trust, outcome.results, outcome.repaired)
    effect = describe_effect(scope.kind, scope.value)
    if reach.unreached and undo is not None:
        effect += ", but only in the regions that were reached"
    fields: dict[str, object] = {"halt_id": order.body.halt_id, "stops": effect}
    steps = delivery.draft_commands(outcome.trust, order.body.halt_id) if undo else []
    if output == "json":
        fields |= {"instances": stopped, "undo": undo, "undo_with_draft": steps}
    delivery.print_delivery("halt", reach, outcome.results, output, fields)
    _check_accepted(order, outcome)
    if outcome.too_old:
        terminal.print_text(f"warning: halt: {old_processes.after_halt(outcome.too_old)}", err=True)
    if doubts := known_names.describe_doubts(scope, outcome.names, members):
        terminal.print_text(*doubts, err=True)
    if output != "json" and undo is not None:
        _print_effect(order, outcome, stopped, has_doubt=bool(doubts))
        heading = "To end the halt:"
        if steps:
            need = outcome.trust.role_keys(Role.RESUME).threshold
            terminal.print_text(
                f"To end the halt, write a draft, get it signed with {need} resume keys, and "
                "publish it:",
                *(f"  {step}" for step in steps),
                err=True,
            )
            heading = f"Or, with {need} resume keys on this machine:"
        terminal.print_text(heading, f"  {undo}", err=True)
    reach.check("halt", "whose sidecars go on serving")


def _print_effect(
    order: Order, outcome: Outcome, stopped: Sequence[str], *, has_doubt: bool
) -> None:
    scope, members = order.body.scope, outcome.members
    if stopped:
        count = reports.count_instances(len(stopped), len(members))
        terminal.print_text(f"The halt stops {count}: {list_names(stopped)}", err=True)
    elif members and (scope.kind in ("model", "tool", "tenant") or not has_doubt):
        names = list_names([member.name for member in members])
        terminal.print_text(f"The halt applies to such requests on: {names}", err=True)
    if scope.kind == "route" and outcome.names and scope.value in outcome.names.routes:
        paths = list_names(outcome.names.routes[scope.value])
        terminal.print_text(f"Route {scope.value} has these paths: {paths}", err=True)


def _check_accepted(order: Order, outcome: Outcome) -> None:
    """Check that sidecars accept the published halt, as far as the peers can tell."""
    trust = outcome.trust
    has_quorum = list(outcome.results.values()).count(peer_failures.OK) >= trust.body.quorum.r
    if outcome.other_epoch is not None and not has_quorum:
        terminal.print_text(
            f"warning: halt: sidecars may ignore it: {outcome.other_epoch}", err=True
        )
    elif outcome.other_epoch is not None:
        raise CliError(
            f"halt: {outcome.other_epoch}; sidecars of that deployment ignore this halt: to stop "
            "them, use their trust document and one of its halt keys",
            terminal.BAD_DATA,
        )
    try:
        halt.open_order(order.raw, trust, clock.now().wall)
    except ProtocolError as error:
        if not has_quorum:
            raise CliError(
                f"halt: it was published, but trust version {trust.version} does not accept it "
                f"({error}), and too few peers answer to find a newer version; sign it with "
                f"another key as well, and {advise(outcome.results)}",
                terminal.BAD_DATA,
            ) from None
        raise CliError(
            f"halt: sidecars ignore it: trust version {trust.version} is in force: {error}; sign "
            "it again with a key that still has its role",
            terminal.BAD_DATA,
        ) from None
