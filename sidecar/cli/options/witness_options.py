"""Check that enough witnesses have cosigned a checkpoint, and print the policy that says so."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from urllib.parse import quote

import click

from sidecar import terminal
from sidecar.audit.format import checkpoints
from sidecar.audit.read import journal_set
from sidecar.cli.options.common_options import EXISTING_FILE, EXISTING_FOLDER
from sidecar.cli.options.journal_options import KEY_FILE, KEYS, find_log_key, read_log_keys
from sidecar.cli.options.peer_options import load_trust
from sidecar.core.envelope import PublicKey, key_id
from sidecar.core.log import cosignature, tlog_policy
from sidecar.core.log.cosignature import Cosignature, WitnessKey, WitnessPolicy
from sidecar.core.log.note import NoteKey
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.wording import format_time_ms
from sidecar.terminal import BAD_DATA, USAGE, CliError

MS_PER_S = 1000
FILE_NAME_MAX = 200  # characters of the name of a log in the name of a file

witness_option = click.option(
    "--witness",
    "witness_keys",
    multiple=True,
    metavar="VKEY",
    help="Public key of a witness, in the format NAME+ID+BASE64. Every witness that you give must "
    "have cosigned the checkpoint. Can be repeated.  [default: the witnesses in --trust]",
)


def read_witness_policy(trust: Trust | None, witness_keys: Sequence[str]) -> WitnessPolicy | None:
    """Return which witnesses must have cosigned, or None if no witness is known.

    Args:
        trust: A trust document, which may list witnesses and their threshold.
        witness_keys: The values of --witness; if there are any, all of them must have cosigned.

    Raises:
        CliError: a value is no public key.
    """
    if not witness_keys:
        return trust.witnesses if trust is not None and trust.witnesses.keys else None
    try:
        keys = {cosignature.parse_key(key.strip()).public: None for key in witness_keys}
    except ProtocolError as error:
        raise CliError(f"{error.detail}: --witness; expected name+id+base64", BAD_DATA) from None
    return WitnessPolicy(keys, len(keys))


def check_cosignatures(raw: bytes, witnesses: WitnessPolicy) -> str:
    """Check that enough witnesses have cosigned a checkpoint.

    Args:
        raw: The checkpoint as a signed note. The signature of the log is checked elsewhere.
        witnesses: The accepted witnesses and their threshold.

    Returns:
        One line that names the witnesses.

    Raises:
        ProtocolError: a cosignature is wrong, or too few witnesses have cosigned.
    """
    _, cosignatures = cosignature.find_cosignatures(raw, witnesses.keys)
    valid = [one for one in cosignatures if _is_before_key_end(one, witnesses.keys)]
    if len(valid) < witnesses.threshold:
        detail = f"cosigned by {len(valid)} witnesses, {witnesses.threshold} are needed"
        raise ProtocolError(Reason.THRESHOLD_NOT_MET, detail)
    names = ", ".join(f"{one.key.name} at {format_time_ms(one.time_s * MS_PER_S)}" for one in valid)
    needed = f"{witnesses.threshold} of {len(witnesses.keys)}"
    return f"the checkpoint is cosigned by {names}; needed: {needed}"


def _is_before_key_end(signature: Cosignature, keys: Mapping[PublicKey, int | None]) -> bool:
    end = keys[signature.key.public]
    return end is None or signature.time_s * MS_PER_S < end


@click.command(
    "tlog-policy",
    epilog="\b\nExample:\n  epochgate audit tlog-policy AUDIT_FOLDER --trust trust.json",
)
@click.argument("folder", type=EXISTING_FOLDER)
@click.option(
    "--trust",
    "trust_file",
    required=True,
    type=EXISTING_FILE,
    help="Trust document that contains the witness keys and the number of witnesses that must "
    "cosign.",
)
@click.option(
    "--out",
    type=click.Path(file_okay=False, path_type=Path),
    help="Folder to write one tlog-policy for each log to, instead of printing one for all logs.",
)
@KEYS
@KEY_FILE
def tlog_policy_command(
    folder: Path, trust_file: Path, out: Path | None, keys: tuple[str, ...], key_file: Path | None
) -> None:
    """Print a C2SP tlog-policy for the audit logs in FOLDER.

    Other programs can verify the logs with this tlog-policy. It contains the public keys of the
    logs, the public keys of the witnesses, and the number of witnesses that must cosign.

    A tlog-policy must not contain a key twice, but the logs of a sidecar with workers have the
    same key. For such logs, use --out to write one file for each log.

    The tlog-policy also contains the name of each witness. The command reads the names from the
    cosignatures in FOLDER. If FOLDER contains no cosignature of a witness, the command assumes
    that this witness is an authority. The name is then `epochgate/FLEET/witness/`, followed by the
    first 16 digits of the key ID.
    """
    trust, log_keys = load_trust(trust_file), read_log_keys(keys, key_file)
    journals = journal_set.find_distinct([folder])
    listed = trust.witnesses
    if listed.keys and len(listed.keys) < listed.threshold:
        detail = f"{listed.threshold} witnesses must cosign, but only {len(listed.keys)} are listed"
        raise CliError(f"trust document: {trust_file}: {detail}", BAD_DATA)
    names = _witness_names(journals, listed)
    witnesses = [
        WitnessKey(names.get(key) or cosignature.witness_name(trust.domain, key_id(key)), key)
        for key in listed.keys
    ]
    logs = list(dict.fromkeys(find_log_key(journal, log_keys) for journal in journals))
    if out is not None:
        _write_policies(out, logs, witnesses, listed.threshold)
    elif len({log.public for log in logs}) < len(logs):
        problem = "several logs have the same key, which a tlog-policy does not permit"
        raise CliError(f"{folder}: {problem}; use --out FOLDER to get one file for each", USAGE)
    else:
        terminal.print_document(tlog_policy.format_policy(logs, witnesses, listed.threshold))


def _write_policies(
    out: Path, logs: Sequence[NoteKey], witnesses: Sequence[WitnessKey], threshold: int
) -> None:
    out.mkdir(parents=True, exist_ok=True)
    for log in logs:
        # The key ID tells apart names that differ only in their slashes, and keys of one name.
        name = quote(log.name.replace("/", "_"), safe="")[-FILE_NAME_MAX:]
        path = out / f"{name}-{log.id.hex()}.tlog-policy"
        path.write_bytes(tlog_policy.format_policy([log], witnesses, threshold).encode())
        terminal.print_text(f"wrote {path}")


def _witness_names(journals: Sequence[Path], witnesses: WitnessPolicy) -> dict[PublicKey, str]:
    """Return the names under which witnesses have cosigned checkpoints of these journals."""
    names: dict[PublicKey, str] = {}
    for journal in journals:
        raw = checkpoints.read_cosigned_raw(journal)
        if raw is not None:
            try:
                _, cosignatures = cosignature.find_cosignatures(raw, witnesses.keys)
            except ProtocolError as error:
                path = journal / checkpoints.COSIGNED
                raise CliError(f"{path}: {error.detail}", BAD_DATA) from None
            names |= {one.key.public: one.key.name for one in cosignatures}
    return names
