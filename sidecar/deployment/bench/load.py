"""Send the same load to both sides, in pairs of short turns.

* The times of a request count from when it was due. Otherwise a stall would hide the requests that
  it has delayed. While the service has too many open requests, further ones wait in this process.
* Both turns of a pair have the same arrivals, and chance decides which side goes first. So other
  load on the machine affects both sides alike.
* Both sides begin without connections. A side that kept those of earlier requests would have more
  of them and open fewer, which shows as a difference even between two equal sides.
* Requests are made before a turn and responses are parsed after it, to keep the event loop free.
"""

import asyncio
import contextlib
import gc
import itertools
import statistics
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from sidecar.deployment.bench import tokens
from sidecar.deployment.bench.client import Client, Response, Side, Usage, now_ms
from sidecar.deployment.bench.workload import Workload
from sidecar.gate.workers.worker_config import REPORT_S
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.terminal import CliError

LATE_MAX_MS = 25  # for the median request of a turn
LATE_TURNS_MAX = 2  # a single stall of the machine does not end the run
RUNNING_MAX = 5000
_TIMER_MS = 1.5  # timers of the event loop are only as exact as this


@dataclass(frozen=True, slots=True)
class Schedule:
    """The load for one rate.

    Attributes:
        rate: Requests per second.
        pairs: The number of pairs.
        turn_ms: The time in which a turn sends requests.
        open_max: The number of requests that may be open at once.
    """

    rate: float
    pairs: int
    turn_ms: int
    open_max: int = RUNNING_MAX

    @property
    def requests(self) -> int:
        """The number of requests in a turn."""
        return max(1, round(self.rate * self.turn_ms / 1000))

    @property
    def span_ms(self) -> float:
        """The length of a turn at which a whole number of requests gives exactly the rate."""
        return self.requests / self.rate * 1000

    def arrivals_ms(self) -> list[float]:
        """Return the times of a Poisson process, given its number of arrivals."""
        shares = (int.from_bytes(fresh_bytes(4)) / 2**32 for _ in range(self.requests))
        return sorted(share * self.span_ms for share in shares)


@dataclass(frozen=True, slots=True)
class Timing:
    """One request: when it was due in its turn, and its other times in ms since then."""

    due_ms: float
    sent_ms: float
    head_ms: float
    tokens_ms: Sequence[float]
    total_ms: float

    @property
    def gaps_ms(self) -> list[float]:
        """The times between its tokens."""
        return [later - earlier for earlier, later in itertools.pairwise(self.tokens_ms)]


@dataclass(frozen=True, slots=True)
class Turn:
    """The requests to one side.

    Attributes:
        requests: Their times.
        busy_ms: The time until the last response had ended, at least the length of the turn.
        observed_ms: The time between the two readings of the usage.
        usage: For each side, the CPU time of its gate during the turn and its memory, or None.
    """

    requests: Sequence[Timing]
    busy_ms: float
    observed_ms: float
    usage: Sequence[Usage | None]


Pair = tuple[Turn, Turn]  # direct, gated


async def run_pairs(
    sides: Sequence[Side], workload: Workload, schedule: Schedule, on_pair: Callable[[int], None]
) -> list[Pair]:
    """Return the measured pairs. `on_pair` gets the number of each one; 0 is the warm-up.

    Raises:
        CliError: a request failed, or this process cannot keep up with the rate.
    """
    async with contextlib.AsyncExitStack() as stack:
        clients = [await stack.enter_async_context(contextlib.aclosing(Client(s))) for s in sides]
        return await _run_pairs(clients, workload, schedule, on_pair)


async def _run_pairs(
    clients: Sequence[Client],
    workload: Workload,
    schedule: Schedule,
    on_pair: Callable[[int], None],
) -> list[Pair]:
    pairs, late_turns = [], 0
    for number in range(schedule.pairs + 1):
        on_pair(number)
        arrivals, first, turns = schedule.arrivals_ms(), fresh_bytes(1)[0] % 2, {}
        for index in (first, 1 - first):
            turn = turns[index] = await _run_turn(clients, index, workload, schedule, arrivals)
            late_ms = statistics.median(request.sent_ms for request in turn.requests)
            if late_ms > LATE_MAX_MS:
                late_turns += 1
            if late_turns > LATE_TURNS_MAX:
                raise CliError(
                    f"bench: this command falls behind its schedule, by {late_ms:.0f} ms for a "
                    "typical request; lower --rate, or give it a free CPU core"
                )
        pairs.append((turns[0], turns[1]))
    return pairs[1:]


def to_timing(client: Client, response: Response, due_ms: float, sent_ms: float) -> Timing:
    """Return the times of a response.

    Raises:
        CliError: its stream is incomplete.
    """
    try:
        times = tokens.token_times(response.media_type, response.chunks)
    except tokens.StreamError as error:
        raise CliError(client.describe(str(error))) from None
    return Timing(due_ms, sent_ms, response.head_ms, times, response.total_ms)


async def _run_turn(
    clients: Sequence[Client],
    index: int,
    workload: Workload,
    schedule: Schedule,
    arrivals: Sequence[float],
) -> Turn:
    def read_usage() -> list[Usage | None]:
        return [one.side.read_usage() if one.side.read_usage else None for one in clients]

    before, started_ms = await asyncio.to_thread(read_usage), now_ms()
    gc.disable()  # a full collection would delay the requests that are running
    try:
        requests = await _send_all(clients[index], workload, arrivals, schedule.open_max)
    except ExceptionGroup as errors:
        # Before Python 3.11.4, an error that is raised in `except*` is put into a group again.
        raise next(
            (one for one in errors.exceptions if isinstance(one, CliError)), errors
        ) from None
    finally:
        gc.enable()
    # Waiting out the turn keeps the rate. Workers report their CPU time a little later.
    rest_s = max(0, started_ms + schedule.span_ms - now_ms()) / 1000
    await asyncio.sleep(rest_s + (1.5 * REPORT_S if any(before) else 0))
    usage = [
        replace(new, cpu_ms=new.cpu_ms - old.cpu_ms) if old and new else None
        for old, new in zip(before, await asyncio.to_thread(read_usage), strict=True)
    ]
    busy_ms = max(schedule.span_ms, *(request.due_ms + request.total_ms for request in requests))
    return Turn(requests, busy_ms, now_ms() - started_ms, usage)


async def _send_all(
    client: Client, workload: Workload, arrivals: Sequence[float], open_max: int
) -> list[Timing]:
    prepared = [workload.make() for _ in arrivals]
    done: dict[int, tuple[Response, float, float]] = {}
    slots, start_ms = asyncio.Semaphore(open_max), now_ms()

    async def send(index: int, due_ms: float) -> None:
        sent_ms = now_ms() - due_ms
        async with slots:
            response = await client.send(workload.path, *prepared[index], due_ms)
        done[index] = response, arrivals[index], sent_ms

    async with asyncio.TaskGroup() as tasks:
        for index, arrival_ms in enumerate(arrivals):
            while (left_ms := start_ms + arrival_ms - now_ms()) > 0:  # noqa: ASYNC110
                await asyncio.sleep(max(0, left_ms - _TIMER_MS) / 1000)
            if index - len(done) >= RUNNING_MAX:
                raise CliError(client.describe(f"{RUNNING_MAX} requests are waiting; lower --rate"))
            tasks.create_task(send(index, start_ms + arrival_ms))
    return [to_timing(client, *done[index]) for index in sorted(done)]
