"""`epochgate demo`: run a fleet on this machine and check nine claims, in under a minute."""

import asyncio
import signal
import sys
import tempfile
from pathlib import Path

import aiohttp
import click

from sidecar import clock
from sidecar.cli.demo.claims import BrokenError, Claims
from sidecar.cli.demo.fleet import DemoFleet, policy_text
from sidecar.cli.demo.serving import serve_until_interrupted
from sidecar.cli.demo.stay import stay
from sidecar.cli.http_client import curl_command
from sidecar.cli.local_fleet.fleet import running
from sidecar.cli.output import console

EXAMPLE = """\b
Example:
  epochgate demo
  epochgate demo --keep               # then cause the faults in a browser
  epochgate demo --stay --dir demo    # run two sidecars and the web console
"""
REQUEST_S = 10


@click.command(epilog=EXAMPLE)
@click.option(
    "--keep",
    is_flag=True,
    help="Leave the fleet running after the last check, start the web console, and print "
    "its address and commands to try.",
)
@click.option(
    "--stay",
    "is_staying",
    is_flag=True,
    help="Run a fleet with the web console, in which you can cause faults and try policy changes. "
    "Press Ctrl-C to stop it. The nine claims are not checked.",
)
@click.option(
    "--sidecars",
    "count",
    default=2,
    show_default=True,
    type=click.IntRange(1, 20),
    help="Number of sidecars to run. Only used with --stay.",
)
@click.option(
    "--dir",
    "folder",
    type=click.Path(path_type=Path),
    help="Folder for the files of the fleet.  [default: a temporary folder]",
)
def demo(*, keep: bool, is_staying: bool, count: int, folder: Path | None) -> None:
    """Run a complete fleet on this machine and check nine claims.

    One claim is, for example, that the sidecar denies requests when the authority is silent. The
    fleet consists of three Valkey servers, an authority, a sidecar and a small OpenAI-compatible
    upstream, all on loopback ports. The exit status is 0 only if every claim holds.

    With --keep or --stay, the command prints the address of a web page with buttons that cause
    and repair these faults while tokens stream. The address contains the token for the buttons,
    and works only on this machine.
    """
    # SIGTERM ends the started processes too, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if folder is None:
        folder = Path(tempfile.mkdtemp(prefix="epochgate-demo-"))
    folder.mkdir(parents=True, exist_ok=True)
    if (folder / "authority").exists():
        raise console.CliError(
            f"--dir: {folder} already contains the files of a fleet; name a new folder"
        )
    if is_staying:
        stay(folder.resolve(), count)
        return
    fleet = DemoFleet(folder.resolve(), has_console=keep)
    with running(fleet):
        console.print_text(f"files: {fleet.folder}")
        fleet.prepare()
        if keep:  # the console then has a family of decisions from the start
            second = policy_text(lists_models=False, has_parents=True)
            (fleet.folder / "policy-2.yaml").write_text(second)
        fleet.start()
        fleet.wait_for_beat()
        all_hold = asyncio.run(check_claims(fleet))
        if keep and all_hold:
            wait_for_interrupt(fleet)
    if not all_hold:
        console.print_text("", f"a claim does not hold; logs are in {fleet.folder}", err=True)
    sys.exit(console.OK if all_hold else console.FAILURE)


async def check_claims(fleet: DemoFleet) -> bool:
    """Check the claims until one does not hold, print them, and return whether all hold."""
    rows: list[tuple[object, ...]] = []
    timeout = aiohttp.ClientTimeout(total=None, sock_connect=REQUEST_S, sock_read=REQUEST_S)
    async with aiohttp.ClientSession(timeout=timeout) as session:
        claims = Claims(fleet, session).all
        for number, (title, check) in enumerate(claims, start=1):
            console.print_text(f"[{number}/{len(claims)}] {title} ... ", newline=False)
            started = clock.now().boot
            try:
                seen, bound = await check()
            except BrokenError as broken:
                console.print_text("BROKEN")
                rows.append((number, title, str(broken), "-", "BROKEN"))
                break
            console.print_text(f"ok ({(clock.now().boot - started) / 1e9:.1f} s)")
            rows.append((number, title, seen, bound, "ok"))
    console.print_text()
    console.table(("", "step", "seen", "bound", "held"), rows)
    return all(row[-1] == "ok" for row in rows)


def wait_for_interrupt(fleet: DemoFleet) -> None:
    """Print commands to try, and keep the fleet running until interrupted."""
    sidecar = fleet.sidecar
    fleet.open_gates()
    serve_until_interrupted(
        fleet,
        f"""
Still running. Try, in another terminal:
  {curl_command()} -sN {sidecar.url}/v1/chat/completions -H 'content-type: application/json' \\
    -d '{{"model":"demo","stream":true}}'
  epochgate status --url {sidecar.status_url}
  epochgate audit tail {fleet.journal} -f
  cd {fleet.folder}    # commands.sh contains every command of the demo
  kill -STOP {fleet.authority.pid}    # freeze the authority; kill -CONT resumes it
""",
    )
