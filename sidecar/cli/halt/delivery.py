"""Write an order to the peers, and say which of them stored it."""

import asyncio
from collections.abc import Mapping, Sequence

from sidecar.authority.signing.order_delivery import publish_order
from sidecar.authority.signing.peer_failures import advise
from sidecar.cli.options.peer_options import show_acks
from sidecar.cli.output import console
from sidecar.cli.output.console import CliError
from sidecar.cli.output.next_command import format_command
from sidecar.core.objects.halt import Order
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers.fault import PeerFault
from sidecar.randomness import fresh_bytes
from sidecar.sync.redis_client import Peer

ID_BYTES = 16
SLOW_S = 0.25  # after this time, the user learns which peers the command waits for


def fresh_id() -> str:
    """Return the ID for a new order."""
    return fresh_bytes(ID_BYTES).hex()


def clear_command(trust: Trust, halt_id: str) -> str:
    """Return the command that ends a halt."""
    return format_command("clear", halt_id, keys=("resume", trust.role_keys(Role.RESUME).threshold))


async def deliver(peers: Sequence[Peer], trust: Trust, order: Order) -> dict[str, str]:
    """Write an order to all peers at once. Return peer -> `ok`, or why the write failed."""
    stored: list[str] = []

    def print_progress() -> None:
        if stored:
            console.print_text(
                f"The {order.body.action} is stored on {', '.join(stored)}, where sidecars can "
                "read it. Waiting for the other peers.",
                err=True,
            )

    timer = asyncio.get_running_loop().call_later(SLOW_S, print_progress)
    results = await publish_order(peers, trust, order, stored.append)
    timer.cancel()
    return results


def print_delivery(
    name: str, trust: Trust, results: Mapping[str, str], output: str, fields: Mapping[str, object]
) -> None:
    """Print the fields of an order and the result of each peer.

    Raises:
        CliError: no peer stored the order.
    """
    need = trust.body.quorum.w
    acks = show_acks(results, need, output, fields)
    if acks == 0:
        outcome = ", so nothing has changed"
        if any(result.startswith(PeerFault.TIMEOUT.value) for result in results.values()):
            outcome = " in time, but a slow peer may still do so (see: epochgate halts)"
        raise CliError(
            f"{name}: no peer stored it{outcome}; {advise(results)}", console.UNAVAILABLE
        )
    if acks < need:
        console.print_text(
            f"warning: {name}: {acks} of {need} needed peers stored it; a running authority copies "
            "it to the others",
            err=True,
        )
