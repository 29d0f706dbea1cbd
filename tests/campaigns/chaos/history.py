"""The history of one run, which is all that the checker reads.

All times are wall-clock times of this machine in milliseconds, which all processes share.
"""

import json
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

import msgspec

from sidecar.audit.read import verifier
from sidecar.core.log import checkpoint
from sidecar.core.log.note import NoteKey
from sidecar.runtime.host import signer

FILE = "history.json"
LOG_NAME = "log-name.json"  # domain and service: with the key of an instance, the name of its log
Record = dict[str, Any]


@dataclass(slots=True)
class Span:
    """A fault with its start and end.

    Attributes:
        kind: Kind of fault, as in the schedule.
        who: The disturbed processes or peers.
        peers: The peers at the other end of disturbed links.
        mode: Mode of disturbed links.
        begin: Time before the fault began.
        end: Time after the fault ended; None if it never did.
    """

    kind: str
    who: tuple[str, ...]
    peers: tuple[str, ...] = ()
    mode: str = ""
    begin: int = 0
    end: int | None = None


@dataclass(slots=True)
class Journal:
    """The audit log of one sidecar, and the result of verifying it with its public key.

    Attributes:
        records: All records in order.
        fault: What is wrong with the log, or None.
        verified: Whether a signed checkpoint covers the log.
        running: Permits of the last process without an outcome.
        interrupted: Permits without an outcome whose process was killed.
    """

    records: list[Record] = field(default_factory=list)
    fault: str | None = None
    verified: bool = True
    running: int = 0
    interrupted: int = 0

    def decisions(self, kind: str) -> Iterator[Record]:
        """Return the `permit` or `deny` records."""
        for record in self.records:
            if record["type"] == "decision" and record["decision"] == kind:
                yield record

    def outcomes(self) -> dict[str, Record]:
        """Return the outcome of each decision; verifying the log finds a second one."""
        return {r["decision_id"]: r for r in self.records if r["type"] == "outcome"}

    def states(self) -> Iterator[Record]:
        """Return the changes of state."""
        return (record for record in self.records if record["type"] == "transition")


@dataclass(slots=True)
class History:
    """What is known of one run.

    Attributes:
        seed: Seed of the run.
        peers: Names of the peers.
        quorum: Read and write quorum.
        ttl_ms: Life of a lease.
        skew_ms: Largest clock difference that the sidecars are configured for.
        poll_ms: Time between two reads of the sidecars.
        timeout_ms: Time limit of a read of the sidecars.
        interval_ms: Time between two beats of the authorities.
        spans: All faults.
        stalls: Times in which the machine paused the process of all links and clients for longer
            than an authority waits for a peer.
        commands: All `epoch`, `halt` and `clear` commands.
        beats: Beats that authorities sent to peers: by, issuer, seq, sha, epoch_seq, epoch_sha,
            issued_at, ttl_ms.
        tampered: Connections that got the reply of another request.
        relayed: Sidecar -> numbers of the requests whose client got a part of the upstream's
            response.
        asked: Sidecar -> number of requests that its clients sent.
        chaos_from: Start of the faults.
        calm_from: Time when all faults were undone and all halts cleared.
        calm_to: End of the calm phase.
        calm_limit_ms: Time limit for the recovery.
        seen: The upstream's record of each request.
        journals: Sidecar -> its audit log.
    """

    seed: int = 0
    peers: tuple[str, ...] = ()
    quorum: int = 3
    ttl_ms: int = 0
    skew_ms: int = 0
    poll_ms: int = 0
    timeout_ms: int = 0
    interval_ms: int = 0
    spans: list[Span] = field(default_factory=list)
    stalls: list[tuple[int, int]] = field(default_factory=list)
    commands: list[Record] = field(default_factory=list)
    beats: list[Record] = field(default_factory=list)
    tampered: list[Record] = field(default_factory=list)
    relayed: dict[str, list[str]] = field(default_factory=dict)
    asked: dict[str, int] = field(default_factory=dict)
    chaos_from: int = 0
    calm_from: int = 0
    calm_to: int = 0
    calm_limit_ms: int = 0
    seen: list[Record] = field(default_factory=list)
    journals: dict[str, Journal] = field(default_factory=dict)

    def save(self, folder: Path) -> None:
        """Save what is in no other file; the upstream and the sidecars write files of their own."""
        said = asdict(self)
        del said["seen"], said["journals"]
        (folder / FILE).write_text(json.dumps(said))

    def named(self, word: str) -> Iterator[Record]:
        """Return the commands with this first word that reached a peer, acknowledged or not."""
        return (c for c in self.commands if c["words"][0] == word and c["json"])


def load(folder: Path) -> History:
    """Combine the saved history with the upstream's records and the journals."""
    said = json.loads((folder / FILE).read_text())
    said["spans"] = [
        Span(**{**span, "who": tuple(span["who"]), "peers": tuple(span["peers"])})
        for span in said["spans"]
    ]
    said["stalls"] = [(begin, end) for begin, end in said["stalls"]]
    history = History(**said)
    seen = folder / "seen"
    history.seen = [json.loads(line) for line in seen.read_text().splitlines()]
    history.journals = {name: _journal(folder / name) for name in history.asked}
    return history


def _journal(folder: Path) -> Journal:
    audit = folder / "state" / "audit"
    paths = sorted(audit.rglob("*.jsonl"))
    lines = [line for path in paths for line in path.read_bytes().splitlines()]
    records = [msgspec.json.decode(line) for line in lines if line.endswith(b"}")]
    key = signer.load(folder / "state" / "instance.key")
    named = json.loads((folder.parent / LOG_NAME).read_text())
    origin = checkpoint.origin(named["domain"], f"{named['service']}-{key.key_id[:16]}")
    found = verifier.verify(audit, NoteKey(origin, key.public))
    why = None if found.fault is None else f"{found.fault.where}: {found.fault.why}"
    return Journal(records, why, found.verified, found.running, found.interrupted)
