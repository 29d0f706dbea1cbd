"""Short runs of a whole fleet that start just before a warning or an expiry.

The simulation always starts at the same date, so the documents are dated back instead.
"""

from functools import partial
from random import Random

import pytest

from sidecar.core.expiry import DAY_MS, HOUR_MS
from sidecar.core.instant import NS_PER_MS
from sidecar.core.objects.trust import Role
from sidecar.runtime.telemetry.expiry_watch import ExpiryWatch
from tests.runtime.telemetry.test_logs import Lines
from tests.support import builders
from tests.system.simulation import memo
from tests.system.simulation.run import Stage
from tests.system.simulation.scenario import CALM, draw
from tests.system.simulation.world import World

AT_MS, RUN_MS, STEP_MS = 2000, 3000, 50
YEAR_MS = 365 * DAY_MS
EACH_KIND = pytest.mark.parametrize("kind", ["epoch", "trust", "key"])


class Run:
    """A fleet without faults, in which one thing has `left_ms` of its life left at `AT_MS`.

    Attributes:
        logged: Time and level of each warning of the sidecar.
        denied: The times at which it denied a request.
    """

    def __init__(self, monkeypatch, kind, life_ms, left_ms):
        end = builders.NOW + AT_MS + left_ms
        start, self._kind = end - life_ms, kind
        first_epoch = {"not_before": start, "not_after": end} if kind == "epoch" else {}
        trust = {
            "trust": {"issued_at": start, "expires": end},
            "key": {"issued_at": start, "not_after": {Role.BEAT: end}},
        }.get(kind, {})
        predicate = builders.epoch_predicate

        def dated(trust, prev, **fields):
            return predicate(trust, prev, **(fields if prev else fields | first_epoch))

        monkeypatch.setattr(builders, "epoch_predicate", dated)
        monkeypatch.setattr(builders, "make_trust", partial(builders.make_trust, **trust))
        self.world = World(Random(1))
        self.stage = Stage(self.world, draw(1, self.world.rng, **CALM))
        self.logged, self.denied = [], []

    def play(self):
        sidecar, lines = self.stage.sidecars[0], Lines()
        watch = ExpiryWatch(lambda: (*sidecar.documents, ()), (), lines.log, sidecar.clocks.now)
        with memo.remembering():
            self.stage.start()
            for ms in range(1000, RUN_MS, STEP_MS):
                self.world.run(ms * NS_PER_MS)
                permits, seen = sidecar.tally["permit"], len(lines.read())
                sidecar.ask()
                self.denied += [ms] if sidecar.tally["permit"] == permits else []
                watch.warn()
                assert {line["kind"] for line in lines.read()} <= {self._kind}
                self.logged += {(ms, line["level"]) for line in lines.read()[seen:]}
        return self


@EACH_KIND
@pytest.mark.parametrize(("life_ms", "left_ms"), [(YEAR_MS, 30 * DAY_MS), (DAY_MS, 6 * HOUR_MS)])
def test_nothing_is_logged_before_the_first_warning(monkeypatch, kind, life_ms, left_ms):
    run = Run(monkeypatch, kind, life_ms, left_ms).play()
    assert (run.logged, run.denied) == ([(AT_MS, "warning")], [])


@EACH_KIND
@pytest.mark.parametrize("left_ms", [7 * DAY_MS, DAY_MS, 23 * HOUR_MS, HOUR_MS])
def test_a_later_warning_follows_the_one_at_the_start(monkeypatch, kind, left_ms):
    run = Run(monkeypatch, kind, YEAR_MS, left_ms).play()
    assert (run.logged, run.denied) == ([(1000, "warning"), (AT_MS, "warning")], [])


@EACH_KIND
def test_the_gate_closes_when_the_list_says_so(monkeypatch, kind):
    """With a beat key, the gate closes when the lease of the key's last beat ends."""
    run = Run(monkeypatch, kind, YEAR_MS, 0)
    run.play()
    assert run.logged == [(1000, "warning"), (AT_MS, "error")]
    assert AT_MS <= run.denied[0] <= AT_MS + (CALM["ttl_ms"] if kind == "key" else 0)
    assert run.denied == list(range(run.denied[0], RUN_MS, STEP_MS))


def test_an_epoch_that_is_renewed_in_its_last_second_denies_nothing(monkeypatch):
    run = Run(monkeypatch, "epoch", YEAR_MS, 0)
    run.world.at(1200 * NS_PER_MS, run.stage.office.advance)
    run.play()
    assert (run.logged, run.denied) == ([(1000, "warning")], [])
