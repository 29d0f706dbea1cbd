"""End a quarantine of many sidecars with one command.

One mistake can leave many pieces of evidence, and each sidecar may hold others. Sidecars of every
release end a quarantine only for a clear that names its evidence, so the command collects the IDs
and signs a clear for each.

Rules:

* Reports name the evidence and its cause. Sidecars of the first release tell the IDs only on their
  status port and in their state folder.
* One command clears one cause. Evidence whose cause differs between sources is a cause of its own.
* Anybody can write a report. So the ID of a halt is never cleared as evidence, a read quorum must
  show the halts, and the number of clears is limited.
"""

import re
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from sidecar import terminal
from sidecar.authority.signing import order_signer, peer_writes, regions
from sidecar.authority.signing.order_signer import OrderRequest
from sidecar.authority.signing.peer_orders import PeerOrders, read_all_orders
from sidecar.cli import evidence as stored_evidence
from sidecar.cli.fleet_status import reports
from sidecar.cli.halt import delivery, repairs
from sidecar.cli.options.peer_options import PeerTarget
from sidecar.cli.status import fetch_state
from sidecar.core.follower import equivocation
from sidecar.core.instant import boot_after, ms_until
from sidecar.core.issuer.fleet import Member
from sidecar.core.objects.halt import Order
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import Reason
from sidecar.core.wording import list_names
from sidecar.runtime.host import clock
from sidecar.runtime.host.signer import Signer
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.peer_failures import CeremonyError, explain_failures
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import CliError

CLEARS_MAX = 64  # orders are never deleted, and each sidecar reads all of them
WAIT_MS = 5_000
POLL_S = 0.2
SIDECARS_AT_ONCE = 16
UNKNOWN = "unknown"  # the cause of evidence that only a status port names

_ID = re.compile(r"[0-9a-f]{32}")
_ASK_SIDECARS = "give the status port or the state folder of each with --sidecar"


def clear_quarantine(
    target: PeerTarget,
    request: OrderRequest,
    keys: Sequence[Signer],
    output: str,
    sidecars: Sequence[str],
) -> None:
    """Clear all evidence with one cause: that of the ID in the request, or the only one.

    Raises:
        CliError: nothing was signed, no peer stored the clears, or the quarantine goes on.
    """
    found, members = target.run(lambda peers: read_fleet(peers, target.trust))
    publish_clears(
        target,
        found,
        find_evidence(found, members, request, sidecars),
        request,
        keys,
        output=output,
    )


def check_all_read(found: PeerOrders, command: str = "clear") -> None:
    """Raise CliError unless the answers of the peers show all halts."""
    need = found.trust.body.quorum.r
    if found.answered < need:
        raise CliError(
            f"{command}: to tell evidence from halts, all halts must be known, but "
            f"{found.answered} of {need} needed peers answered {explain_failures(found.results)}",
            terminal.UNAVAILABLE,
        )
    if unread := regions.describe_unread(found.results, found.trust.body.quorum):
        raise CliError(
            f"{command}: to tell evidence from halts, all halts must be known, but {unread}; or "
            "give only the peers of the regions that answer",
            terminal.UNAVAILABLE,
        )


def find_evidence(
    found: PeerOrders, members: Sequence[Member], request: OrderRequest, sidecars: Sequence[str]
) -> dict[str, str]:
    """Return ID -> cause of the evidence that `clear_quarantine` clears.

    Raises:
        CliError: there is none, or it has several causes.
    """
    check_all_read(found)
    causes = find_causes(found, members, _ask_sidecars(sidecars))
    if request.clears and request.clears not in order_ids(found):
        causes.setdefault(request.clears, UNKNOWN)
    chosen = choose(causes, request.clears)
    if not chosen:
        names = _quarantined(members)
        problem = f"the reports of {names} name no evidence; {_ASK_SIDECARS}"
        if request.clears:
            problem = f"{request.clears} is a halt; end it without --quarantine and --sidecar"
        elif not names:
            problem = "no sidecar is quarantined; if requests are denied, see: epochgate status"
        raise CliError(f"clear: {problem}", terminal.BAD_DATA)
    return {one: causes[one] for one in chosen}


def with_same_cause(found: PeerOrders, members: Iterable[Member], named: str) -> dict[str, str]:
    """Return the evidence in reports with the cause of the named one; none without a quorum."""
    quorum = found.trust.body.quorum
    if found.answered < quorum.r or regions.describe_unread(found.results, quorum):
        return {}
    causes = find_causes(found, members)
    return {evidence: causes[evidence] for evidence in choose(causes, named)}


def find_causes(
    found: PeerOrders, members: Iterable[Member], asked: Iterable[tuple[str, str]] = ()
) -> dict[str, str]:
    """Return the ID and the cause of each piece of evidence that is not cleared yet."""
    told = [
        pair for one in members for pair in equivocation.read_counters(one.report.body.counters)
    ]
    causes: dict[str, set[str]] = defaultdict(set)
    for evidence, cause in (*told, *asked):
        causes[evidence] |= {cause} - {UNKNOWN}
    return {
        evidence: evidence if len(known) > 1 else next(iter(known), UNKNOWN)
        for evidence, known in sorted(causes.items())
        if evidence not in found.orders.cleared | order_ids(found)
    }


def choose(causes: Mapping[str, str], named: str | None) -> list[str]:
    """Return the evidence with the cause of the named one, or with the only cause.

    Raises:
        CliError: no evidence is named, and there are several causes.
    """
    examples = {cause: evidence for evidence, cause in causes.items() if cause != UNKNOWN}
    if named is not None:
        if causes.get(named, named) == named:
            return [named] if named in causes else []
        return [one for one, cause in causes.items() if cause in {causes[named], UNKNOWN}]
    if len(examples) <= 1:
        return list(causes)
    for cause, evidence in list(examples.items())[:CLEARS_MAX]:
        command = delivery.command_for(evidence, "--sidecar")
        terminal.print_text(
            f"Quarantine for {_describe(evidence, cause)}:", f"  {command}", err=True
        )
    raise CliError(
        f"clear: the quarantine has {len(examples)} causes; examine each with `epochgate "
        "evidence`, and end it with its command above",
        terminal.USAGE,
    )


def check_count(causes: Mapping[str, str]) -> None:
    """Raise CliError if there is too much evidence to clear it."""
    if len(causes) > CLEARS_MAX:
        raise CliError(
            f"clear: {len(causes)} pieces of evidence are more than {CLEARS_MAX}, and each clear "
            "stays on the peers for ever; check who writes reports, or replace the quarantined "
            "pods by ones with new state folders",
            terminal.BAD_DATA,
        )


def publish_clears(
    target: PeerTarget,
    found: PeerOrders,
    causes: Mapping[str, str],
    request: OrderRequest,
    keys: Sequence[Signer],
    *,
    output: str,
) -> None:
    """Sign and publish a clear for each piece of evidence, and wait until the quarantine ends.

    Raises:
        CliError: nothing was signed, no peer stored the clears, or the quarantine goes on.
    """
    check_count(causes)
    trust, now = found.trust, clock.now().wall
    try:
        delivery.check_clear_keys(trust, keys)
        orders = [
            order_signer.make_order(
                trust, delivery.fresh_id(), replace(request, clears=evidence), keys, now
            )
            for evidence in causes
        ]
    except CeremonyError as error:
        raise CliError(f"clear: {error}", terminal.BAD_DATA) from None
    print_causes("Clearing", causes, output)
    deliver_clears(target, found, orders, request.clears, output)


def print_causes(verb: str, causes: Mapping[str, str], output: str) -> None:
    """Name each piece of evidence and its cause on standard error."""
    if output != "json":
        for evidence, cause in causes.items():
            terminal.print_text(f"{verb} {evidence}: {_describe(evidence, cause)}", err=True)


def deliver_clears(
    target: PeerTarget, found: PeerOrders, orders: Sequence[Order], given: str | None, output: str
) -> None:
    """Publish signed clears and wait for their effect; `given` is the ID that the user named.

    Raises:
        CliError: no peer stored the clears; or the quarantine goes on, and no ID was named.
    """
    trust = found.trust
    repaired, results = target.run(lambda peers: _deliver(peers, found, orders))
    reach = delivery.find_reach(trust, results, repaired)
    fields: dict[str, object] = {"pieces of evidence": len(orders)}
    if output == "json":
        named = next((one for one in orders if one.body.clears == given), orders[0])
        fields = {
            "clear_id": named.body.halt_id,
            "clears": named.body.clears,
            "undo": None,
            "evidence": [order.body.clears for order in orders],
        }
    delivery.print_delivery("clear", reach, results, output, fields)
    reach.check("clear", "whose sidecars may stay closed")
    if names := _wait_for_end(target, trust):
        problem = (
            f"clear: still quarantined: {names}; stop whoever signs the contradictions and run "
            "`epochgate clear --quarantine`, with --draft if need be; for sidecars of release 0.1, "
            f"{_ASK_SIDECARS}"
        )
        if given is None:
            raise CliError(problem, terminal.FAILURE)
        terminal.print_text(f"warning: {problem}", err=True)  # the named evidence is cleared
    elif output != "json":
        terminal.print_text("No reporting sidecar is quarantined.", err=True)


async def read_fleet(peers: Sequence[Peer], trust: Trust) -> tuple[PeerOrders, list[Member]]:
    """Return all orders, and the sidecars that report."""
    now = clock.now().wall
    found = await read_all_orders(peers, trust, now)
    answering = peer_reads.answering(peers, found.results)
    return found, await reports.read_instances(answering, found.trust, now)


async def _deliver(
    peers: Sequence[Peer], found: PeerOrders, orders: Sequence[Order]
) -> tuple[Mapping[str, str], Mapping[str, str]]:
    trust = found.trust
    repaired = await repairs.repair_before_clears(peers, trust, found.results, orders)
    commands = [line for order in orders for line in peer_writes.order_commands(trust, order)]
    return repaired, await peer_writes.publish(peers, commands)


def _wait_for_end(target: PeerTarget, trust: Trust) -> str:
    """Return the names of the sidecars that are still quarantined after a while."""
    deadline = boot_after(clock.now().boot, WAIT_MS)
    while True:
        members = target.run(lambda peers: reports.read_instances(peers, trust, clock.now().wall))
        if not (names := _quarantined(members)) or ms_until(deadline, clock.now().boot) <= 0:
            return names
        time.sleep(POLL_S)


def _ask_sidecars(sidecars: Sequence[str]) -> list[tuple[str, str]]:
    with ThreadPoolExecutor(SIDECARS_AT_ONCE) as threads:
        return [pair for pairs in threads.map(_ask_sidecar, sidecars) for pair in pairs]


def _ask_sidecar(place: str) -> list[tuple[str, str]]:
    try:
        if "://" in place:
            return list(_read_holds(fetch_state(place).get("holds")))
        latches = stored_evidence.load_marks(Path(place)).latches
        return [(latch.evidence, equivocation.cause_of(latch)) for latch in latches]
    except CliError as error:  # one pod that has gone must not keep the others closed
        terminal.print_text(f"warning: --sidecar: {error}", err=True)
        return []


def _read_holds(holds: object) -> Iterator[tuple[str, str]]:
    for hold in holds if isinstance(holds, list) else ():
        if isinstance(hold, dict) and _ID.fullmatch(evidence := str(hold.get("evidence"))):
            if hold.get("reason") == Reason.EQUIVOCATION.code:
                yield evidence, UNKNOWN
            elif hold.get("kind") == "latched":
                yield evidence, evidence


def order_ids(found: PeerOrders) -> frozenset[str]:
    """Return the IDs that are never cleared as evidence."""
    orders = (*found.orders.orders, *found.outdated.orders)
    return frozenset(order.body.halt_id for order in orders)


def _quarantined(members: Iterable[Member]) -> str:
    # A local fault, such as a damaged disk, has the same state and no evidence.
    codes = {Reason.EQUIVOCATION.code, Reason.AUTHORITY_CONFLICT.code}
    bodies = (one.report.body for one in members if one.report.body.state == "quarantined")
    return list_names([body.instance for body in bodies if codes & set(body.reasons)])


def _describe(evidence: str, cause: str) -> str:
    if cause == UNKNOWN:
        return "two signed objects with one number"
    if cause == evidence:
        return "two epochs or trust documents with one number"
    return f"two beats of the key {cause} with one number"
