"""The options `--remembered` and `--config`: checkpoints that were kept outside of the logs."""

import asyncio
import functools
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

import click

from sidecar import terminal
from sidecar.audit_report.logs import remembered
from sidecar.audit_report.logs.remembered import PEER_SUFFIX, Remembered, RememberedError
from sidecar.authority.instances.all_checkpoints import PeerNotes, read_all
from sidecar.cli.options.common_options import EXISTING_PATH, FILE
from sidecar.cli.options.peer_options import PeerOptions, PeerTarget
from sidecar.core.objects.trust import Role
from sidecar.core.peers.fault import PeerError
from sidecar.runtime.sync import peer_failures, peer_reads
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import BAD_DATA, UNAVAILABLE, CliError


@dataclass(frozen=True, slots=True)
class RememberedOptions:
    """The values of --remembered and --config, before any file is read."""

    paths: tuple[Path, ...]
    config: Path | None

    def read_files(self) -> list[Remembered]:
        """Return what the files of --remembered contain.

        Raises:
            CliError: a file contains nothing of this kind, or a folder has no files.
        """
        for path in self.paths:
            if not remembered.files([path]):
                raise CliError(f"--remembered: {path}: the folder contains no files", BAD_DATA)
        try:
            return remembered.read(self.paths)
        except RememberedError as error:
            raise CliError(f"--remembered: {error}", BAD_DATA) from None

    def read(self) -> list[Remembered]:
        """Return what the files and the peers remember.

        Raises:
            CliError: as `read_files` and `peer_checkpoints` do.
        """
        found = self.read_files()
        for name, raw in ({} if self.config is None else peer_checkpoints(self.config)).items():
            found += remembered.from_peer(raw, f"the peer {name.removesuffix(PEER_SUFFIX)}")
        return found


def remembered_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add --remembered and --config, passed as one `RememberedOptions` named `remembered`."""

    @click.option(
        "--remembered",
        "remembered_paths",
        type=EXISTING_PATH,
        multiple=True,
        metavar="FILE",
        help="File with checkpoints, receipts or a proof from an earlier time, or a "
        "folder of such files. The logs must still contain these records. Can be "
        "repeated.",
    )
    @click.option(
        "--config",
        type=FILE,
        help="Configuration file of the authority (authority.yaml). With this option, "
        "the logs are compared with the checkpoints that the Redis peers "
        "remember.",
    )
    @functools.wraps(command)
    def resolved(
        *, remembered_paths: tuple[Path, ...], config: Path | None, **rest: object
    ) -> None:
        command(remembered=RememberedOptions(remembered_paths, config), **rest)

    return resolved


def peer_checkpoints(config: Path) -> dict[str, bytes]:
    """Return the unverified checkpoints on each peer, as files that `remembered.read` can read.

    Raises:
        CliError: too few peers answer.
    """
    target = PeerOptions(trust_file=None, config=config, peers=()).resolve()
    return target.run(functools.partial(_read_peers, target))


async def _read_peers(target: PeerTarget, peers: Sequence[Peer]) -> dict[str, bytes]:
    results = dict.fromkeys((peer.id for peer in peers), peer_failures.OK)

    async def read(peer: Peer) -> PeerNotes | None:
        try:
            return await read_all(peer, target.trust.domain, target.trust.keys[Role.BEAT])
        except PeerError as error:
            results[peer.id] = str(error)
            return None

    replies = await asyncio.gather(*map(read, peers))
    try:
        peer_reads.answering(peers, results, target.trust.body.quorum.r)
    except peer_failures.TooFewPeersError as error:
        problem = f"--config: cannot read the checkpoints that the peers remember: {error}"
        raise CliError(problem, UNAVAILABLE) from None
    files: dict[str, bytes] = {}
    for peer, found in zip(peers, replies, strict=True):
        for problem in [results[peer.id]] if found is None else found.gaps:
            terminal.print_text(f"warning: the peer {peer.id}: {problem}", err=True)
        if found is not None:
            name = re.sub(r"[^A-Za-z0-9-]", "-", peer.id) + PEER_SUFFIX
            notes = b"".join(value + b"\n" for value in found.unverified_notes)
            files[name] = files.get(name, b"") + notes
    return files
