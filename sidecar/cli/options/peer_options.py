"""Options of commands that connect to Redis peers or sign objects.

The peers come from `--config authority.yaml` or from `--peer` URLs, the trust document from
`--trust` or from the same configuration.
"""

import functools
import os
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar

import click

from sidecar import terminal
from sidecar.cli.options import port_forward
from sidecar.cli.options.common_options import FILE
from sidecar.core.objects import trust as trust_object
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError
from sidecar.runtime.config import read, units
from sidecar.runtime.config.sections import PeerAddress
from sidecar.runtime.host import clock, saved_text, signer
from sidecar.runtime.host.file_kind import FileKind, mismatch
from sidecar.runtime.host.signer import Signer
from sidecar.runtime.sync.peer_failures import OK, TooFewPeersError
from sidecar.terminal import CliError

if TYPE_CHECKING:
    from sidecar.runtime.sync.redis_client import Peer

T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., object])

TIMEOUT_MS = 2_000


@dataclass(frozen=True, slots=True)
class PeerTarget:
    """The peers that a command connects to, and the trust document that it starts from."""

    trust: Trust
    addresses: tuple[PeerAddress, ...]

    def run(self, job: Callable[[Sequence["Peer"]], Awaitable[T]]) -> T:
        """Connect to the peers, return the result of the job, and close the connections.

        Raises:
            CliError: too few peers answer.
        """
        # These are slow to import, and some commands with these options use no peer.
        import asyncio  # noqa: PLC0415

        from sidecar.runtime.sync.redis_client import Peer  # noqa: PLC0415

        addresses = port_forward.reach(self.addresses)

        async def run_job() -> T:
            peers = [Peer(address, TIMEOUT_MS) for address in addresses]
            try:
                return await job(peers)
            finally:
                for peer in peers:
                    peer.close()

        try:
            return asyncio.run(run_job())
        except TooFewPeersError as error:
            raise CliError(f"cannot find the newest state: {error}", terminal.UNAVAILABLE) from None


@dataclass(frozen=True, slots=True)
class PeerOptions:
    """The values of `--trust`, `--config` and `--peer`, before any file is read."""

    trust_file: Path | None
    config: Path | None
    peers: tuple[str, ...]

    def resolve(self) -> PeerTarget:
        """Return the peers and the trust document that the options name.

        Raises:
            CliError: an option is missing, or two options contradict each other.
        """
        if self.config is not None and self.peers:
            raise CliError("--config and --peer both specify the peers; use one", terminal.USAGE)
        if self.config is not None:
            # If the files of one peer can't be read, a halt must still reach the other peers.
            config = read.read_authority(self.config, os.environ, files=False).config
            return PeerTarget(load_trust(self.trust_file or config.trust_file), config.peers)
        if not self.peers:
            raise CliError(
                "no Redis peers specified; use --config authority.yaml or --peer URL, or run the "
                "command in the folder of `epochgate up` or `epochgate init`",
                terminal.USAGE,
            )
        if self.trust_file is None:
            raise CliError("no trust document specified; use --trust trust.json", terminal.USAGE)
        addresses = tuple(_peer_address(url) for url in self.peers)
        return PeerTarget(load_trust(self.trust_file), addresses)


def find_trust_file(trust_file: Path | None, config: Path | None) -> Path | None:
    """Return the value of `--trust`, or else the trust file that `--config` names, or None."""
    if trust_file is None and config is not None:
        return read.read_authority(config, os.environ, files=False).config.trust_file
    return trust_file


def peer_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add --trust, --config and --peer, passed as one `PeerOptions` named `options`."""

    @click.option(
        "--trust",
        "trust_file",
        type=FILE,
        help="Trust document with the public keys of the fleet.  [default: trust.file in --config]",
    )
    @click.option(
        "--config",
        type=FILE,
        help="Configuration file of the authority (authority.yaml), which contains the "
        "addresses of the peers and the path of the trust document.",
    )
    @click.option(
        "--peer",
        "peers",
        multiple=True,
        metavar="URL",
        help="URL of a Redis peer, such as redis://host:6379/0. Repeat the option for "
        "each peer. Use --peer and --trust together, or use --config.",
    )
    @functools.wraps(command)
    def resolved(
        *,
        trust_file: Path | None,
        config: Path | None,
        peers: tuple[str, ...],
        **rest: object,
    ) -> None:
        command(options=PeerOptions(trust_file, config, peers), **rest)

    return resolved


def key_option(command: F) -> F:
    """Add --key, passed as `keys`; `load_keys` reads them."""
    return click.option(
        "--key",
        "keys",
        multiple=True,
        required=True,
        metavar="FILE|exec:COMMAND",
        help="Private key to sign with: a key file, or `exec:COMMAND` for a command that signs. "
        "Repeat the option to sign with several keys.",
    )(command)


def load_trust(path: Path) -> Trust:
    """Read and verify a trust document.

    Raises:
        CliError: the file is no valid trust document.
    """
    try:
        return trust_object.parse(saved_text.read_signed(path), clock.now().wall)
    except ProtocolError as error:
        problem = mismatch(path, FileKind.TRUST) or f"{error}; get a fresh copy"
        raise CliError(f"trust document: {path}: {problem}", terminal.VERIFICATION_FAILED) from None


def load_keys(names: Sequence[str]) -> list[Signer]:
    """Return the signers that the values of --key name; a key that is given twice counts once."""
    signers = {key.key_id: key for key in (signer.load_any(name) for name in names)}
    return list(signers.values())


def show_acks(
    results: Mapping[str, str],
    needed: int,
    output: str,
    published: Mapping[str, object],
    *,
    one_line: bool = False,
) -> int:
    """Print what was published and which peers stored it; return how many did.

    Args:
        results: `ok` or an error for each peer.
        needed: How many peers are enough.
        output: `table` or `json`.
        published: Names and values that describe the published object.
        one_line: Print JSON on one line, because more lines follow.
    """
    acks = sum(result == OK for result in results.values())
    if output == "json":
        print_value = terminal.print_json_line if one_line else terminal.print_json
        print_value({**published, "acks": acks, "needed": needed, "peers": dict(results)})
        return acks
    for name, value in published.items():
        terminal.print_text(f"{name}: {value}")
    terminal.table(["peer", "result"], results.items())
    return acks


def _peer_address(url: str) -> PeerAddress:
    try:
        parsed = units.peer_url(url)
    except ValueError as error:
        raise CliError(f"--peer: {error}", terminal.USAGE) from None  # the URL may hold a password
    return PeerAddress(
        id=f"{parsed.host}:{parsed.port}",
        host=parsed.host,
        port=parsed.port,
        db=parsed.db,
        username=parsed.username,
        tls=parsed.tls,
    )
