"""The policy file that tells other programs which signatures a checkpoint needs.

    log <verifier key>
    witness w1 <verifier key>
    witness w2 <verifier key>
    group witnesses 2 w1 w2
    quorum witnesses

Source: C2SP tlog-policy.
"""

from collections.abc import Sequence

from sidecar.core.log.cosignature import WitnessKey
from sidecar.core.log.note import NoteKey

GROUP = "witnesses"


def format_policy(logs: Sequence[NoteKey], witnesses: Sequence[WitnessKey], threshold: int) -> str:
    """Return the text of the file.

    Args:
        logs: Keys of the logs, each for the checkpoints of its own log. No two may have the
            same public key, because verifiers refuse such a file.
        witnesses: Witnesses that may cosign a checkpoint; empty if no cosignature is required.
        threshold: Required number of cosignatures; at most the number of witnesses.
    """
    assert not witnesses or 1 <= threshold <= len(witnesses), "the threshold cannot be reached"
    lines = [f"log {key}" for key in logs]
    names = [f"w{number}" for number in range(1, len(witnesses) + 1)]
    lines += [f"witness {name} {key}" for name, key in zip(names, witnesses, strict=True)]
    if names:
        lines.append(f"group {GROUP} {threshold} {' '.join(names)}")
    lines.append(f"quorum {GROUP if names else 'none'}")
    return "".join(f"{line}\n" for line in lines)
