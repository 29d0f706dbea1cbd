"""Checks of the accounts and limits with which the peers keep one pod from harming others."""

import asyncio
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from sidecar.cli.check.deployment import Deployment
from sidecar.cli.fleet_status.peer_queries import ask
from sidecar.cli.peers import peer_logins
from sidecar.core.wording import list_few_names
from sidecar.deployment.accounts import fleet_use, server_limits
from sidecar.deployment.accounts.account_folder import Account, AccountFolder
from sidecar.deployment.finding import Finding
from sidecar.deployment.scaffold.accounts import READER
from sidecar.runtime.host.bounded_read import MIB
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import CliError

_SAMPLE_S = 0.6  # longer than two rounds of a sidecar with the default `sync.poll`
_UPGRADE = "epochgate peers accounts --service NAME"
_DROP = "epochgate peers accounts --drop-shared"


class _Size(NamedTuple):
    """The number of sidecars in a fleet, and the connections that it needs on each peer."""

    sidecars: int
    connections: int


def accounts(deployment: Deployment) -> Iterator[Finding]:
    """Each sidecar uses the account of its service, and no shared account is left."""
    if not deployment.fleet.servers:
        yield Finding("skipped", "no peer can be read")
    elif not _has_accounts(deployment):
        yield Finding("skipped", "the peers have no accounts, so one pod can harm all others")
    elif deployment.files.is_of_service:
        yield Finding("ok", "this sidecar has the account of a service")
    else:
        shared = _shared_account(deployment)
        findings = deployment.files.target.run(lambda peers: _read(deployment, shared, peers))
        yield from findings or [Finding("ok", "no sidecar uses a shared account")]


def _has_accounts(deployment: Deployment) -> bool:
    return any(peer.username not in (None, "default") for peer in deployment.files.target.addresses)


def _shared_account(deployment: Deployment) -> Account | None:
    """Return the shared account, if its password is beside that of the authority."""
    writer = deployment.files.target.addresses[0]
    if deployment.files.authority is None or writer.password_file is None:
        return None
    try:
        folder = AccountFolder(
            writer.password_file.parent.parent, deployment.fleet.trust.domain, writer
        )
        return next((one for one in folder.accounts() if one.kind == READER), None)
    except (CliError, OSError):
        return None  # `epochgate peers accounts` says what is wrong with these files


async def _read(
    deployment: Deployment, shared: Account | None, peers: Sequence[Peer]
) -> list[Finding]:
    fleet, findings = deployment.fleet, []
    working = [peer for peer in peers if peer.id in fleet.servers]
    use = await fleet_use.read_shared(working, fleet.trust.domain)
    users = [
        name
        for name, body in use.instances.items()
        if name in fleet.sidecars and not fleet_use.has_left_hash(body, fleet.sidecars[name].body)
    ]
    if users:
        findings.append(
            Finding(
                "warning",
                f"these sidecars share an account, so one can harm all: {list_few_names(users)}",
                f"Give each service an account of its own: {_UPGRADE}",
            )
        )
    elif shared is not None and (
        names := [
            p.id for p in working if await peer_logins.log_in(p.address, shared) == "accepted"
        ]
    ):
        findings.append(
            Finding(
                "warning",
                f"the shared account {shared.name} still exists on {list_few_names(names)}",
                f"Its password lets a pod fill the peers. Remove it: {_DROP}",
            )
        )
    refusing = await asyncio.gather(*map(_keeps_refusing_reports, working))
    if names := [peer.id for peer, is_so in zip(working, refusing, strict=True) if is_so]:
        findings.append(
            Finding(
                "warning",
                f"a sidecar keeps sending reports that its account may not write to "
                f"{list_few_names(names)}, so authorities do not see it",
                "Upgrade the sidecars before version 0.3.0 that have the account of a service.",
            )
        )
    return findings


async def _keeps_refusing_reports(peer: Peer) -> bool:
    """Return whether a peer refuses HSET again and again. A current sidecar tries it only once."""
    count = await _refused_writes(peer)
    for _ in range(2):
        if count == 0:
            return False
        await asyncio.sleep(_SAMPLE_S)
        before, count = count, await _refused_writes(peer)
        if count <= before:
            return False
    return True


async def _refused_writes(peer: Peer) -> int:
    info = await ask(peer.address, "INFO", "commandstats")
    pattern = rb"cmdstat_hset:[^\n]{0,200}rejected_calls=([0-9]{1,20})"
    found = re.search(pattern, info) if isinstance(info, bytes) else None
    return int(found[1]) if found else 0


def limits(deployment: Deployment) -> Iterator[Finding]:
    """The peers have room for the fleet, and for beats and halts whatever pods write."""
    servers = {peer: info for peer, info in deployment.fleet.servers.items() if info}
    if not servers:
        yield Finding("skipped", "no peer shows its settings to this account")
        return
    builds = [one.body.build for one in deployment.fleet.sidecars.values()]
    size = _Size(len(builds), server_limits.connections_of(builds))
    has_accounts = _has_accounts(deployment)
    findings = [
        finding
        for peer, info in servers.items()
        for finding in _limits(peer, info, size, has_accounts=has_accounts)
    ]
    unread = []
    if has_accounts:
        values = deployment.files.target.run(lambda peers: _read_client_limits(peers, servers))
        unread = [peer for peer, value in values.items() if value is None]
        for peer, value in values.items():
            if value is not None:
                findings += _client_limit(peer, servers[peer], value, size)
    yield from sorted(findings, key=lambda finding: finding.advice)
    note = f"`maxmemory-clients` of {list_few_names(unread)} could not be read with this account"
    if not findings:
        text = f"the limits of {list_few_names(servers)} are enough for this fleet"
        yield Finding("ok", f"{text}, but {note}" if unread else text)
    elif unread:
        yield Finding("skipped", note)


async def _read_client_limits(
    peers: Sequence[Peer], servers: Mapping[str, Mapping[str, str]]
) -> dict[str, int | None]:
    """Return the `maxmemory-clients` of each server in bytes, or None if it does not tell.

    INFO lacks this setting. The shipped accounts may not run CONFIG GET, which shows passwords too.
    """

    async def read(peer: Peer) -> tuple[str, int | None]:
        match await ask(peer.address, "CONFIG", "GET", "maxmemory-clients"):
            case [_, bytes(value)] if found := re.fullmatch(rb"([0-9]{1,20})(%?)", value):
                whole = _number(servers[peer.id], "maxmemory") if found[2] else 100
                return peer.id, int(found[1]) * whole // 100
            case _:
                return peer.id, None

    return dict(await asyncio.gather(*(read(peer) for peer in peers if peer.id in servers)))


def _client_limit(
    peer: str, info: Mapping[str, str], limit_bytes: int, size: _Size
) -> Iterator[Finding]:
    maxclients, maxmemory = (_number(info, name) for name in ("maxclients", "maxmemory"))
    least = server_limits.client_bytes(maxclients)
    spare = max(0, maxmemory - server_limits.memory_bytes(maxclients, size.sidecars))
    has = f"{peer} has a `maxmemory-clients` of {limit_bytes // MIB} MiB"
    if not limit_bytes:
        text = f"{peer} has no `maxmemory-clients`, so the connections of one pod can fill it"
    elif limit_bytes < least:
        text = f"{has}, but its `maxclients` needs {-(-least // MIB)} MiB"
    elif maxmemory and limit_bytes >= least + spare + MIB:  # the advice rounds up to whole MiB
        text = f"{has}, which leaves too little of its `maxmemory` for keys"
    else:
        return
    yield Finding("warning", text, _size_advice(maxclients, size))


def _size_advice(maxclients: int, size: _Size) -> str:
    wanted = server_limits.settings(max(maxclients, size.connections), size.sidecars)
    return f"Set these on the server: {_quote(wanted)}."


def _limits(
    peer: str, info: Mapping[str, str], size: _Size, *, has_accounts: bool
) -> Iterator[Finding]:
    maxclients, maxmemory = (_number(info, name) for name in ("maxclients", "maxmemory"))
    needed, advice = size.connections, _size_advice(maxclients, size)
    if 0 < maxclients < needed:
        text = f"{peer} accepts {maxclients} connections, but this fleet needs {needed}"
        yield Finding("warning", text, advice)
    if not has_accounts:
        return  # no limit protects a server on which every client may run every command
    policy = info.get("maxmemory_policy", "")
    if not maxmemory:
        yield Finding("warning", f"{peer} has no `maxmemory`, so one pod can fill it", advice)
    elif maxmemory < (least := server_limits.memory_bytes(maxclients, size.sidecars)):
        text = f"{peer} has {maxmemory // MIB} MiB, but its `maxclients` and this fleet need"
        yield Finding("warning", f"{text} {-(-least // MIB)} MiB", advice)
    # The check `peers` names the policies that evict all keys.
    if not policy.startswith(("volatile-lfu", "volatile-lru", "allkeys")):
        harm = "keep beats and halts out" if policy == "noeviction" else "evict other pods' reports"
        settings = [f"maxmemory-policy {server_limits.POLICY}", *server_limits.CONNECTION_LIMITS]
        yield Finding(
            "warning",
            f"{peer} has the eviction policy {policy[:32]}, so one pod can {harm}",
            f"Set these on the server: {_quote(settings)}.",
        )


def _number(info: Mapping[str, str], name: str) -> int:
    text = info.get(name, "")
    return int(text) if re.fullmatch(r"[0-9]{1,20}", text) else 0


def _quote(settings: Sequence[str]) -> str:
    return ", ".join(f"`{line}`" for line in settings)
