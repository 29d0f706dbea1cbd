"""Read earlier epochs and the files that they name, from the peers or from governance folders."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import click

from sidecar import terminal
from sidecar.audit.read.provenance_check import service_of
from sidecar.authority.archive import named_blobs
from sidecar.authority.signing import peer_objects
from sidecar.authority.signing.newest_epoch import read_newest_state
from sidecar.cli.fleet_status import other_deployment
from sidecar.cli.options.common_options import EXISTING_FOLDER
from sidecar.cli.options.peer_options import PeerOptions, find_trust_file
from sidecar.core import envelope
from sidecar.core.log.record import DecisionRecord
from sidecar.core.objects import services, signers
from sidecar.core.objects import trust as trust_document
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.services import NO_ENTRY
from sidecar.core.objects.signers import SignedBy
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.core.reason import ProtocolError
from sidecar.core.rules import enforcement
from sidecar.core.rules.enforcement import FindBlob
from sidecar.runtime.host import clock
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import CliError

OLDER_HINT = "for older ones, use --governance with the state folder of an authority"

GOVERNANCE = click.option(
    "--governance",
    "folders",
    type=EXISTING_FOLDER,
    multiple=True,
    metavar="FOLDER",
    help="Folder to read instead of the peers: the state folder of an authority, a backup of it, "
    "the output of `epochgate governance export`, or an audit report. Can be repeated.",
)


@dataclass(frozen=True, slots=True)
class Past:
    """Verified epochs.

    Attributes:
        epochs: The epochs, the newest first.
        signed_by: Digest of an epoch -> who signed it, if its trust document was found.
        find: Returns the files that the epochs name.
    """

    epochs: Sequence[Epoch]
    signed_by: Mapping[str, SignedBy]
    find: FindBlob


def read_past(
    options: PeerOptions,
    folders: Sequence[Path],
    limit: int | None = None,
    number: int | None = None,
) -> Past:
    """Return the newest epochs, from the governance folders or else from the peers.

    Args:
        options: The peers and the trust document.
        folders: The values of --governance.
        limit: How many epochs to return; None for all that can be found.
        number: Return only the epoch with this number.

    Raises:
        CliError: there is no such epoch, or it cannot be read.
    """

    def select(epochs: Sequence[Epoch]) -> Sequence[Epoch]:
        chosen = epochs[:limit] if number is None else [one for one in epochs if one.seq == number]
        if not chosen:
            raise CeremonyError(_describe_absence(epochs, number, on_peers=not folders))
        return chosen

    try:
        if folders:
            return _read_folders(options, folders, select)
        target = options.resolve()
        return target.run(lambda peers: _read_peers(peers, target.trust, limit, number, select))
    except CeremonyError as error:
        raise CliError(f"epoch: {error}", terminal.BAD_DATA) from None


def read_files_of(
    record: DecisionRecord, options: PeerOptions, folders: Sequence[Path]
) -> tuple[bytes, bytes]:
    """Return the policy and the route table under which a decision was made.

    Raises:
        CliError: the record names no policy, or a file cannot be found.
    """
    if record.epoch is None or record.policy_sha is None:
        raise CliError("the sidecar had no policy when it made this decision", terminal.BAD_DATA)
    past = read_past(options, folders, number=record.epoch.seq)
    signed = next((one.predicate for one in past.epochs if one.sha256 == record.epoch.sha), None)
    if signed is None:
        problem = f"epoch {record.epoch.seq} of the record is another one; is it this fleet's log?"
        raise CliError(problem, terminal.BAD_DATA)
    service = service_of(record.inst)
    entries = enforcement.find_entries(signed, past.find, service)
    own = services.apply_entry(signed, (entries or {}).get(service, NO_ENTRY))
    policy, routes = past.find(record.policy_sha), past.find(own.routes.sha256)
    if entries is None or policy is None or routes is None:
        hint = "use --governance with the state folder of an authority that has it"
        raise CliError(f"a file of epoch {record.epoch.seq} is missing; {hint}", terminal.BAD_DATA)
    return policy, routes


def count_signers(epoch: Epoch, document: Trust) -> SignedBy | None:
    """Return whose signatures on an epoch hold under a trust document, if its envelope is known."""
    if epoch.sealed is None:
        return None
    key_ids = envelope.signed_by(epoch.sealed, document.keys[Role.EPOCH])
    return signers.signed_by(document.body, Role.EPOCH, key_ids)


_Select = Callable[[Sequence[Epoch]], Sequence[Epoch]]


def _describe_absence(epochs: Sequence[Epoch], number: int | None, *, on_peers: bool) -> str:
    if not epochs:
        return "the folder has no epoch that verifies with this trust document; check --trust"
    if number is not None and number > epochs[0].seq:
        return f"there is no epoch {number} yet; the newest is {epochs[0].seq}"
    if on_peers:
        return f"the peers have only epochs {epochs[-1].seq} to {epochs[0].seq}; {OLDER_HINT}"
    return f"the folder has no valid epoch {number}; try the folder of another authority"


async def _read_peers(
    peers: Sequence[Peer], pinned: Trust, limit: int | None, number: int | None, select: _Select
) -> Past:
    peers, trust, state = await read_newest_state(peers, pinned)
    if state.newest is None and (
        other := await other_deployment.find_other_deployment(peers, trust)
    ):
        raise CeremonyError(f"{other.text}; {other_deployment.NEXT_STEP}")
    for note in state.notes:
        terminal.print_text(f"note: {note}", err=True)
    if state.newest is None:
        domains = await other_deployment.describe_other_domains(peers, trust.domain)
        raise CeremonyError(
            f"the peers have none ({domains or f'domain {trust.domain}'}); issue the first: "
            "epochgate epoch issue --help"
        )
    count = limit or state.newest.seq if number is None else state.newest.seq - number + 1
    epochs = select(await peer_objects.read_history(peers, trust, state.newest, count))
    blobs = await named_blobs.fetch_named(peers, trust, [one.predicate for one in epochs])
    documents = {one.sha256: one for one in (pinned, trust)}
    for named in {
        one.predicate.trust for one in epochs if one.predicate.trust.sha256 not in documents
    }:
        key = redis_keys.trust_key(trust.domain, named.version)
        # The epoch names its trust document by digest, so no peer has to be trusted.
        for raw in (await peer_reads.read_unverified(peers, (key,)))[0]:
            with suppress(ProtocolError):
                document = trust_document.parse(raw, clock.now().wall)
                documents[document.sha256] = document
    signed_by = {
        one.sha256: found
        for one in epochs
        if (own := documents.get(one.predicate.trust.sha256)) and (found := count_signers(one, own))
    }
    return Past(epochs, signed_by, blobs.get)


def _read_folders(options: PeerOptions, folders: Sequence[Path], select: _Select) -> Past:
    # Imported here: commands that read the peers need no readers of logs.
    from sidecar.cli.options.governance_options import GovernanceOptions  # noqa: PLC0415

    reports = [folder for folder in folders if (folder / "request.json").is_file()]
    own = [folder for folder in folders if folder not in reports]
    own += [inner for report in reports for inner in sorted(report.glob("governance/*"))]
    if not own:
        raise CeremonyError(f"the report in {reports[0]} was made without --governance")
    found = GovernanceOptions(tuple(own), _trust_file(options, reports)).load()
    for fault in found.faults:
        terminal.print_text(f"warning: {fault}", err=True)
    newest_first = found.history.epochs[::-1]
    signed_by = {one.sha256: one.signed_by for one in newest_first if one.signed_by is not None}
    epochs = [one.body for one in newest_first if one.body and one.sha256 in signed_by]
    return Past(select(epochs), signed_by, found.blob)


def _trust_file(options: PeerOptions, reports: Sequence[Path]) -> Path | None:
    trust_file = find_trust_file(options.trust_file, options.config)
    if trust_file is not None or not reports:
        return trust_file
    note = "note: the trust document is that of the report; to check with your own, use --trust"
    terminal.print_text(note, err=True)
    return reports[0] / "trust.json"
