"""Say what to do on the peers that have not loaded a change of the accounts."""

import shlex
from collections.abc import Sequence

from sidecar.cli.fleet_status.peer_queries import ask
from sidecar.cli.peers.account_folder import AccountFolder
from sidecar.runtime.config.sections import PeerAddress


async def for_peers(folder: AccountFolder, pending: Sequence[PeerAddress]) -> list[str]:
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
