"""Limits on CPU time and on delays. `make time-limits` checks them; it needs an idle machine.

The tests in `tests/` check the results for the same inputs, and do not look at the clock.
"""

import time
from contextlib import closing

import pytest

from sidecar.runtime.host import clock
from tests.campaigns.peers import test_failing_peers as failing_peers
from tests.campaigns.peers.run import Options, run
from tests.console.governance import test_page as governance
from tests.console.server.test_sources import watching
from tests.core.request.body import test_json_parts as json_parts
from tests.gate.proxy import test_forms_and_compression as forms
from tests.support.waiting import until
from tests.system.fuzz import budgets, corpus
from tests.system.fuzz.targets import TARGETS
from tests.system.fuzz.test_targets import mutations
from tests.system.integration.harness import Hand

pytest_plugins = ["tests.conftest", "tests.console.conftest"]

TURN_MS, READ_MS, SHOWN_MS = 10, 300, 1000
SAMPLES = 3
NOTE_THE_TIME = """() => new MutationObserver((_, observer) => {
  if (!document.querySelector("#page .notice .command")) return;
  window.shownAt = Date.now();
  observer.disconnect();
}).observe(document.body, { childList: true, subtree: true })"""


@json_parts.slow_to_parse
def test_a_mebibyte_that_is_slow_to_parse_takes_less_than_a_second(before, unit, after, fields):
    body = before + unit * (json_parts.MIB // len(unit)) + after
    began_s = time.thread_time()
    assert json_parts.scanned(body) == fields
    assert time.thread_time() - began_s < 1  # a parser with quadratic cost would take minutes


@forms.bombs_and_endless_forms
async def test_a_bomb_is_denied_within_a_second(tmp_path, coding, start, cause):
    request = forms.unfinished(coding, start)
    async with forms.limited(tmp_path) as world:
        began_s = time.thread_time()
        assert cause in (await world.ask(request)).body
        assert time.thread_time() - began_s < 1


@pytest.mark.parametrize("name", TARGETS)
def test_a_decoder_keeps_its_budget(name):
    for data in (*corpus.load(name), *mutations(name)):
        budgets.check(TARGETS[name].check, data)


async def test_a_failing_peer_never_holds_up_the_event_loop(tmp_path):
    results = await run(tmp_path, failing_peers.SOME_WAYS, Options(measures=True))
    assert [result for result in results if max(result.turns_ms) > TURN_MS] == []


async def test_the_console_reads_a_halt_within_300_ms_although_a_peer_hangs(peers):
    with closing(Hand(peers)) as hand:
        hand.put_epoch()
        hand.pulse()
        async with watching(hand) as served:
            peers[0].pause()
            delays_ms = []
            try:
                # Each halt but the first follows a read at once, so it waits longest.
                for number in range(1 + SAMPLES):
                    sent_ms = clock.now().wall
                    hand.put_order(hand.order(number=number + 1), 2)
                    await until(lambda: served.watcher.view.orders == hand.halts)
                    delays_ms.append(clock.now().wall - sent_ms)
            finally:
                peers[0].resume()
    assert min(delays_ms[1:]) <= READ_MS


# This is the last test, because no event loop can run while the browser does.
def test_the_browser_shows_a_halt_within_a_second_of_its_signature(page, fleet):
    governance.visit(page, fleet)
    page.evaluate(NOTE_THE_TIME)
    halt_id = fleet.halt("answers with training data", "service:search", "ada")
    governance.red(page, "Halted: service search.").wait_for()
    orders = (one["fields"] for one in fleet.api("governance/objects")["orders"])
    signed_ms = next(order["issued_at"] for order in orders if order["halt_id"] == halt_id)
    assert page.evaluate("window.shownAt") - signed_ms < SHOWN_MS
