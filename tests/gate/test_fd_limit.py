"""The connection limit fits the available file descriptors."""

import io
import json
import resource
from collections.abc import Iterator

import pytest

from sidecar.gate import fd_limit
from sidecar.gate.proxy.connection_limit import DENIALS_MAX
from sidecar.runtime.config.sections import Address, Limits, Proxy
from sidecar.runtime.process.start_error import StartError
from sidecar.runtime.telemetry import logs

SETTINGS = Proxy(inbound=Address("127.0.0.1", 0), limits=Limits(connections=1000))


@pytest.fixture
def soft() -> Iterator[int]:
    """A soft limit below the hard one, as most shells have it."""
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    lowered = before[1] // 2
    resource.setrlimit(resource.RLIMIT_NOFILE, (lowered, before[1]))
    yield lowered
    resource.setrlimit(resource.RLIMIT_NOFILE, before)


def fit(settings: Proxy) -> tuple[Proxy, list[dict[str, object]]]:
    stream = io.StringIO()
    log = logs.setup("info", stream, lambda _: None)
    found = fd_limit.fit_connections(settings, log)
    return found, [json.loads(line) for line in stream.getvalue().splitlines()]


@pytest.fixture
def room(monkeypatch: pytest.MonkeyPatch, soft: int) -> int:
    """Simulate a limit for 10 connections: a lowered real limit could not be raised again."""
    count = fd_limit.RESERVED + DENIALS_MAX + fd_limit.UPSTREAMS * SETTINGS.warm_connections + 20
    monkeypatch.setattr(resource, "getrlimit", lambda _: (count, count))
    return count


def test_each_connection_needs_two_descriptors_and_some_are_reserved() -> None:
    most = fd_limit.max_connections(1024, 4)
    assert 1024 - 2 * most >= fd_limit.RESERVED + DENIALS_MAX + fd_limit.UPSTREAMS * 4
    assert fd_limit.max_connections(1026, 4) == most + 1


def test_the_soft_limit_is_raised_to_the_hard_one(soft: int) -> None:
    found, lines = fit(SETTINGS)
    now, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    assert soft < now == most
    assert (found, lines) == (SETTINGS, [])


def test_a_limit_that_does_not_fit_is_lowered_and_the_log_says_so(room: int) -> None:
    found, lines = fit(SETTINGS)
    assert found.limits.connections == 10
    (line,) = lines
    assert (line["event"], line["level"]) == ("connections_lowered", "warning")
    assert (line["limit"], line["to"], line["descriptors"]) == (1000, 10, room)


@pytest.mark.parametrize(
    "error", [ValueError("not allowed to raise maximum limit"), OSError(1, "no")]
)
def test_the_soft_limit_applies_if_it_cannot_be_raised(
    monkeypatch: pytest.MonkeyPatch, error: Exception
) -> None:
    def refuse(*_: object) -> None:
        raise error

    monkeypatch.setattr(resource, "getrlimit", lambda _: (1024, resource.RLIM_INFINITY))
    monkeypatch.setattr(resource, "setrlimit", refuse)
    found, (line,) = fit(SETTINGS)
    assert found.limits.connections == line["to"]
    assert line["to"] == fd_limit.max_connections(1024, SETTINGS.warm_connections)
    assert str(error) in str(line["why"])


def test_a_process_without_room_for_one_connection_does_not_start(room: int) -> None:
    tight = Proxy(inbound=SETTINGS.inbound, warm_connections=SETTINGS.warm_connections + 3)
    with pytest.raises(StartError, match="are too few"):
        fit(tight)


def test_the_limit_is_raised_where_no_limit_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    """A terminal of macOS starts with 256 descriptors and an unlimited hard limit."""

    def set_limit(_, limits):
        if not 0 < limits[0] <= 10_240:
            raise ValueError("current limit exceeds maximum limit")

    monkeypatch.setattr(resource, "getrlimit", lambda _: (256, resource.RLIM_INFINITY))
    monkeypatch.setattr(resource, "setrlimit", set_limit)
    assert fit(SETTINGS)[0] == SETTINGS


def test_tls_to_the_service_needs_one_more_descriptor_for_each_connection():
    most = fd_limit.max_connections(1024, 4, has_body_files=True, has_upstream_tls=True)
    assert most == fd_limit.max_connections(1024, 4) // 2
