"""Fill the peers of a fleet with the signed reports of many instances that do not run.

Each instance has a key of its own. Its reports are copies of the newest report of the fleet's first
sidecar, so they name the real trust document, epoch and beat, and they follow halts.
"""

import hashlib
import itertools
import threading
from contextlib import contextmanager, suppress

import msgspec
from msgspec.structs import replace
from redis.exceptions import RedisError

from sidecar.core import canonical
from sidecar.core.decision import report_counters
from sidecar.core.objects import report
from sidecar.core.peers import redis_keys
from sidecar.runtime.host import clock, signer
from sidecar.runtime.host.signer import FileSigner

SERVICES = (
    "chat",
    "chat",
    "chat",
    "chat",
    "embed",
    "embed",
    "rerank",
    "rerank",
    "speech",
    "vision",
)
REGIONS = ("eu-west", "us-east", "ap-south")
# The same bytes as `canonical.dump` in a fraction of the time; see `report.read_body`.
_encode = msgspec.json.Encoder(order="sorted").encode


class Instance:
    """One instance.

    Attributes:
        name: Its name in reports.
        changes: Fields of `ReportBody` that a test replaces. `counters` are added to the others.
        is_silent: Whether it has stopped reporting.
    """

    def __init__(self, number, service):
        self.number, self.service = number, service
        self.key = FileSigner(hashlib.sha256(b"instance %d" % number).digest())
        self.name = report.instance_name(service, self.key.key_id)
        self.changes, self.is_silent = {}, False
        self._seq, self._previous = 0, None

    def close(self, reason="EG205", state="contained"):
        """Report from now on that the gate is closed."""
        self.changes |= {"state": state, "reasons": (reason,), "lease_ms_left": 0}

    def recover(self):
        """Undo all changes."""
        self.changes, self.is_silent = {}, False

    def next_report(self, model, silent_after_ms):
        """Sign the next report, with more requests and records than the previous one."""
        self._seq += 1
        requests = 20 + (self.number * 7 + self._seq * 13) % 40
        figures = report_counters.GateFigures(
            silent_after_ms=silent_after_ms, recent=report_counters.Traffic(requests),
            recent_ms=1000, clock_ahead_ms=self.number % 9,
        )  # fmt: skip
        digest = canonical.digest(b"%d %d" % (self.number, self._seq))
        body = replace(
            model, instance=self.name, public=self.key.public.hex(), boot_id=self.key.key_id[:32],
            seq=self._seq, prev_sha256=self._previous, nonce=digest, sent_at=clock.now().wall,
            service=self.service, region=REGIONS[self.number % len(REGIONS)],
            lease_ms_left=max(0, model.lease_ms_left - requests * 5),
            audit=report.AuditHead(f"epochgate/{model.domain}/{self.name}", self._seq * 80, digest),
        )  # fmt: skip
        counters = model.counters | report_counters.encode(figures) | {"ok": self._seq * 40}
        changes = dict(self.changes)
        changes["counters"] = counters | changes.get("counters", {})
        payload = _encode(replace(body, **changes))
        self._previous = canonical.digest(payload)
        return signer.sign(report.PAYLOAD_TYPE, payload, self.key)


class Reports:
    """Many instances. The authority of the fleet verifies their reports like any others.

    Args:
        fleet: A running `ConsoleFleet`.
        count: Number of instances, besides the real sidecars.
        services: The instances get these services in turn.
        period_s: Time from one report of an instance to its next, while `publishing`.
        silent_after_ms: Age at which the reports count as silent.
    """

    def __init__(self, fleet, count, services=SERVICES, *, period_s=2.0, silent_after_ms=10_000):
        self._fleet, self._period_s, self._silent_after_ms = fleet, period_s, silent_after_ms
        self._key = redis_keys.reports_key(fleet.domain)
        self._model = fleet.newest_report()
        self._lock = threading.Lock()
        names = itertools.islice(itertools.cycle(services), count)
        self.instances = [Instance(number, service) for number, service in enumerate(names)]

    def publish(self, instances=None):
        """Write a new report of some or all instances to each peer that answers."""
        with self._lock:
            with suppress(RedisError):
                if raw := self._fleet.peers[0].client.hget(self._key, self._model.instance):
                    self._model = report.open_report(raw, self._fleet.domain).body
            reports = {
                instance.name: instance.next_report(self._model, self._silent_after_ms)
                for instance in instances or self.instances
                if not instance.is_silent
            }
            for peer in self._fleet.peers if reports else ():
                with suppress(RedisError):
                    peer.client.hset(self._key, mapping=reports)

    @contextmanager
    def publishing(self):
        """Publish in a thread during the block, and remove the reports from the peers after it."""
        ended = threading.Event()

        def repeat():
            while not ended.wait(self._period_s):
                self.publish()

        self.publish()
        thread = threading.Thread(target=repeat)
        thread.start()
        try:
            yield self
        finally:
            ended.set()
            thread.join()
            for peer in self._fleet.peers:
                with suppress(RedisError):
                    peer.client.hdel(self._key, *(instance.name for instance in self.instances))
