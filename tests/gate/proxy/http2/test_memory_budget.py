"""All sessions together stay within the budget, and a small one is still served."""

import gc
import tracemalloc

import pytest

from sidecar.gate.proxy.http2 import frames
from sidecar.gate.proxy.http2.flow_control import CONNECTION_WINDOW_MAX
from sidecar.gate.proxy.http2.frames import FIRST_WINDOW
from sidecar.gate.proxy.http2.memory_budget import STREAM_WINDOW_MAX, MemoryBudget
from tests.gate.proxy.http2.raw_frames import (
    KIB,
    MIB,
    POST,
    Side,
    frame,
    headers,
    literals,
    settings,
    window_update,
)

pytestmark = pytest.mark.compiled


def hold_payload(side):
    """Ignore that the windows of the streams become smaller."""
    for number in range(1, 4, 2):
        side.send(headers(number))
        side.upload(number, STREAM_WINDOW_MAX)


def hold_a_block(side):
    side.send(frame(frames.HEADERS, 0, 1), frame(frames.CONTINUATION, 0, 1, bytes(16 * KIB)) * 4)


def hold_heads(side):
    side.send(*(headers(n, POST + literals([(b"a", b"b" * 30 * KIB)])) for n in range(1, 8, 2)))


def hold_a_response(side):
    side.send(settings(frames.INITIAL_WINDOW_SIZE, 0), headers(1))
    side.streams[1].send_data(bytes(256 * KIB), end=False)


def hold_output(side):
    side.send(settings(frames.INITIAL_WINDOW_SIZE, MIB), window_update(0, MIB), headers(1))
    side.streams[1].send_data(bytes(256 * KIB), end=False)
    side.output()
    side.session.is_paused = True


@pytest.mark.parametrize(
    "hold", [hold_payload, hold_a_block, hold_heads, hold_a_response, hold_output]
)
def test_the_largest_sessions_are_ended_and_an_honest_one_is_served(hold):
    budget, evicted = MemoryBudget(4 * MIB), []
    honest = Side(budget=budget, consumes=True)
    honest.send(headers(1))
    others = [Side(budget=budget) for _ in range(80)]
    for side in others:
        side.session.on_evicted = lambda side=side: evicted.append(side)
        hold(side)
        assert honest.upload(1, 4 * KIB) == 4 * KIB
        assert budget.used_bytes <= budget.max_bytes
    assert 0 < len(evicted) < len(others)
    assert {side for side in others if not side.is_alive and side.abuses} == set(evicted)
    for side in [honest, *others]:
        side.session.close()
    assert (budget.used_bytes, budget.promised_bytes, budget.holders) == (0, 0, {})


def test_the_windows_shrink_at_once_and_grow_again_at_a_tick():
    budget = MemoryBudget(4 * MIB)
    first, second = Side(budget=budget), Side(budget=budget)
    first.send(*(headers(number) for number in range(1, 100, 2)))
    for number in range(1, 10, 2):
        first.upload(number, STREAM_WINDOW_MAX)
    smaller = (frames.SETTINGS, 0, 0, frames.setting(frames.INITIAL_WINDOW_SIZE, 16 * KIB))
    assert second.send(headers(1)) == [smaller]
    first.session.close()
    assert second.send(headers(3)) == []
    second.session.on_tick()
    assert second.output()[0][3] == frames.setting(frames.INITIAL_WINDOW_SIZE, STREAM_WINDOW_MAX)


def test_only_as_many_large_windows_are_promised_as_fit_into_the_budget():
    budget = MemoryBudget(8 * MIB)
    sides = [Side(budget=budget, consumes=True) for _ in range(10)]
    for side in sides:
        side.send(headers(1))
        side.upload(1, 48 * KIB)
    windows = [side.session.flow.connection_window for side in sides]
    assert windows[0] > CONNECTION_WINDOW_MAX // 2
    assert windows[-1] <= FIRST_WINDOW
    assert sum(windows) < 3 * MIB


def test_payload_that_begins_to_wait_is_enforced_after_the_callback():
    side, calls = Side(budget=MemoryBudget(100 * KIB)), []
    side.budget.call_soon = calls.append
    hold_a_response(side)
    assert side.is_alive
    calls.pop()()
    assert not side.is_alive


@pytest.mark.parametrize("indexed", [True, False])
def test_the_estimate_for_tables_and_kept_heads_is_close_to_the_real_memory(indexed):
    side = Side()
    side.answer = lambda stream: stream.close(frames.CANCEL)
    fields = [bytes([0x40 * indexed]) + literals([(b"vary", b"%d" % n)])[1:] for n in range(272)]
    sent = [headers(2 * n + 1, POST + b"".join(fields[n::8])) for n in range(8)]
    gc.collect()  # empties the free lists, whose objects would not be counted
    tracemalloc.start()
    try:
        side.send(*sent)
        side.events.clear()
        side.streams.clear()
        gc.collect()
        real = tracemalloc.get_traced_memory()[0]
    finally:
        tracemalloc.stop()
    assert 10 * KIB < real < side.budget.used_bytes * 1.25
