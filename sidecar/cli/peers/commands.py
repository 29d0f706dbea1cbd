"""`epochgate peers accounts`: list, add and remove the accounts of the Redis peers."""

import asyncio
import contextlib
import shlex
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

import click

from sidecar import terminal
from sidecar.cli.fleet_status.peer_queries import ask
from sidecar.cli.fleet_status.reports import read_instances
from sidecar.cli.options.common_options import FILE, output_option
from sidecar.cli.options.peer_options import PeerOptions
from sidecar.cli.peers import peer_logins
from sidecar.cli.peers.repair import repair
from sidecar.core.objects.trust import Trust
from sidecar.core.peers import redis_keys
from sidecar.core.peers.fault import PeerError
from sidecar.core.wording import list_names
from sidecar.deployment.accounts import fleet_use
from sidecar.deployment.accounts.account_folder import Account, AccountFolder
from sidecar.deployment.scaffold import accounts
from sidecar.deployment.scaffold.accounts import READER
from sidecar.runtime.config.sections import PeerAddress
from sidecar.runtime.host import clock
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.runtime.sync.redis_client import REPLY_BYTES, Peer
from sidecar.terminal import BAD_DATA, CONFIGURATION, USAGE, CliError

EXAMPLES = """\b
Examples:
  epochgate peers accounts                         # in a folder of `up` or `init`
  epochgate peers accounts --service embed --service rerank
  epochgate peers accounts --remove-service rerank
  epochgate peers accounts --drop-shared
"""
_USED_BY = {
    "service": "sidecars of one service",
    accounts.WRITER: "authorities and commands",
    accounts.VIEWER: "the console",
    accounts.OPERATOR: "this command",
    READER: "any sidecar (shared)",
}


@dataclass(frozen=True, slots=True)
class _Request:
    """The values of the options that change something."""

    added: tuple[str, ...]
    removed: tuple[str, ...]
    drops_shared: bool
    force: bool


@dataclass(slots=True)
class _Outcome:
    """What the command has done, and what it found on the peers afterwards."""

    accounts: list[Account] = field(default_factory=list)
    logins: dict[str, dict[str, peer_logins.Login]] = field(default_factory=dict)
    written: list[Path] = field(default_factory=list)
    pending: list[str] = field(default_factory=list)
    steps: list[str] = field(default_factory=list)


@click.group(epilog="\b\nExamples:\n  epochgate peers accounts\n")
def peers() -> None:
    """Manage the accounts of the Redis peers, and repair peers that lack signed objects."""


peers.add_command(repair)


@peers.command("accounts", epilog=EXAMPLES)
@click.option(
    "--config",
    type=FILE,
    required=True,
    help="Configuration file of the authority (authority.yaml). The passwords are in the "
    "folder `passwords` beside it.",
)
@click.option(
    "--service",
    "added",
    multiple=True,
    metavar="NAME",
    help="Create the account of a service. Can be repeated.",
)
@click.option(
    "--remove-service",
    "removed",
    multiple=True,
    metavar="NAME",
    help="Remove the account of a service. Can be repeated.",
)
@click.option(
    "--drop-shared",
    "drops_shared",
    is_flag=True,
    help="Remove the shared account `reader` and its data.",
)
@click.option(
    "--file",
    type=FILE,
    help="File from which the servers read their accounts.  [default: peers/users.acl "
    "beside --config]",
)
@click.option(
    "--force",
    is_flag=True,
    help="Remove an account although it is in use. Its sidecars then deny all requests.",
)
@output_option
def accounts_command(
    *,
    config: Path,
    added: tuple[str, ...],
    removed: tuple[str, ...],
    drops_shared: bool,
    file: Path | None,
    force: bool,
    output: str,
) -> None:
    """List the accounts of the peers, or add and remove accounts.

    With an account for each service, a stolen pod cannot harm other pods. The command writes the
    passwords and the file of accounts, and makes one peer after the other load this file. Where it
    cannot, it prints what to do. It leaves the accounts of other domains unchanged.

    Exit status 1: a peer does not have the change yet. 65: the change would harm running processes.
    """
    for name in (*added, *removed):
        if not accounts.is_name(name):
            raise CliError(f"{name!r} is not the name of a service; {accounts.NAME_RULE}", USAGE)
    if both := set(added) & set(removed):
        raise CliError(f"--service and --remove-service both name {min(both)}; use one", USAGE)
    target = PeerOptions(trust_file=None, config=config, peers=()).resolve()
    if target.addresses[0].username in (None, "default"):
        raise CliError(
            f"{config}: the peers have no `username`; first create the accounts of deploy/redis on "
            "them, as docs/deploy/peers.md describes, and log in as `writer`",
            CONFIGURATION,
        )
    folder = AccountFolder(config.parent, target.trust.domain, target.addresses[0], file)
    request = _Request(tuple(dict.fromkeys(added)), removed, drops_shared, force)
    try:
        outcome = target.run(lambda reached: _run(reached, target.trust, folder, request))
    except CeremonyError as error:
        raise CliError(f"peers accounts: {error}", BAD_DATA) from None
    _print(outcome, output)
    click.get_current_context().exit(terminal.FAILURE if outcome.pending else terminal.OK)


async def _run(
    reached: Sequence[Peer], trust: Trust, folder: AccountFolder, request: _Request
) -> _Outcome:
    outcome, addresses = _Outcome(), [peer.address for peer in reached]
    if request.added or request.removed or request.drops_shared:
        await _edit(reached, trust, folder, request)
        outcome.written = folder.save()
        new = {accounts.service_username(folder.domain, service) for service in request.added}
        known = folder.accounts()
        changed = [one for one in known if one.is_removed or one.name in new]
        pending = (
            await peer_logins.load(addresses, folder.domain, known, changed) if changed else []
        )
        outcome.pending = [address.id for address in pending]
        outcome.steps = await _next_steps(folder, pending)
        if not pending:
            outcome.steps = await _complete(reached, folder, request, changed)
    outcome.accounts = folder.accounts()
    for address in addresses:
        outcome.logins[address.id] = await peer_logins.log_in_all(address, outcome.accounts)
    return outcome


async def _edit(
    reached: Sequence[Peer], pinned: Trust, folder: AccountFolder, request: _Request
) -> None:
    """Check that the change harms no running process, and make it in the unsaved files."""
    terminal.show_progress("reading the fleet ...")
    now = clock.now().wall
    _, results = await peer_reads.read_unverified(reached, (redis_keys.head_key(pinned.domain),))
    working = peer_reads.answering(reached, results, pinned.body.quorum.r)
    trust = await peer_reads.find_newest_trust(working, pinned, now)
    if request.added and (old := await fleet_use.old_authorities(working, trust)):
        raise CeremonyError(
            f"authorities before version {fleet_use.SERVICE_ACCOUNTS.since} do not see sidecars "
            f"with the account of a service; upgrade these first: {list_names(old)}"
        )
    members = await read_instances(working, trust, now)
    known = {account.name: account for account in folder.accounts()}
    for service in request.removed:
        if (account := known.get(accounts.service_username(trust.domain, service))) is None:
            raise CeremonyError(f"the service {service} has no account in {folder.folder}")
        running = [one.name for one in members if one.report.body.service == service]
        if running and not request.force and not account.is_removed:
            raise CeremonyError(
                f"these sidecars of {service} still report: {list_names(running)}. Stop them "
                "first, or add --force; they then deny all requests"
            )
        folder.remove(account)
    if request.drops_shared:
        shared = next((one for one in known.values() if one.kind == READER), None)
        if not request.force:
            await _check_shared_is_unused(working, trust, folder, shared)
        if shared is not None:
            folder.remove(shared)
    if request.added:
        folder.add(request.added, len(members))
    terminal.show_progress("")


async def _check_shared_is_unused(
    working: Sequence[Peer], trust: Trust, folder: AccountFolder, shared: Account | None
) -> None:
    terminal.show_progress("watching who uses the shared account ...")
    use = await fleet_use.watch_shared(working, trust)
    advice = "Give them the account of their service first, or add --force"
    if use.instances:
        names = list_names(sorted(use.instances))
        raise CeremonyError(f"these sidecars still use the shared account: {names}. {advice}")
    if use.has_unknown:
        raise CeremonyError(
            "the hash `reports` gets values that are no reports, or cannot be read completely, so "
            "sidecars may still use the shared account. If none does, add --force"
        )
    if shared and shared.password and (files := folder.files_that_name(shared.password)):
        raise CeremonyError(
            f"these files still name the password of the shared account: {list_names(files)}. "
            "Give sidecars the account of their service and the console `viewer`, remove files "
            "that are no longer used, or add --force"
        )


async def _complete(
    reached: Sequence[Peer], folder: AccountFolder, request: _Request, changed: Sequence[Account]
) -> list[str]:
    """Remove what removed accounts have left, and return what to tell the user."""
    lines = []
    if request.drops_shared:
        await asyncio.gather(*(_remove_shared_data(peer, folder.domain) for peer in reached))
        if not any(account.kind == READER for account in changed):
            lines.append(
                "This folder has no shared account. If the peers have one, copy its password to "
                f"{folder.folder / accounts.password_file(READER)} and run this command again."
            )
    for account in changed:
        if account.is_removed and account.password is not None:
            account.password.unlink()
            lines.append(f"Every peer refuses {account.name} now.")
        elif account.password is not None:
            lines.append(
                f"In each entry of `sync.peers` of this service, set `username: {account.name}` "
                f"and `passwordFile: {account.password.relative_to(folder.folder)}`."
            )
    if request.added:
        lines += [
            "Then restart its sidecars one at a time.",
            "If the epoch has --config-sha256, editing the file of a running sidecar closes its "
            "gate. Edit a copy, permit its digest (`epochgate measure`), and start with the copy.",
        ]
    return lines


async def _remove_shared_data(peer: Peer, domain: str) -> None:
    keys = (redis_keys.reports_key(domain), redis_keys.heads_key(domain))
    for _ in range(2):  # the first connection may have ended when the peer loaded its accounts
        with contextlib.suppress(PeerError):
            tag = fresh_bytes(8).hex().encode()
            if isinstance((await peer.run([("UNLINK", *keys)], REPLY_BYTES, tag))[0], int):
                return
    terminal.print_text(
        f"warning: {peer.id} has not deleted {' and '.join(keys)}; an administrator has to",
        err=True,
    )


def _print(outcome: _Outcome, output: str) -> None:
    rows = [
        {
            "name": account.name,
            "kind": account.kind,
            "password_file": account.password and str(account.password),
            "removed": account.is_removed,
            "peers": {peer: logins[account.name] for peer, logins in outcome.logins.items()},
        }
        for account in outcome.accounts
    ]
    if output == "json":
        terminal.print_json(
            {
                "accounts": rows,
                "written": list(map(str, outcome.written)),
                "pending_peers": outcome.pending,
                "next_steps": outcome.steps,
            }
        )
        return
    for path in outcome.written:
        terminal.print_text(f"wrote {path}")
    terminal.table(
        ["account", "used by", *outcome.logins],
        (
            [
                account.name,
                "nobody (removed)" if account.is_removed else _USED_BY[account.kind],
                *(logins[account.name] for logins in outcome.logins.values()),
            ]
            for account in outcome.accounts
        ),
    )
    if outcome.pending:
        terminal.print_text(
            f"These peers do not have the change yet: {', '.join(outcome.pending)}."
        )
    if outcome.steps:
        terminal.print_text(*outcome.steps)


async def _next_steps(folder: AccountFolder, pending: Sequence[PeerAddress]) -> list[str]:
    """Return the instructions for these peers, line by line."""
    if not pending:
        return []
    own = [address for address in pending if await _reads_folder(folder, address)]
    others = [address for address in pending if address not in own]
    lines = _for_own_servers(folder, ", ".join(address.id for address in own)) if own else []
    if others:
        start = "Run"
        if folder.server_file is not None:
            start = "For other servers, run"
            lines.append(
                f"If the servers read their accounts from {folder.server_file.path} or a copy, "
                "update the copy. Then run ACL LOAD on one after the other, or restart them."
            )
        script = shlex.quote(str(folder.script.path))
        lines.append(f"{start} these commands with an administrator's password in REDISCLI_AUTH:")
        lines += [f"  {_client(address)} < {script}" for address in others]
        lines.append("Run ACL SAVE or CONFIG REWRITE there, or a restart undoes the change.")
    return [*lines, "Then run this command again. It confirms the change and completes it."]


async def _reads_folder(folder: AccountFolder, address: PeerAddress) -> bool:
    """Return whether `init` or `up` has set this server up."""
    info = await ask(address, "INFO", "server")
    lines = info.splitlines() if isinstance(info, bytes) else []
    return folder.server_file is not None and any(
        line.startswith(b"config_file:") and line.endswith((b"peers/redis.conf", b"/peer.conf"))
        for line in lines
    )


def _for_own_servers(folder: AccountFolder, names: str) -> list[str]:
    if (folder.folder / "up.pid").exists():
        return ["End `epochgate up` and start it again."]
    lines = []
    if (folder.folder / "systemd/install.sh").exists():
        lines.append("Copy the new files to each peer with `sudo sh systemd/install.sh peer-N`.")
        if folder.server_file is not None and not folder.server_file.is_configuration:
            return lines  # the command can make the servers load the copies
    return [
        *lines,
        f"Restart these peers one at a time: {names}. Before each restart, wait until "
        "`epochgate check --only quorum --strict` succeeds.",
    ]


def _client(address: PeerAddress) -> str:
    tls = ["--tls"] * address.tls + (["--cacert", str(address.ca_file)] if address.ca_file else [])
    return shlex.join(["redis-cli", "-h", address.host, "-p", str(address.port), *tls])
