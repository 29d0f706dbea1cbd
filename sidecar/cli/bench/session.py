"""One run of `epochgate bench`: try the request on both sides, then measure each rate."""

import contextlib
import json
import statistics
import sys
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

from sidecar import __version__, terminal
from sidecar.audit.read.request_rate import Minute
from sidecar.cli.bench import table
from sidecar.core.expiry import format_date, format_left
from sidecar.deployment.bench import capacity, load
from sidecar.deployment.bench.capacity import Capacity
from sidecar.deployment.bench.client import Client, Side, StatusError, now_ms
from sidecar.deployment.bench.comparison import compare
from sidecar.deployment.bench.load import Schedule, Timing
from sidecar.deployment.bench.workload import CHAT_PATH, Workload, chat_body
from sidecar.runtime.host import clock
from sidecar.terminal import CliError

TOKENS_MIN, TOKENS_MAX = 6, 50
ANSWER_MS = 1200
TRIAL_RATE_MAX = 4.0
TRIAL_LOAD = 0.7  # the share of the service's capacity that a rate of our own choice uses
LOAD_MAX = 0.8  # above this share, the rate from the audit log is lowered


@dataclass(frozen=True, slots=True)
class Settings:
    """The values of the options, and the busiest minute if no rate is given."""

    workload: Workload
    model: str | None
    tokens: int | None
    rates: Sequence[float]
    busiest: Minute | None
    pairs: int
    turn_ms: int
    output: str


async def run(direct: Side, gated: Side, settings: Settings) -> None:
    """Measure and print the result.

    Raises:
        CliError: the comparison would be wrong.
    """
    is_json = settings.output == "json"
    say = partial(terminal.print_text, err=is_json)
    for side in (direct, gated):
        say(f"{side.name:<8}{side.url:<25} {side.origin}")
    results = []
    async with (
        contextlib.aclosing(Client(direct)) as one,
        contextlib.aclosing(Client(gated)) as two,
    ):
        workload = await _complete_request(one, settings)
        trials = [await _try(client, workload) for client in (one, two)]
        trial = min(trials, key=lambda timing: timing.total_ms)
        rates, origin = (settings.rates, "--rate") if settings.rates else _rate(settings, trial)
        slower = int(trials[1].total_ms >= trials[0].total_ms)
        client, single_ms = (one, two)[slower], trials[slower].total_ms
        found = await capacity.find(client, workload, max(rates), single_ms)
    if settings.rates:
        _check_rate(client, max(rates), found)
    elif rates[0] > LOAD_MAX * found.per_s:
        origin = f"lowered from {rates[0]:g} ({origin}); {_describe_capacity(found)}"
        rates = [_safe_rate(found)]
    schedules = [Schedule(rate, settings.pairs, settings.turn_ms, found.open_max) for rate in rates]
    say(f"{'rate':<8}{', '.join(f'{rate:g}' for rate in rates) + ' requests/s':<25} {origin}")
    say(f"{'sends':<8}{_describe_load(workload, trial, schedules)}")
    for schedule in schedules:
        progress = partial(_show_progress, schedule, now_ms())
        try:
            pairs = await load.run_pairs((direct, gated), workload, schedule, progress)
        finally:
            terminal.show_progress("")
        result = compare(pairs, schedule.rate)
        say("", *table.lines(result))
        if is_json:
            results.append(table.as_json(result, pairs))
    if is_json:
        terminal.print_json_line(
            {
                "version": __version__,
                "date": format_date(clock.now().wall),
                "direct": direct.url,
                "gated": gated.url,
                "method": workload.method,
                "path": workload.path,
                "pairs": settings.pairs,
                "turn_ms": settings.turn_ms,
                "results": results,
            }
        )


async def _try(client: Client, workload: Workload) -> Timing:
    response = await client.send(workload.path, *workload.make(), now_ms())
    return load.to_timing(client, response, 0, 0)


async def _complete_request(client: Client, settings: Settings) -> Workload:
    """Return the user's own request, or else a chat completion that the service accepts."""
    workload = settings.workload
    if workload.body is not None or not workload.path.endswith(CHAT_PATH):
        return workload
    plain = chat_body(settings.model or await _first_model(client, workload), TOKENS_MIN)
    # With this field, all answers have the same length. Some servers refuse it.
    body = {**plain, "ignore_eos": True}
    try:
        trial = await _try(client, replace(workload, body=body))
    except StatusError:
        body = plain
        trial = await _try(client, replace(workload, body=body))
    return replace(workload, body={**body, "max_tokens": settings.tokens or _answer_length(trial)})


def _answer_length(trial: Timing) -> int:
    """Return a number of tokens with which even a model on a CPU is measured within minutes."""
    gap_ms = max(1.0, statistics.median(trial.gaps_ms or [0]))
    return min(TOKENS_MAX, max(TOKENS_MIN, int(ANSWER_MS / gap_ms)))


async def _first_model(client: Client, workload: Workload) -> str:
    path = f"{workload.path.removesuffix(CHAT_PATH)}/v1/models"
    response = await client.send(path, *workload.make(), now_ms())
    try:
        return str(json.loads(response.body)["data"][0]["id"])
    except (ValueError, LookupError, TypeError, RecursionError):
        problem = (
            f"{path} lists no model; use --model, or describe a request with --path and --body"
        )
        raise CliError(client.describe(problem)) from None


def _rate(settings: Settings, trial: Timing) -> tuple[Sequence[float], str]:
    """Return the real rate, or a low one if real traffic would give a turn less than a request."""
    minute = settings.busiest
    if minute is not None and minute.per_s * settings.turn_ms >= 1000:  # noqa: PLR2004, ms per s
        origin = f"busiest minute of the last 24 hours, {format_date(minute.start_ms)}"
        return [round(minute.per_s, 2)], origin
    rate = min(TRIAL_RATE_MAX, TRIAL_LOAD * 1000 / trial.total_ms)
    return [float(f"{rate:.2g}")], "too little traffic is on record; give your rate with --rate"


def _check_rate(client: Client, rate: float, found: Capacity) -> None:
    """Refuse a rate of the user at which requests would pile up in the service."""
    if found.is_limit and rate > found.per_s:
        advice = f"use --rate {_safe_rate(found):g} or less"
        raise CliError(client.describe(f"{_describe_capacity(found)}, not {rate:g}; {advice}"))


def _safe_rate(found: Capacity) -> float:
    return float(f"{TRIAL_LOAD * found.per_s:.2g}")


def _describe_capacity(found: Capacity) -> str:
    return f"the service answers about {float(f'{found.per_s:.2g}'):g} of these requests per second"


def _describe_load(workload: Workload, trial: Timing, schedules: Sequence[Schedule]) -> str:
    parts = [f"{workload.method} {workload.path}"]
    if isinstance(workload.body, dict) and "model" in workload.body:
        parts.append(f"model {workload.body['model']}")
    if trial.tokens_ms:
        parts.append(f"{len(trial.tokens_ms)} tokens")
    requests = sum(2 * (one.pairs + 1) * one.requests for one in schedules)
    total_ms = sum(2 * (one.pairs + 1) * (one.span_ms + trial.total_ms) for one in schedules)
    return f"{', '.join(parts)}; {requests:,} requests {format_left(round(total_ms))}"


def _show_progress(schedule: Schedule, started_ms: float, number: int) -> None:
    text = "warming up"
    if number:
        left_ms = (now_ms() - started_ms) / number * (schedule.pairs + 1 - number)
        text = f"pair {number} of {schedule.pairs}, done {format_left(round(left_ms))}"
    if sys.stderr.isatty():
        terminal.show_progress(f"{text} ...")
    else:  # as under `kubectl exec`
        terminal.print_text(text, err=True)
