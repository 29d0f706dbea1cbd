"""`epochgate proof`: prove one audit record to a third party, who can check the proof offline."""

import re
from pathlib import Path

import click
import msgspec
from msgspec import UNSET

from sidecar import terminal
from sidecar.audit.read import journal_set, provenance, prover
from sidecar.audit.read.provenance_check import UNCHECKED_ROUTES, Findings, check
from sidecar.audit.read.prover import NoRecordError, NotYetError, ProvedRecord, PrunedError
from sidecar.cli.epoch.past import GOVERNANCE, read_files_of
from sidecar.cli.options import witness_options
from sidecar.cli.options.common_options import (
    EXISTING_FILE,
    EXISTING_FOLDER,
    FILE,
    text_output_option,
)
from sidecar.cli.options.journal_options import (
    KEY_FILE,
    KEYS,
    find_log_key,
    format_record,
    progress_reporter,
    read_log_keys,
)
from sidecar.cli.options.peer_options import PeerOptions, peer_options
from sidecar.console.proofs import viewer as offline_viewer
from sidecar.core import canonical
from sidecar.core.log import proof_bundle, record
from sidecar.core.log.note import NoteKey
from sidecar.core.log.proof_bundle import ProofBundle
from sidecar.core.log.provenance import NO_PROVENANCE
from sidecar.core.log.record import DecisionRecord, Record
from sidecar.core.objects import trust
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.rules.enforcement import LET_THROUGH
from sidecar.policy.diff import readable_form
from sidecar.runtime.host import clock, file_kind, saved_text
from sidecar.runtime.host.file_kind import FileKind
from sidecar.terminal import (
    BAD_DATA,
    UNAVAILABLE,
    UNVERIFIABLE,
    VERIFICATION_FAILED,
    CliError,
    print_json,
)

SAVED_MAX_BYTES = 4 * proof_bundle.MAX_BYTES  # with indentation, and in UTF-16
NO_TRUST = "the epoch, policy and beat behind the decision: use --trust"
NO_WITNESS = (
    "whether the log shows the same records to everyone: use --witness, or a --trust that lists "
    "witnesses"
)
EXAMPLES = """\b
Examples:
  epochgate proof get AUDIT_FOLDER DECISION_ID -O proof.json
  epochgate proof verify proof.json --key-file LOG_KEY_FILE --trust trust.json
  epochgate proof viewer -O viewer.html
"""


@click.group(epilog=EXAMPLES)
def proof() -> None:
    """Create and verify proofs that an audit log contains a record."""


@proof.command(epilog="\b\nExample:\n  epochgate proof get AUDIT_FOLDER DECISION_ID -O proof.json")
@click.argument("folder", type=EXISTING_FOLDER)
@click.argument("which")
@click.option("-O", "out", type=FILE, help="File to write the proof to.  [default: stdout]")
@click.option(
    "--plain",
    is_flag=True,
    help="Write a C2SP .tlog-proof file for use with other programs. The file does not "
    "contain the record itself.",
)
@click.option(
    "--with-policy",
    is_flag=True,
    help="Add the policy and the route table of the decision to the proof. The command "
    "reads them from the peers or from --governance. The recipient then sees all "
    "rules and upstream addresses.",
)
@peer_options
@GOVERNANCE
@KEYS
@KEY_FILE
def get(
    *,
    folder: Path,
    which: str,
    out: Path | None,
    plain: bool,
    with_policy: bool,
    options: PeerOptions,
    folders: tuple[Path, ...],
    keys: tuple[str, ...],
    key_file: Path | None,
) -> None:
    """Create a proof that an audit log contains a record.

    FOLDER is the folder of the log. WHICH is the index of the record in the log, or a decision ID.
    Clients find the decision ID in the response header x-epochgate-decision-id. A new record can be
    proved as soon as a signed checkpoint includes it, which takes at most a second. `epochgate
    proof get` and `epochgate audit prove` are the same command.
    """
    if plain and with_policy:
        raise click.UsageError("a file of --plain cannot hold the policy; use one of the options")
    which = which.strip()  # a header that was cut from the output of curl ends with CR
    journal, index = _find_record(folder, which)
    key = find_log_key(journal, read_log_keys(keys, key_file))
    proved = _make_proof(journal, index, key)
    parsed = record.parse(proved.record)
    inputs = NO_PROVENANCE
    if isinstance(parsed, DecisionRecord) and not plain:
        inputs = provenance.gather(_logs_of_pod(folder, journal), parsed)
    if not which.isdecimal() and getattr(parsed, "decision_id", None) != which:
        raise CliError(f"no such decision: {which}; record {index} of {journal} has another ID")
    if with_policy:
        if not isinstance(parsed, DecisionRecord):
            raise click.UsageError(f"--with-policy needs a decision, but record {index} is none")
        policy, routes = read_files_of(parsed, options, folders)
        inputs = msgspec.structs.replace(inputs, policy=policy.decode(), routes=routes.decode())
    content = (
        proved.proof.encode() if plain else proof_bundle.make(proved.record, proved.proof, inputs)
    )
    if with_policy and len(content) > proof_bundle.MAX_BYTES:
        problem = f"with its policy, the proof has more than {proof_bundle.MAX_BYTES} bytes"
        hint = "hand the files over separately: epochgate policy show -o json"
        raise CliError(f"--with-policy: {problem}; {hint}", BAD_DATA)
    if out is None:
        terminal.print_document(content)
        return
    out.touch(0o640)  # the record can contain personal data
    out.write_bytes(content)
    terminal.print_text(
        f"record {index} of {proved.checkpoint.size}, log {proved.checkpoint.origin}: {out}"
    )


def _logs_of_pod(folder: Path, journal: Path) -> list[Path]:
    """Return the logs that may have the envelopes for a record: those of the same instance."""
    instance = re.sub(r"(-[0-9a-f]{16})-[^/]*\Z", r"\1", journal_set.claimed_name(journal))
    logs = journal_set.find_distinct([folder])
    return [log for log in logs if journal_set.claimed_name(log).startswith(instance)]


def _make_proof(journal: Path, index: int, key: NoteKey) -> ProvedRecord:
    try:
        return prover.prove(journal, index, key, progress_reporter())
    except NoRecordError as error:
        cause = "check the ID; otherwise this is an older copy of the log, or it has lost records"
        raise CliError(f"not provable: {journal}: {error}; {cause}", UNAVAILABLE) from None
    except NotYetError as error:
        raise CliError(f"not provable yet: {error}; try again in a second", UNAVAILABLE) from None
    except PrunedError as error:
        hint = "use a copy of the log that is older than the pruning"
        raise CliError(f"not provable: {journal}: {error}; {hint}", UNVERIFIABLE) from None
    except ProtocolError as error:
        raise CliError(f"not provable: {journal}: {error}", VERIFICATION_FAILED) from None


def _find_record(folder: Path, which: str) -> tuple[Path, int]:
    """Return the journal that holds a record, and the index of the record."""
    journals = journal_set.find_distinct([folder])
    boot, _, digits = which.rpartition("-")
    if not digits.isdecimal() or len(digits) > len(str(2**53)):
        raise click.UsageError(
            f"{which!r} is neither a decision ID (such as 7c5c667cb5e44bc4-222) nor a record index"
        )
    if not boot and len(journals) > 1:
        names = ", ".join(path.name for path in journals)
        raise click.UsageError(
            f"{folder} has several audit logs; use the folder of one ({names}), or a decision ID"
        )
    holding = [path for path in journals if not boot or journal_set.has_boot(path, boot)]
    if not holding:
        raise CliError(f"no such decision: {which}; no audit log in {folder} has records of {boot}")
    return holding[0], int(digits)


@proof.command(epilog="\b\nExample:\n  epochgate proof verify proof.json --key-file LOG_KEY_FILE")
@click.argument("file", type=EXISTING_FILE)
@click.option(
    "--key",
    "keys",
    multiple=True,
    metavar="VKEY",
    help="Public key of the log, in the format NAME+ID+BASE64. The file log.vkey in the "
    "folder of the log contains this key. Can be repeated.",
)
@KEY_FILE
@click.option(
    "--trust",
    "trust_file",
    type=EXISTING_FILE,
    help="Trust document of the fleet. With this file, the command also checks the epoch, the "
    "policy and the beat on which the decision was based.",
)
@click.option(
    "--receipt",
    help="Value of the response header x-epochgate-receipt. With this value, the command "
    "also checks that the proof belongs to this response.",
)
@witness_options.witness_option
@text_output_option
@click.pass_context
def verify(
    context: click.Context,
    *,
    file: Path,
    keys: tuple[str, ...],
    key_file: Path | None,
    trust_file: Path | None,
    receipt: str | None,
    witness_keys: tuple[str, ...],
    output: str,
) -> None:
    """Verify the proof in FILE with the public key of the log.

    The command also lists what it did not check.

    The command checks cosignatures if you use --witness, or if the document in --trust lists
    witnesses. Enough witnesses must have cosigned the checkpoint. Their cosignatures show that you
    and the witnesses see the same log.

    Exit status 80: the proof is not valid. 81: the public key of the log was not given.
    """
    log_keys = {key.name: key for key in read_log_keys(keys, key_file)}
    pinned = None if trust_file is None else _read_trust(trust_file)
    witnesses = witness_options.read_witness_policy(pinned, witness_keys)
    bundle = _read_bundle(file)
    checked: list[str] = []
    unchecked = [NO_WITNESS] if witnesses is None else []
    result, problem = "verified", ""
    try:
        checked = proof_bundle.check(bundle, log_keys)
        if witnesses is not None:
            checked.append(witness_options.check_cosignatures(bundle.proof.checkpoint, witnesses))
        if receipt is not None:
            checked.append(_check_receipt(bundle, receipt))
        findings = _check_provenance(bundle, pinned)
        checked += findings.checked
        unchecked += findings.unchecked
    except ProtocolError as error:
        unknown = error.reason is Reason.KEY_UNKNOWN
        result, problem = ("unverifiable" if unknown else "failed"), str(error)
    if output == "json":
        print_json(
            {
                "result": result,
                "wrong": problem or None,
                "checked": checked,
                "unchecked": unchecked,
                **_bundle_json(bundle),
            }
        )
    else:
        terminal.print_text(
            f"{result}: {format_record(bundle.record)}", *_explain_observed(bundle.record)
        )
        terminal.print_findings(problem, checked, unchecked)
    context.exit({"verified": 0, "failed": VERIFICATION_FAILED}.get(result, UNVERIFIABLE))


@proof.command(epilog="\b\nExample:\n  epochgate proof inspect proof.json")
@click.argument("file", type=EXISTING_FILE)
@text_output_option
def inspect(file: Path, output: str) -> None:
    """Show the contents of the proof in FILE, but do not verify the proof."""
    bundle = _read_bundle(file)
    if output == "json":
        print_json(_bundle_json(bundle))
        return
    terminal.print_text(f"log     {bundle.checkpoint.origin}, {bundle.checkpoint.size} records")
    terminal.print_text(
        f"index   {bundle.proof.index}, {len(bundle.proof.hashes)} hashes to the root"
    )
    terminal.print_text(f"record  {format_record(bundle.record)}")
    _print_files(bundle)
    terminal.print_text("not verified; see: epochgate proof verify")


@proof.command(epilog="\b\nExample:\n  epochgate proof viewer -O viewer.html")
@click.option("-O", "out", type=FILE, help="File to write the page to.  [default: stdout]")
def viewer(out: Path | None) -> None:
    """Write a web page that verifies proofs in a browser, without a network.

    The page is one HTML file. Open it in a browser, and drop a proof, the public key of the log and
    the trust document on it. The file contains no keys and no data of your fleet. One version of
    Epochgate always writes the same bytes, so a recipient can compare the SHA-256 digest.
    """
    content = offline_viewer.build()
    if out is None:
        terminal.print_document(content)
        return
    out.write_bytes(content)
    terminal.print_text(f"ok: {out}: open this file in a browser")
    terminal.print_text(f"sha256: {canonical.digest(content)}")


def _refuse_other_kind(file: Path, wanted: FileKind) -> None:
    if other := file_kind.mismatch(file, wanted):
        raise CliError(f"{file}: {other}", BAD_DATA)


def _read_trust(file: Path) -> Trust:
    try:
        return trust.parse(saved_text.read_signed(file), clock.now().wall)
    except ProtocolError as error:
        _refuse_other_kind(file, FileKind.TRUST)
        raise CliError(f"not a trust document: {file}: {error.detail}", BAD_DATA) from None


def _check_receipt(bundle: ProofBundle, receipt: str) -> str:
    """Check that a receipt is for the record of a proof; return one line that says so.

    Raises:
        ProtocolError: the receipt is for another record or log.
    """
    origin, _, rest = receipt.strip().partition(" ")
    if (origin, rest) == (bundle.checkpoint.origin, bundle.receipt):
        return "the receipt is for this record"
    proved = f"{bundle.checkpoint.origin} {bundle.receipt}"
    detail = f"the receipt is for {origin} {rest}, the proof for {proved}"
    raise ProtocolError(Reason.AUDIT_INCONSISTENT, detail)


def _check_provenance(bundle: ProofBundle, trust_document: Trust | None) -> Findings:
    if not isinstance(bundle.record, DecisionRecord):
        return Findings([], [])
    if trust_document is None:
        has_routes = bundle.provenance.routes is not UNSET
        return Findings([], [NO_TRUST, *([UNCHECKED_ROUTES] if has_routes else [])])
    return check(bundle.record, bundle.provenance, trust_document)


def _bundle_json(bundle: ProofBundle) -> dict[str, object]:
    return {
        "log": {"origin": bundle.checkpoint.origin, "size": bundle.checkpoint.size},
        "index": bundle.proof.index,
        "record": msgspec.to_builtins(bundle.record),
        "observed": isinstance(bundle.record, DecisionRecord) and bundle.record.is_observed,
    }


def _explain_observed(entry: Record) -> list[str]:
    if not isinstance(entry, DecisionRecord) or not entry.is_observed:
        return []
    why = f"the policy denies this request ({entry.reason}), but observe mode was on"
    return [f"  {'note':<11}  {LET_THROUGH}: {why}"]


def _print_files(bundle: ProofBundle) -> None:
    for text in (bundle.provenance.policy, bundle.provenance.routes):
        if text is UNSET:
            continue
        try:
            lines = readable_form.to_text(text.encode()).splitlines()
        except ProtocolError as error:
            lines = [f"# cannot be read: {error.detail}"]
        terminal.print_text("", f"# sha256:{canonical.digest(text.encode())}", *lines, "")


def _read_bundle(file: Path) -> ProofBundle:
    try:
        with file.open("rb") as stream:
            saved = stream.read(SAVED_MAX_BYTES + 1)
        oversize = len(saved) > SAVED_MAX_BYTES
        return proof_bundle.parse(saved if oversize else saved_text.compact_json(saved))
    except ProtocolError as error:
        _refuse_other_kind(file, FileKind.PROOF)
        raise CliError(f"not a proof: {file}: {error.detail}", BAD_DATA) from None
