"""`epochgate halt-check`: publish a drill, and check that each sidecar has read it.

This tests the halt key, the peers, and whether the sidecars read and verify orders. A sidecar that
doesn't answer counts as unknown, not as working.
"""

import asyncio
from collections.abc import Sequence

import click

from sidecar import terminal
from sidecar.authority.fleet import FleetReader
from sidecar.authority.signing import order_signer
from sidecar.authority.signing.order_delivery import publish_order
from sidecar.authority.signing.order_signer import OrderRequest
from sidecar.cli.fleet_status import reports
from sidecar.cli.fleet_status.command_reader import CommandReader
from sidecar.cli.fleet_status.live_fleet import GAP_ADVICE
from sidecar.cli.halt.drills import prepare_drill
from sidecar.cli.options.common_options import DURATION, output_option
from sidecar.cli.options.peer_options import PeerOptions, key_option, load_keys, peer_options
from sidecar.cli.output.next_command import FLEET_OPTIONS
from sidecar.cli.output.suggestions import suggest_name
from sidecar.cli.output.unreached_regions import Reach
from sidecar.core.objects import report
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.wording import list_names
from sidecar.runtime.host import clock
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.host.signer import Signer
from sidecar.runtime.sync import peer_failures, peer_reads
from sidecar.runtime.sync.peer_failures import CeremonyError, explain_failures
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import CliError

ID_BYTES = 16
EXAMPLE = """\b
Example:
  epochgate halt-check --timeout 10s
"""

Quoted = dict[str, int | None]  # name -> milliseconds until it quoted, or None


@click.command("halt-check", epilog=EXAMPLE)
@peer_options
@key_option
@click.option("--service", help="Check only the sidecars of this service.  [default: all services]")
@click.option(
    "--timeout",
    "timeout_ms",
    default="10s",
    show_default=True,
    type=DURATION,
    help="Maximum time to wait for the answers of the sidecars, such as 10s.",
)
@output_option
def halt_check(
    *,
    options: PeerOptions,
    keys: tuple[str, ...],
    service: str | None,
    timeout_ms: int,
    output: str,
) -> None:
    """Check that a halt would reach each sidecar, without stopping any traffic.

    The command signs and publishes a test halt, which stops nothing and contains a random value.
    Each sidecar that has verified the test halt repeats the value in its next report. If --timeout
    expires first, the command lists the sidecars that have not answered and exits with status 124.

    Authorities record the test halt, and delete it from the peers after about five minutes. While a
    running process is too old for that, the test halt stays until `epochgate clear --compact`.

    Exit status 65: the peers or an authority are nearly full, and the rest is kept for real halts.

    Exit status 75: the command was given the peers of several regions, and the test halt may not
    have reached one of them.
    """
    target = options.resolve()
    signers = load_keys(keys)
    try:
        quoted, reader, reach = target.run(
            lambda peers: _run_drill(peers, target.trust, signers, service, timeout_ms)
        )
    except CeremonyError as error:
        raise CliError(f"halt-check: {error}", terminal.BAD_DATA) from None
    _print_quotes(quoted, reader.gaps, reach, output)
    reach.check("halt-check", "and a halt would not reach it either")
    _check_quotes(quoted, reader, timeout_ms)


async def _run_drill(
    peers: Sequence[Peer],
    pinned: Trust,
    signers: Sequence[Signer],
    service: str | None,
    timeout_ms: int,
) -> tuple[Quoted, CommandReader, Reach]:
    now = clock.now()
    trust = await peer_reads.find_newest_trust(peers, pinned, now.wall)
    only = [service] if service else []
    quorum = trust.body.quorum
    watch = CommandReader(peers, trust.domain, only, trust.keys[Role.BEAT], quorum=quorum)
    members = await watch.read(now)
    services = {member.report.body.service for member in members}
    if len(watch.failures) == len(peers):
        why = explain_failures(watch.failures)
        what = "returned the reports" if watch.has_wrong_account else "answered"
        raise CliError(f"halt-check: no peer {what} {why}", terminal.UNAVAILABLE)
    if service is not None and service not in services:
        await _warn_of_silent_service(peers, trust.domain, service)
    challenge = _fresh_challenge()
    answering = [peer for peer in peers if peer.id not in watch.failures]
    request = _drill(challenge, service)
    request = await prepare_drill(answering, trust, request, None if service else members)
    order = order_signer.make_order(trust, _fresh_challenge(), request, signers, now.wall)
    loop = asyncio.get_running_loop()
    began_s = loop.time()
    results = await publish_order(peers, trust, order)
    if peer_failures.OK not in results.values():
        why = explain_failures(results)
        raise CliError(f"halt-check: no peer stored the test halt {why}", terminal.UNAVAILABLE)
    ends_s = began_s + timeout_ms / 1000
    again = ("halt-check", *(("--service", service) if service else ()))
    reach = Reach(results, quorum, quorum.w, again, (*FLEET_OPTIONS, "--key", "--timeout"))
    return await _wait_for_quotes(watch, challenge, service, began_s, ends_s), watch, reach


async def _warn_of_silent_service(peers: Sequence[Peer], domain: str, service: str) -> None:
    everybody = await FleetReader(peers, domain).read(clock.now())
    hint = suggest_name(service, {member.report.body.service for member in everybody})
    terminal.print_text(f"warning: halt-check: no service {service} reports{hint}", err=True)


def _check_quotes(quoted: Quoted, reader: CommandReader, timeout_ms: int) -> None:
    if gaps := reader.gaps:
        problem = f"cannot look at all sidecars: {'; '.join(gaps)}; {GAP_ADVICE}"
        raise CliError(f"halt-check: {problem}", terminal.TIMED_OUT)
    missing = [name for name, ms in quoted.items() if ms is None]
    if missing or not quoted:
        names = (list_names(missing) or "no sidecar reports") + reader.timeout_advice
        raise CliError(f"halt-check: no answer in {timeout_ms} ms: {names}", terminal.TIMED_OUT)


def _drill(challenge: str, service: str | None) -> OrderRequest:
    return OrderRequest("halt-check", "drill", service or "", challenge=challenge)


async def _wait_for_quotes(
    watch: FleetReader, challenge: str, service: str | None, began_s: float, ends_s: float
) -> Quoted:
    quoted: Quoted = {}
    loop = asyncio.get_running_loop()
    while (members := await reports.poll_reports(watch, ends_s)) is not None:
        members_asked = [
            member for member in members if service in (None, member.report.body.service)
        ]
        spent_ms = int((loop.time() - began_s) * 1000)
        for member in members_asked:
            answered = spent_ms if challenge in member.report.body.drills else None
            quoted[member.name] = quoted.get(member.name) or answered
        for left_name in quoted.keys() - {member.name for member in members_asked}:
            if quoted[left_name] is None:
                del quoted[left_name]
        if quoted and None not in quoted.values() and not watch.gaps:
            break
    return quoted


def _print_quotes(quoted: Quoted, gaps: Sequence[str], reach: Reach, output: str) -> None:
    if output == "json":
        is_ok = bool(quoted) and None not in quoted.values() and not gaps
        terminal.print_json(
            {"quoted": quoted, "ok": is_ok and not reach.unreached, **reach.as_json()}
        )
        return
    rows = [(name, "unknown" if ms is None else f"{ms} ms") for name, ms in sorted(quoted.items())]
    terminal.table(("instance", "confirmed after"), rows)


def _fresh_challenge() -> str:
    challenge = fresh_bytes(ID_BYTES).hex()
    assert report.is_valid_challenge(challenge), "short, printable, without spaces"
    return challenge
