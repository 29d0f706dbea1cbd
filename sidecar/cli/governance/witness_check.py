"""Show a verified governance log to witnesses (C2SP tlog-witness).

A witness remembers the last checkpoint that it has cosigned, and refuses one that does not extend
it. So it notices a second history even if nobody has kept a copy of the first.
"""

from collections.abc import Sequence

from sidecar.cli.governance.verification import (
    TWO_HISTORIES,
    LogCheck,
    LogKeys,
    Sighting,
    compare_checkpoints,
)
from sidecar.core.issuer.governance_history import LogCopy
from sidecar.core.log import cosignature, proof
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.sync.witness_client import WitnessClient, WitnessError, open_session
from sidecar.terminal import UNAVAILABLE, CliError


async def ask_witnesses(check: LogCheck, urls: Sequence[str], keys: LogKeys, trust: Trust) -> None:
    """Compare each log with what the witnesses remember, and let them cosign its checkpoint.

    Raises:
        ProtocolError: a witness has seen more records, or other ones.
        CliError: a witness cannot be used.
    """
    by_size = sorted(check.copies.values(), key=lambda copy: copy.head.size)
    async with open_session() as session:
        for url in urls:
            for copy in {copy.head.origin: copy for copy in by_size}.values():
                try:
                    await _ask(check, WitnessClient(url, session), copy, keys, trust)
                except WitnessError as error:
                    hint = "is it the public port of an authority with spec.keys.witness?"
                    raise CliError(f"witness {url}: {error}; {hint}", UNAVAILABLE) from None


async def _ask(
    check: LogCheck, witness: WitnessClient, copy: LogCopy, keys: LogKeys, trust: Trust
) -> None:
    name, old = f"the witness {witness.url}", 0
    if (raw := await witness.fetch_checkpoint(copy.head.origin)) is not None:
        remembered = keys.open(raw)
        if remembered.origin != copy.head.origin:
            raise WitnessError("it returns the checkpoint of another log")
        compare_checkpoints(check, [Sighting(name, remembered)])
        old = remembered.size
    reply = await witness.add_checkpoint(old, _consistency_proof(copy, old), copy.signed_note)
    if reply.size is not None and reply.size <= copy.head.size:  # it may not publish checkpoints
        hashes = _consistency_proof(copy, reply.size)
        reply = await witness.add_checkpoint(reply.size, hashes, copy.signed_note)
    if reply.is_inconsistent:
        raise ProtocolError(Reason.AUDIT_INCONSISTENT, f"{name} refuses the log: {TWO_HISTORIES}")
    if reply.size is not None:
        detail = f"{name} names {reply.size} records of this log, but it has {copy.head.size}"
        raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, detail)
    signed = copy.signed_note + reply.lines
    if cosignature.find_cosignatures(signed, trust.keys[Role.WITNESS].values())[1]:
        check.checked.append(f"{name} has cosigned the checkpoint over {copy.head.size} records")
    else:
        check.unchecked.append(f"the cosignature of {name}: the trust document lacks its key")


def _consistency_proof(copy: LogCopy, old: int) -> list[bytes]:
    roots = proof.RunRoots(proof.consistency_runs(old, copy.head.size))
    for leaf in copy.leaves:
        roots.take(leaf)
    return roots.hashes()
