"""`make decade`: run a domain for ten years, and print what has grown."""

import argparse
import statistics

import click

from tests.campaigns.decade.run import run


def show_progress(day):
    if day % 365 == 364:
        click.echo(f"year {day // 365 + 1}: all gates serve")


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.campaigns.decade", description=__doc__)
    parser.add_argument("--years", type=float, default=10)
    parser.add_argument("--drills", type=int, default=24, help="for each day")
    options = parser.parse_args()
    result = run(int(options.years * 365), options.drills, show_progress)
    click.echo(
        f"\n{result.drills:,} drills were confirmed, and {len(result.halts_ms)} halts obeyed.\n"
    )
    click.echo(f"{'stored thing':48}{'at most':>12}{'limit':>12}")
    for name, (size, limit) in result.peaks.items():
        click.echo(f"{name:48}{size:12,}{limit:12,}")
    quarters = [result.halts_ms[at : at + 13] for at in range(0, len(result.halts_ms), 13)]
    first, *_, last = medians = [*map(statistics.median, (quarters[0], *quarters))]
    click.echo(
        "\nCPU time of a sidecar from the hint of a halt to the stored state, median of a quarter: "
        f"{first:.2f} ms in the first, {last:.2f} ms in the last, {max(medians):.2f} ms at most."
    )


if __name__ == "__main__":
    main()
