"""Idle times of upstream connections."""

from sidecar.core.instant import NS_PER_MS, BootNs, Now, WallMs
from sidecar.gate.proxy.upstream.keep_alive import FIRST_NS, FORGET_NS, KeepAlive

SECOND = 1000 * NS_PER_MS


def at(boot_ns: int) -> Now:
    return Now(BootNs(boot_ns), WallMs(0))


def test_idle_connections_are_kept_as_configured_but_reused_for_posts_only_briefly_at_first() -> (
    None
):
    known = KeepAlive(60_000)
    assert (known.keep_ns, known.safe_ns) == (60 * SECOND, FIRST_NS)
    assert KeepAlive(100).safe_ns == 100 * NS_PER_MS
    assert KeepAlive(0).keep_ns == 0


def test_the_announced_idle_time_is_used_if_it_is_shorter_than_the_configured_one() -> None:
    known = KeepAlive(60_000)
    known.on_announced(8)
    assert (known.keep_ns, known.safe_ns) == (6 * SECOND, 6 * SECOND)
    known.on_announced(600)
    assert known.keep_ns == 6 * SECOND
    known.on_announced(0)
    assert known.keep_ns == 0


def test_an_idle_connection_that_the_upstream_closed_shortens_the_idle_time() -> None:
    known = KeepAlive(60_000)
    known.on_survived(30 * SECOND)
    known.on_closed(4 * SECOND, at(SECOND))
    assert (known.keep_ns, known.safe_ns) == (3 * SECOND, 3 * SECOND)
    known.on_survived(50 * SECOND)
    assert known.safe_ns == 3 * SECOND


def test_an_idle_connection_that_stays_open_extends_the_safe_time() -> None:
    known = KeepAlive(60_000)
    known.on_survived(4 * SECOND)
    known.on_survived(2 * SECOND)
    assert (known.keep_ns, known.safe_ns) == (60 * SECOND, 3 * SECOND)


def test_learned_idle_times_expire() -> None:
    known = KeepAlive(60_000)
    known.expire(at(10 * FORGET_NS))
    known.on_closed(SECOND, at(SECOND))
    known.expire(at(FORGET_NS))
    assert known.keep_ns < SECOND
    known.expire(at(FORGET_NS + SECOND))
    assert (known.keep_ns, known.safe_ns) == (60 * SECOND, FIRST_NS)
