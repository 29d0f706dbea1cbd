"""Collect what the report of a round says, and notice when a change should start a round."""

from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.follower import events as ev
from sidecar.core.follower.delivery.report_writer import ReportWriter
from sidecar.core.follower.lease_evaluator import LeaseEvaluator
from sidecar.core.follower.lifecycle import LifecycleTracker
from sidecar.core.follower.reports import ReportContent
from sidecar.core.follower.state import FollowerState
from sidecar.core.instant import Now
from sidecar.core.objects.trust import TrustRef


class RoundReports:
    """Hands the state of the follower to its reporter.

    Args:
        state: Knows the orders and the conflicts.
        evaluator: Has the reporter, the trust document and the measurement.
        lifecycle: Knows the step that was reached last.
    """

    def __init__(
        self, state: FollowerState, evaluator: LeaseEvaluator, lifecycle: LifecycleTracker
    ) -> None:
        self._state = state
        self._lease_evaluator = evaluator
        self._lifecycle = lifecycle
        self._reporter = evaluator.reporter
        self._status: ev.LocalStatus | None = None  # of the latest round with a report
        self._published: object = None

    def make(
        self, due: ev.RoundDue | ev.PeerHinted, snapshot: Snapshot, now: Now
    ) -> ReportWriter | None:
        """Make a report if one is due, and return what writes it, or None if there are none."""
        if self._reporter is None or not due.nonce:
            return None
        self._status = due.status
        self._reporter.make_report(due.nonce, self._content(snapshot, due.status), now)
        return self._reporter.writer

    def has_news(self, snapshot: Snapshot, now: Now) -> bool:
        """Return whether a snapshot that is being published has to be reported at once."""
        before = self._published
        self._published = (snapshot.lease is None, snapshot.epoch, snapshot.orders, snapshot.holds)
        if self._reporter is None or self._status is None or self._published == before:
            return False
        return self._reporter.has_news(self._content(snapshot, self._status), now)

    def _content(self, snapshot: Snapshot, status: ev.LocalStatus) -> ReportContent:
        state, evaluator = self._state, self._lease_evaluator
        trust = TrustRef(version=evaluator.trust.version, sha256=evaluator.trust.sha256)
        local = self._lifecycle.latest, evaluator.integrity.for_report, state.name_evidence(status)
        return ReportContent(trust, state.halts, snapshot, *local)
