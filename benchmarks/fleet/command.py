"""The command `python -m benchmarks fleet`."""

import click

from benchmarks.fleet import followers
from benchmarks.fleet.deployment import Setup, deployed
from sidecar.cli.output import console


@click.command(epilog="\b\nExample:\n  python -m benchmarks fleet --followers 1 --seconds 6")
@click.option("--followers", "size", type=click.IntRange(1), default=1)
@click.option("--seconds", type=click.FloatRange(0.1), default=6)
@click.option("--tls", "has_tls", is_flag=True, help="Connect sidecars to the peers with TLS.")
@click.option("--freshness", type=click.Choice(["clock", "nonce", "both"]), default="clock")
@click.option("--shared-account", "is_shared", is_flag=True, help="Use no service account.")
def fleet(size: int, seconds: float, **setup) -> None:
    """Measure what a waiting gate costs."""
    with deployed(Setup(**setup)) as running:
        found = followers.timed_starts(running, 1)
        followers.grow(running, size)
        found |= followers.idle(running, seconds, {})
    console.table(("figure", "value"), [(name, f"{value:,.2f}") for name, value in found.items()])
