"""`epochgate halt`, `clear` and `halts`: stop a fleet or a part of it, end a halt, list all halts.

One halt key is enough to stop. A threshold of resume keys must sign a clear.
"""

import re
from collections.abc import Mapping, Sequence

import click

from sidecar import clock
from sidecar.authority.signing import object_signer, peer_objects
from sidecar.authority.signing.object_signer import CeremonyError, OrderRequest
from sidecar.authority.signing.peer_objects import OK
from sidecar.cli.halt import clearing
from sidecar.cli.halt import scope as scopes
from sidecar.cli.options.common_options import output_option
from sidecar.cli.options.peer_options import (
    PeerOptions,
    PeerTarget,
    key_option,
    load_keys,
    peer_options,
    show_acks,
)
from sidecar.cli.output import console
from sidecar.cli.output.console import CliError
from sidecar.cli.output.trust_document import format_time
from sidecar.core.instant import WallMs
from sidecar.core.objects import halt as orders
from sidecar.core.objects.halt import Order, OrderSet
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError
from sidecar.randomness import fresh_bytes
from sidecar.signer import Signer
from sidecar.sync.redis_client import Peer

ID_BYTES = 16
_ID = re.compile(r"[0-9a-f]{32}")

REASON = click.option(
    "--reason",
    required=True,
    help="Reason for the order, as free text. The signed order contains this text.",
)
REQUESTED_BY = click.option("--by", default="operator", show_default=True,
                            help="Name of the person or system that requests the order. The signed "
                                 "order contains this name.")  # fmt: skip

HALT_EXAMPLE = """\b
Example:
  epochgate halt --config authority.yaml --key keys/halt-1.key --reason "model misbehaves"
  epochgate halt --config authority.yaml --key keys/halt-1.key --reason "leak" --scope route:chat
"""
HALTS_EXAMPLE = """\b
Example:
  epochgate halts --config authority.yaml
"""
CLEAR_EXAMPLE = """\b
Example:
  epochgate clear HALT_ID --config authority.yaml \\
    --key keys/resume-1.key --key keys/resume-2.key --reason "fixed and reviewed"
"""


@click.command(epilog=HALT_EXAMPLE)
@peer_options
@key_option
@REASON
@click.option("--scope", default="global", show_default=True, metavar="KIND[:NAME]",
              help="What to stop: global for all traffic, service:NAME, instance:NAME, route:NAME, "
                   "model:NAME or tenant:NAME. With `drill`, the order is only a test and stops "
                   "nothing.")  # fmt: skip
@REQUESTED_BY
@output_option
def halt(
    *,
    options: PeerOptions,
    keys: tuple[str, ...],
    output: str,
    **said: str,
) -> None:
    """Sign a halt order, which stops traffic, and publish it to the peers.

    One halt key is enough to sign. Each sidecar stops as soon as it reads the order from any peer.
    The halt stays in force after restarts and under new epochs, until you end it with `epochgate
    clear`.

    A halt of a service, an instance or a route denies all requests to this service, instance or
    route. A halt of a model denies requests for this model, and requests whose model is unknown. A
    halt of a tenant denies requests of this tenant, and requests whose tenant is unknown.

    The route table can exempt paths for health checks and metrics. Sidecars always forward requests
    for exempt paths.
    """
    kind, value = scopes.parse_scope(said["scope"])
    order = OrderRequest(said["reason"], kind, value, requested_by=said["by"])
    _publish_order(options.resolve(), order, load_keys(keys), output)


@click.command(epilog=CLEAR_EXAMPLE)
@click.argument("halt_id", required=False)
@peer_options
@key_option
@click.option("--reason", default="no reason given",
              help="Reason for ending the halt, as free text. The signed order contains this "
                   "text.")  # fmt: skip
@REQUESTED_BY
@output_option
def clear(
    *,
    halt_id: str | None,
    options: PeerOptions,
    keys: tuple[str, ...],
    output: str,
    **said: str,
) -> None:
    """End a halt or a quarantine.

    HALT_ID is the ID of a halt, which `epochgate halts` lists, or the ID of a quarantine, which
    `epochgate evidence` lists. Without HALT_ID, the command ends the halt in force if there is
    exactly one. A quarantine always needs its ID.

    The trust document sets how many resume keys must sign. Repeat --key for each of these keys.
    """
    if halt_id is not None and not _ID.fullmatch(halt_id):
        raise CliError(
            f"clear: {halt_id!r} is not the ID of a halt, which has 32 digits 0-9 a-f; see: "
            "epochgate halts",
            console.USAGE,
        )
    request = OrderRequest(said["reason"], clears=halt_id, requested_by=said["by"])
    clearing.clear_halt(options.resolve(), request, load_keys(keys), output)


@click.command(epilog=HALTS_EXAMPLE)
@peer_options
@output_option
def halts(*, options: PeerOptions, output: str) -> None:
    """List all halts, oldest first.

    The list includes cleared halts. It also includes drills, which are tests that stop nothing.
    """
    target = options.resolve()

    async def job(connected: Sequence[Peer]) -> tuple[OrderSet, Mapping[str, str]]:
        return await peer_objects.read_orders(connected, target.trust, clock.now().wall)

    order_set, results = target.run(job)
    answered, need = sum(result == OK for result in results.values()), target.trust.body.quorum.r
    if not answered:
        why = ", ".join(f"{peer}: {result}" for peer, result in results.items())
        raise CliError(f"halts: no peer answered ({why}); start one", console.UNAVAILABLE)
    if answered < need:
        console.print_text(
            f"warning: halts: {answered} of {need} needed peers answered; halts may be missing",
            err=True,
        )
    listed = [order for order in order_set.orders if order.body.action == "halt"]
    listed.sort(key=lambda order: (order.body.issued_at, order.body.halt_id))
    if output == "json":
        console.print_json([_as_json(order, order_set) for order in listed])
    else:
        headers = ["id", "scope", "state", "when", "by", "reason"]
        console.table(headers, [_row(order, order_set) for order in listed])


def _state(order: Order, orders: OrderSet) -> str:
    if order.body.halt_id in orders.cleared:
        return "cleared"
    return "drill" if order.body.scope.kind == "drill" else "in force"


def _row(order: Order, orders: OrderSet) -> list[object]:
    body = order.body
    scope = ":".join(part for part in (body.scope.kind, body.scope.value) if part)
    return [
        body.halt_id, scope, _state(order, orders), format_time(body.issued_at), body.requested_by,
        body.reason,
    ]  # fmt: skip


def _as_json(order: Order, orders: OrderSet) -> dict[str, object]:
    body = order.body
    return {
        "id": body.halt_id,
        "scope": body.scope.kind,
        "value": body.scope.value,
        "state": _state(order, orders),
        "issued_at": body.issued_at,
        "requested_by": body.requested_by,
        "reason": body.reason,
    }


_Issued = tuple[Order, dict[str, str], str | None, str | None]  # results by peer, two warnings


def _publish_order(
    target: PeerTarget, request: OrderRequest, keys: Sequence[Signer], output: str
) -> None:
    async def job(
        connected: Sequence[Peer],
    ) -> tuple[Order, dict[str, str], str | None, str | None]:
        now = clock.now().wall
        order = object_signer.make_order(target.trust, _fresh_id(), request, keys, now)
        # The order is published first, because stopping is urgent. The checks follow.
        results = await peer_objects.publish(
            connected, peer_objects.order_commands(target.trust, order)
        )
        unread = await _rejection_reason(connected, target.trust, order, now)
        if request.clears is not None:
            return order, results, unread, None
        doubt = await scopes.scope_warning(
            connected, target.trust, request.kind, request.value, now
        )
        return order, results, unread, doubt

    try:
        order, results, unread, doubt = target.run(job)
    except CeremonyError as error:
        raise CliError(f"{_command_name(request)}: {error}", console.BAD_DATA) from None
    need = target.trust.body.quorum.w
    ids = {
        "halt_id": order.body.halt_id,
        "stops": scopes.describe_effect(request.kind, request.value),
    }
    if request.clears is not None:
        ids = {"clear_id": order.body.halt_id, "clears": request.clears}
    _check_acks(_command_name(request), show_acks(results, need, output, ids), need)
    if doubt is not None:
        console.print_text(f"warning: halt: {doubt}", err=True)
    if unread is not None:
        hint = f"{unread}; sign it again with a key that still has its role"
        raise CliError(f"{_command_name(request)}: sidecars ignore it: {hint}", console.BAD_DATA)


async def _rejection_reason(
    connected: Sequence[Peer], pinned: Trust, order: Order, now: WallMs
) -> str | None:
    """Return why sidecars ignore an order, or None.

    They may follow a newer trust document than the local file, in which the signing key has lost
    its role.
    """
    try:
        current = await peer_objects.find_newest_trust(connected, pinned, now)
    except CeremonyError:
        return None  # two documents contradict each other, so the rules of a sidecar are unknown
    try:
        orders.open_order(order.raw, current, now)
    except ProtocolError as error:
        return f"trust version {current.version} is in force: {error}"
    return None


def _check_acks(name: str, acks: int, need: int) -> None:
    if acks == 0:
        raise CliError(
            f"{name}: no peer stored it, so nothing has changed; start a peer, or name another "
            "with --peer",
            console.UNAVAILABLE,
        )
    if acks < need:
        console.print_text(
            f"warning: {name}: {acks} of {need} needed peers stored it; a running authority copies "
            "it to the others",
            err=True,
        )


def _command_name(request: OrderRequest) -> str:
    return "halt" if request.clears is None else "clear"


def _fresh_id() -> str:
    return fresh_bytes(ID_BYTES).hex()
