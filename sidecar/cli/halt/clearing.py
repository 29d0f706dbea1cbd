"""End a halt or a quarantine: choose the halt, say what resumes, then sign and publish the clear.

Without an ID, a read quorum must show that exactly one halt is in force. With fewer answers, the
command could end another halt than the one that the user has in mind.
"""

import difflib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from sidecar import terminal
from sidecar.authority.signing import order_signer, regions
from sidecar.authority.signing.order_signer import OrderRequest
from sidecar.authority.signing.peer_orders import PeerOrders
from sidecar.cli.fleet_status import reports
from sidecar.cli.halt import compacting, delivery, old_processes, quarantine, repairs
from sidecar.cli.halt.scope import describe_effect
from sidecar.cli.options.peer_options import PeerTarget
from sidecar.cli.output.next_command import format_command
from sidecar.core.decision.partial_halts import halt_reason
from sidecar.core.issuer.fleet import Member
from sidecar.core.objects.halt import Order
from sidecar.core.objects.trust import Role
from sidecar.core.reason import Reason
from sidecar.core.wording import format_time, list_names
from sidecar.runtime.host import clock
from sidecar.runtime.host.signer import Signer
from sidecar.runtime.sync.peer_failures import CeremonyError, explain_failures
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import CliError


def clear_halt(
    target: PeerTarget, request: OrderRequest, keys: Sequence[Signer], output: str
) -> None:
    """Sign and publish a clear; if the request names no ID, for the only halt in force.

    Raises:
        CliError: nothing was signed, no peer stored the clear, or it may not have reached a region.
    """
    found, members = target.run(lambda peers: quarantine.read_fleet(peers, target.trust))
    trust, halt_id = found.trust, request.clears or only_halt(found, members)
    if len(causes := quarantine.with_same_cause(found, members, halt_id)) > 1:
        quarantine.publish_clears(target, found, causes, request, keys, output=output)
        _warn_of_other_halts(found.orders.active, members)
        return
    try:
        delivery.check_clear_keys(trust, keys)
        print_preview(found, members, halt_id, output)
        order = order_signer.make_order(
            trust, delivery.fresh_id(), replace(request, clears=halt_id), keys, clock.now().wall
        )
    except CeremonyError as error:
        if not found.answered:  # the keys may belong to a newer trust document
            why = explain_failures(found.results)
            raise CliError(f"clear: no peer answered {why}", terminal.UNAVAILABLE) from None
        raise CliError(f"clear: {error}", terminal.BAD_DATA) from None
    publish_clear(target, found, members, order, keys, output=output)


def print_preview(
    found: PeerOrders, members: Sequence[Member], halt_id: str, output: str, verb: str = "Ending"
) -> None:
    """Say on standard error what a clear of this ID would change."""
    for line in _preview(found, members, halt_id, _find_halt(found, halt_id), verb):
        if output != "json" or line.startswith("warning:"):
            terminal.print_text(line, err=True)


def publish_clear(
    target: PeerTarget,
    found: PeerOrders,
    members: Sequence[Member],
    order: Order,
    keys: Sequence[Signer],
    *,
    output: str,
) -> None:
    """Publish a signed clear. The keys, if there are any, sign a compaction that is due.

    Raises:
        CliError: no peer stored the clear, or it may not have reached a region.
    """
    trust, halt_id = found.trust, order.body.clears
    halt = _find_halt(found, halt_id)
    repaired, results = target.run(lambda peers: _deliver(peers, found, order))
    reach = delivery.find_reach(trust, results, repaired)
    undo, others = None, [one for one in found.orders.active if one is not halt]
    if halt is not None:
        undo = format_command(
            "halt",
            "--scope",
            str(halt.body.scope),
            "--reason",
            halt.body.reason,
            keys=("halt", trust.role_keys(Role.HALT).threshold),
        )
    fields: dict[str, object] = {"clear_id": order.body.halt_id, "clears": halt_id}
    if output == "json":
        fields["undo"] = undo
        fields["still_in_force"] = [one.body.halt_id for one in others]
    delivery.print_delivery("clear", reach, results, output, fields)
    if undo and output != "json":
        terminal.print_text("To undo this, halt again:", f"  {undo}", err=True)
    compacting.compact_if_due(target, found, order.body.requested_by, keys)
    if halt and halt.body.scope.kind == "tool" and (old := old_processes.after_clear(members)):
        terminal.print_text(f"warning: clear: {old}", err=True)
    _warn_of_other_halts(others, members)
    reach.check("clear", "whose sidecars may stay closed")


def _find_halt(found: PeerOrders, halt_id: str | None) -> Order | None:
    return next((one for one in found.orders.active if one.body.halt_id == halt_id), None)


async def _deliver(
    peers: Sequence[Peer], found: PeerOrders, order: Order
) -> tuple[Mapping[str, str], Mapping[str, str]]:
    repaired = await repairs.repair_before_clears(peers, found.trust, found.results, [order])
    return repaired, await delivery.deliver(peers, found.trust, order)


def _warn_of_other_halts(others: Sequence[Order], members: Sequence[Member]) -> None:
    """Print a warning if other halts keep reporting instances from serving."""
    if names := [member.name for member in members if _stops(others, member)]:
        count = reports.count_instances(len(names), len(members))
        terminal.print_text(
            f"warning: clear: other halts still stop {count}: {list_names(names)}; see: "
            "epochgate halts",
            err=True,
        )


def print_halts(found: PeerOrders) -> None:
    """List the halts in force on standard error, each with the command that ends it."""
    for halt in sorted(found.orders.active, key=lambda order: order.body.issued_at):
        command = delivery.command_for(halt.body.halt_id)
        terminal.print_text(_describe(halt), f"  {command}", err=True)


def only_halt(found: PeerOrders, members: Sequence[Member]) -> str:
    """Return the ID of the only halt in force.

    Raises:
        CliError: there is none, there are several, or too few peers answer to know that.
    """
    active, need = found.orders.active, found.trust.body.quorum.r
    unread = regions.describe_unread(found.results, found.trust.body.quorum)
    if len(active) == 1 and found.answered >= need and unread is None:
        return active[0].body.halt_id
    print_halts(found)
    if found.answered < need:
        raise CliError(
            f"clear: without an ID, all halts must be known, but {found.answered} of {need} needed "
            f"peers answered {explain_failures(found.results)}",
            terminal.UNAVAILABLE,
        )
    if unread is not None:
        raise CliError(
            f"clear: without an ID, all halts must be known, but {unread}", terminal.UNAVAILABLE
        )
    if active:
        raise CliError(
            f"clear: {len(active)} halts are in force; choose one with a command above",
            terminal.USAGE,
        )
    hint = "if requests are denied, see: epochgate status"
    if names := _quarantined(members):
        hint = f"the quarantine of {names} needs its ID (see: epochgate evidence) or --quarantine"
    raise CliError(f"clear: no halt is in force; {hint}", terminal.BAD_DATA)


def _preview(
    found: PeerOrders, members: Sequence[Member], halt_id: str, halt: Order | None, verb: str
) -> Iterator[str]:
    others = [order for order in found.orders.active if order is not halt]
    if halt is not None:
        yield f"{verb} {_describe(halt)}"
        scope = halt.body.scope
        released = [member.name for member in members if _stops([halt], member)]
        held = {member.name for member in members if _stops(others, member)}
        if names := [name for name in released if name not in held]:
            count = reports.count_instances(len(names), len(members))
            yield f"{count} will no longer be halted: {list_names(names)}"
        else:
            yield f"The halt applied to {describe_effect(scope.kind, scope.value)}."
    elif halt_id in found.orders.cleared:
        yield f"{halt_id} was cleared before. Another clear changes no traffic."
    elif quarantined := _quarantined(members):
        yield f"The quarantine of {quarantined} ends if {halt_id} is the ID of its evidence."
        yield "This cannot be undone. To stop a sidecar again, see: epochgate halt --help"
    elif found.answered:
        nearest = difflib.get_close_matches(halt_id, [one.body.halt_id for one in others], n=1)
        yield (
            f"warning: clear: no halt in force has the ID {halt_id}, so the clear can only end a "
            f"quarantine{f'; the nearest ID is {nearest[0]}' if nearest else ''}"
        )
    for order in others:
        yield f"Still in force: {_describe(order)}"
        yield f"  {delivery.command_for(order.body.halt_id)}"


def _stops(halts: Sequence[Order], member: Member) -> bool:
    service = member.report.body.service
    return any(halt_reason(halt.body.scope, service, member.name) for halt in halts)


def _quarantined(members: Sequence[Member]) -> str:
    code = Reason.QUARANTINED.code
    return list_names([one.name for one in members if code in one.report.body.reasons])


def _describe(halt: Order) -> str:
    body = halt.body
    return (
        f"halt {body.halt_id} ({body.scope}, says it is {body.requested_by}, at "
        f"{format_time(body.issued_at)}): {body.reason}"
    )
