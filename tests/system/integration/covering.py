"""How a test authority covers reports with its beats: correctly, or falsely if a test says so.

The real authority uses `core/issuer/fleet`.
"""

from collections.abc import Callable, Sequence
from typing import Any

import msgspec
from redis import Redis

from sidecar.core import canonical, envelope
from sidecar.core.objects import beat, report
from sidecar.core.objects.report import Report
from sidecar.core.peers import redis_keys
from tests.support import covering

Choose = Callable[[str, list[Report]], str | None]
Lie = Callable[[int, bytes], bytes | None]


def latest(_name: str, made: list[Report]) -> str:
    """Choose the newest report, as the real authority does."""
    return made[-1].sha256


class Covering:
    """The reports of the fleet, and which of them a beat covers.

    Attributes:
        choose: Name of an instance and its reports -> digest of the covered one; None for none.
        lie: Number of a peer and a proof -> what the peer gets instead; None for nothing.
        said: Fields of the beat's `fleet` to replace.
        made: Name of an instance -> its reports in order, without duplicates.
    """

    def __init__(self) -> None:
        self.choose: Choose = latest
        self.lie: Lie = lambda _, proof: proof
        self.said: dict[str, Any] = {}
        self.made: dict[str, list[Report]] = {}
        self._covered: dict[str, str] = {}

    def look(self, clients: Sequence[Redis], domain: str) -> beat.FleetSummary:
        """Read all reports, and return the summary for the next beat."""
        for client in clients:
            for raw in client.hvals(redis_keys.reports_key(domain)):
                assert isinstance(raw, bytes)
                self._take(report.open_report(raw, domain))
        chosen = {name: self.choose(name, reports) for name, reports in sorted(self.made.items())}
        self._covered = {name: sha256 for name, sha256 in chosen.items() if sha256 is not None}
        return covering.fleet(list(self._covered.values()), **self.said)

    def prove(self, clients: Sequence[Redis], key: str, raw: bytes) -> None:
        """Give each peer the proofs for a beat, before the beat itself."""
        sealed = envelope.parse(raw, beat.MAX_BYTES)
        sha256, digests = canonical.digest(sealed.unverified_payload), list(self._covered.values())
        for index, client in enumerate(clients):
            for name, sha256_of_report in self._covered.items():
                altered = self.lie(index, covering.proof(sha256, digests, sha256_of_report))
                if altered is not None:
                    client.hset(key, name, altered)

    def _take(self, found: Report) -> None:
        reports = self.made.setdefault(found.body.instance, [])
        if found.sha256 not in {item.sha256 for item in reports}:
            reports.append(found)
            # What a sidecar says about the time decides nothing; processes follow one another.
            boots = list(dict.fromkeys(item.body.boot_id for item in reports))
            reports.sort(key=lambda item: (boots.index(item.body.boot_id), item.body.seq))


def forged(_peer: int, proof: bytes) -> bytes:
    """Return a proof with a wrong path."""
    content = msgspec.json.decode(proof, type=report.Proof)
    return canonical.dump(msgspec.structs.replace(content, path=("0" * 64,)))
