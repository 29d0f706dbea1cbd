"""Format the result of a benchmark."""

from collections.abc import Sequence
from dataclasses import asdict

from sidecar.deployment.bench.comparison import Comparison
from sidecar.deployment.bench.load import Pair

_MIB = 1024 * 1024
_LINE = "{:<24}{:>10}{:>10}{:>9}   {:<18} {}"


def lines(result: Comparison) -> list[str]:
    """Return the table for one rate."""
    rows = [(f"{result.rate:g} requests/s", "DIRECT", "GATED", "ADDED", "95 % INTERVAL", "")]
    rows += [
        (
            row.name,
            f"{row.direct:,.2f}",
            f"{row.gated:,.2f}",
            f"{row.added.value:+,.2f}",
            f"{row.added.low:+,.2f} to {row.added.high:+,.2f}",
            "" if row.added.excludes_zero else "no difference shown",
        )
        for row in result.rows
    ]
    rows.append(("answered in full", f"{result.answered:,}", f"{result.answered:,}", "", "", ""))
    text = [_LINE.format(*row).rstrip() for row in rows]
    if (cost := result.cost) is not None:
        cpu = cost.cpu_ms_per_request
        text.append(
            f"{'CPU of the gate':<28}{cpu.value:.2f} ms per request ({cpu.low:.2f} to "
            f"{cpu.high:.2f}), and {cost.idle_cpu_ms_per_s:.0f} ms/s while idle"
        )
        if cost.memory_bytes is not None:
            text.append(f"{'memory of the gate':<28}{cost.memory_bytes / _MIB:,.0f} MiB")
    fewest, most = result.tokens
    if fewest != most:
        text.append(f"Answers had {fewest} to {most} tokens, which widens the last intervals.")
    return text


def as_json(result: Comparison, pairs: Sequence[Pair]) -> dict[str, object]:
    """Return the table for one rate, and the times of each request."""
    return {
        **asdict(result),
        "rows": [{**asdict(row), "differs": row.added.excludes_zero} for row in result.rows],
        "requests": [
            {"pair": number, "side": side, **asdict(request)}
            for number, pair in enumerate(pairs, start=1)
            for side, turn in zip(("direct", "gated"), pair, strict=True)
            for request in turn.requests
        ],
    }
