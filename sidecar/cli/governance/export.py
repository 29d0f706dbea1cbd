"""`epochgate governance export`: copy what an auditor needs of an authority, without its keys."""

import http.client
import os
import tempfile
import urllib.error
from pathlib import Path

import click

from sidecar import terminal
from sidecar.audit_report import governance
from sidecar.audit_report.governance import Governance, NoGovernanceError
from sidecar.audit_report.period import Period
from sidecar.authority.archive.named_objects import NamedObjects
from sidecar.authority.evidence import download, folder
from sidecar.cli.options import port_forward
from sidecar.cli.options.common_options import FOLDER, text_output_option
from sidecar.cli.options.peer_options import PeerOptions, PeerTarget, load_trust, peer_options
from sidecar.core.reason import ProtocolError
from sidecar.deployment.http_client import local_url, open_url
from sidecar.runtime.config import read
from sidecar.terminal import BAD_DATA, UNAVAILABLE, USAGE, CliError

EXAMPLE = """\b
Example:
  epochgate governance export -O governance-export
"""
TIMEOUT_S = 30
_NO_TIME = Period(0, 0)  # the lists of instances are copied, but not read


@click.command(epilog=EXAMPLE)
@click.option(
    "-O",
    "out",
    type=FOLDER,
    required=True,
    metavar="FOLDER",
    help="Folder to create. It must be new or empty.",
)
@click.option(
    "--from",
    "source",
    metavar="FOLDER|URL",
    help="State folder of an authority, a backup of it, or the URL of the status port "
    "of a running authority.  [default: state.dir in --config if it is on this "
    "machine, otherwise listen.status]",
)
@peer_options
@text_output_option
@click.pass_context
def export(
    context: click.Context, /, out: Path, source: str | None, options: PeerOptions, output: str
) -> None:
    """Copy the records of an authority for an auditor, without any private key.

    The folder gets the governance logs, the lists of sidecars, the trust documents, epochs, halts
    and clears, and the policies and routes of each epoch. Give it to other commands with
    --governance. The status port serves no policies or routes, so the command reads them from the
    peers.

    Exit status 80: the folder was written, but a log or a signature in it does not verify.
    """
    if out.exists() and any(out.iterdir()):
        raise CliError(f"-O: {out} is not empty; name a new folder", USAGE)
    target = options.resolve() if options.config or options.peers else None
    if target is None and options.trust_file is None:
        raise CliError("no trust document specified; use --trust or --config", USAGE)
    trusted = target.trust if target else load_trust(options.trust_file or Path())
    source = source or _default_source(options.config)
    out.resolve().parent.mkdir(parents=True, exist_ok=True)
    # The folder appears only when it is complete.
    with tempfile.TemporaryDirectory(dir=out.resolve().parent, prefix=".export-") as temporary:
        copy, trust_file = Path(temporary, "copy"), Path(temporary, "trust.json")
        trust_file.write_bytes(trusted.raw)
        terminal.show_progress(f"copying from {source}")
        found = _copy(source, copy, trust_file)
        if any(log.report.verified for log in found.logs):
            _write(folder.envelope_path(copy, trusted.sha256), trusted.raw)
        if target is not None and _missing(found):
            _add_from_peers(target, found, copy)
            found = governance.load([copy], trust_file, period=_NO_TIME)
        counts, warnings = _count(found), _warnings(found, has_peers=target is not None)
        copy.rename(out.resolve())
    terminal.show_progress("")
    if output == "json":
        terminal.print_json(
            {"folder": str(out), **counts, "warnings": warnings, "faults": list(found.faults)}
        )
    else:
        listed = ", ".join(f"{name.replace('_', ' ')}: {count}" for name, count in counts.items())
        terminal.print_text(f"exported to {out}", f"  {listed}")
        for label, lines in (("warning", warnings), ("failed", found.faults)):
            for line in lines:
                terminal.print_text(f"{label}: {line}", err=True)
    context.exit(terminal.VERIFICATION_FAILED if found.faults else 0)


def _default_source(config_file: Path | None) -> str:
    if config_file is None:
        raise CliError("no authority specified; use --from FOLDER, --from URL or --config", USAGE)
    config = read.read_authority(config_file, os.environ, files=False).config
    is_here = os.access(config.state_dir, os.R_OK | os.X_OK)
    return str(config.state_dir) if is_here else local_url(config.status)


def _copy(source: str, to: Path, trust_file: Path) -> Governance:
    try:
        if source.startswith(("http://", "https://")):
            _download(source, to)
        else:
            governance.open_folder(Path(source)).copy(to)
        return governance.load([to], trust_file, period=_NO_TIME)
    except NoGovernanceError:
        raise CliError(
            f"--from: {source}: has no records of an authority; name its state folder "
            "(spec.state.dir), or the URL of its status port",
            BAD_DATA,
        ) from None


def _download(url: str, to: Path) -> None:
    hint = "use --from with the status port of a running authority, or with its state folder"
    try:
        with open_url(port_forward.reach_url(url).rstrip("/") + download.PATH, TIMEOUT_S) as reply:
            download.unpack(reply, to)
    except urllib.error.HTTPError as error:
        error.close()
        if error.code == http.HTTPStatus.TOO_MANY_REQUESTS:
            hint = "another export is running; try again when it has ended"
        raise CliError(f"{url}: status {error.code}; {hint}", UNAVAILABLE) from None
    except ProtocolError as error:
        raise CliError(f"{url}: {error.detail}; {hint}", UNAVAILABLE) from None
    except (OSError, ValueError, http.client.HTTPException) as error:
        problem = getattr(error, "reason", error)
        raise CliError(f"{url}: {problem}; {hint}", UNAVAILABLE) from None


def _add_from_peers(target: PeerTarget, found: Governance, copy: Path) -> None:
    named, history = NamedObjects(target.trust, [copy]), found.history
    epochs, version = [one.sha256 for one in history.epochs], history.documents[-1].number
    target.run(lambda peers: named.read_peers(peers, epochs, version))
    wanted = {one.sha256 for one in history.documents if one.raw is None}
    wanted |= {one.sha256 for one in history.epochs if one.raw is None}
    for raw in sorted(named.envelopes, key=len):  # the longest has the most signatures
        if (sha256 := folder.payload_digest(raw) or "") in wanted:
            _write(folder.envelope_path(copy, sha256), raw)
    for sha256, raw in named.blobs.items():
        _write(copy / folder.BLOBS / sha256, raw)


def _write(file: Path, content: bytes) -> None:
    file.parent.mkdir(exist_ok=True)
    file.write_bytes(content)


def _missing(found: Governance) -> list[str]:
    blobs = [sha256 for sha256 in found.blob_digests() if found.blob(sha256) is None]
    lines = list(found.history.missing)
    if blobs:
        lines.append(f"{len(blobs)} files that epochs name are missing, such as sha256:{blobs[0]}")
    return lines


def _warnings(found: Governance, *, has_peers: bool) -> list[str]:
    advice = "" if has_peers else "; with --config, the command also looks on the peers"
    lines = [line + advice for line in _missing(found)]
    if not found.logs:
        lines.append("the authority has no governance log; set spec.keys.log")
    elif not found.folders[0].instance_lists():
        lines.append("the authority has written no list of instances; the first release keeps none")
    return lines


def _count(found: Governance) -> dict[str, int]:
    history = found.history
    return {
        "logs": len(found.logs),
        "trust_documents": len(history.chain),
        "epochs": sum(one.raw is not None for one in history.epochs),
        "orders": sum(one.raw is not None for one in history.orders),
        "lists_of_instances": len(found.folders[0].instance_lists()),
    }
