"""`epochgate measure`: print the digests of code, configuration and files, as epochs require them.

The digests are right only if the command runs in the container of the sidecar, with its code,
configuration, environment variables and files.
"""

import os
import sys
import threading
from concurrent.futures import Future
from pathlib import Path

import click

from sidecar import terminal
from sidecar.cli.options.common_options import EXISTING_FILE, output_option
from sidecar.cli.options.digest_options import NAME, format_options
from sidecar.core.follower.runtime_integrity import Measurement
from sidecar.gate.integrity import file_digests
from sidecar.gate.integrity.file_digests import Tree
from sidecar.gate.integrity.measurement import CODE, MeasurementPlan, Measurer
from sidecar.runtime.config import fingerprint, read
from sidecar.runtime.host import clock
from sidecar.terminal import CliError

_WATCH_S = 0.1

EXAMPLE = """\b
Example:
  kubectl exec POD -c epochgate -- epochgate measure --config /etc/epochgate/sidecar.yaml
  epochgate measure --config sidecar.yaml --model weights=MODEL_FOLDER
"""


class _NamedPath(click.ParamType[tuple[str, Path]]):
    name = "name=path"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> tuple[str, Path]:
        if isinstance(value, tuple):
            return value
        name, equals, path = str(value).partition("=")
        if not (NAME.fullmatch(name) and equals and path):
            self.fail(f"{str(value)[:160]!r} must be NAME=PATH, a name like weights", param, ctx)
        return name, Path(path)


@click.command(epilog=EXAMPLE)
@click.option(
    "--config", "file", required=True, help="Configuration file of the sidecar.", type=EXISTING_FILE
)
@click.option(
    "--model",
    "models",
    multiple=True,
    type=_NamedPath(),
    help="Also print the digest of this file or folder. If integrity.files already "
    "contains NAME, PATH replaces the configured path. Can be "
    "repeated.",
)
@output_option
def measure(*, file: Path, models: tuple[tuple[str, Path], ...], output: str) -> None:
    """Print the digests of the sidecar's code, its configuration and the files in integrity.files.

    The command also prints options for `epochgate epoch issue`. If you issue an epoch with these
    options, every sidecar must have the printed digests. Run the command in the container of the
    sidecar.

    Exit status 1: a file cannot be read.
    """
    loaded = read.read_sidecar(file, os.environ, files=False)
    for warning in loaded.warnings:
        terminal.print_text(f"warning: {warning}", err=True)
    integrity = loaded.config.integrity
    files = {item.name: Tree(item.path) for item in integrity.files}
    config = fingerprint.digest(loaded.origins)
    plan = MeasurementPlan(
        code=file_digests.code_tree(),
        config_file=file,
        config=lambda: config,
        image_digest=integrity.image_digest,
        files=files | {name: Tree(path) for name, path in models},
        period_ms=integrity.period_ms,
    )
    measurer = Measurer(plan, clock.now, full_speed=True)
    measurement = _measure_with_progress(measurer)
    if output == "json":
        terminal.print_json(_measurement_json(measurement))
    else:
        _print_measurement(measurement)
    if measurer.problems:
        problems = "; ".join(f"{name}: {why}" for name, why in measurer.problems.items())
        raise CliError(f"measure: {problems}; without a digest, an epoch can't require the file")


def _measure_with_progress(measurer: Measurer) -> Measurement:
    """Measure in a thread, and show a progress bar on a terminal."""
    result: Future[Measurement] = Future()

    def work() -> None:
        try:
            result.set_result(measurer.measure_once())
        except Exception as error:  # noqa: BLE001, raised again below
            result.set_exception(error)

    # A daemon thread lets an interrupt end the command while a large file is read.
    threading.Thread(target=work, daemon=True).start()
    if sys.stderr.isatty():
        _show_progress(measurer, result)
    return result.result()


def _show_progress(measurer: Measurer, result: "Future[Measurement]") -> None:
    from rich.progress import (  # noqa: PLC0415, a pipe needs no rich
        BarColumn,
        DownloadColumn,
        Progress,
        TextColumn,
        TimeRemainingColumn,
        TransferSpeedColumn,
    )

    bar = Progress(
        TextColumn("{task.description}"),
        BarColumn(),
        DownloadColumn(binary_units=True),
        TransferSpeedColumn(),
        TimeRemainingColumn(),
        console=terminal.terminal(err=True),
        transient=True,
    )
    tasks = {}
    with bar:
        while not result.done():
            now = measurer.progress
            if now is not None and now.name != CODE:
                if now.name not in tasks:
                    tasks[now.name] = bar.add_task(now.name, total=now.total_bytes)
                bar.update(tasks[now.name], completed=now.done_bytes)
            _wait_briefly(result)


def _wait_briefly(result: "Future[Measurement]") -> None:
    done = threading.Event()
    result.add_done_callback(lambda _: done.set())
    done.wait(_WATCH_S)


def _measurement_json(measurement: Measurement) -> dict[str, object]:
    return {
        "code_sha256": measurement.code_sha256,
        "config_sha256": measurement.config_sha256,
        "image_digest": measurement.image_digest,
        "models": dict(measurement.models),
        "duration_ms": measurement.duration_ms,
        "options": _options(measurement),
    }


def _options(measurement: Measurement) -> list[str]:
    return format_options(
        measurement.code_sha256,
        measurement.config_sha256,
        measurement.image_digest,
        measurement.models,
    )


def _print_measurement(measurement: Measurement) -> None:
    rows: list[tuple[str, object]] = [
        ("code", measurement.code_sha256),
        ("configuration", measurement.config_sha256),
        ("image", measurement.image_digest),
        *((f"file {name}", sha256) for name, sha256 in measurement.models.items()),
    ]
    terminal.table(["what", "digest"], rows)
    terminal.print_text("", "To require these digests of every sidecar:", "")
    lines = ["  epochgate epoch issue ...", *(f"    {option}" for option in _options(measurement))]
    terminal.print_text(*(f"{line} \\" for line in lines[:-1]), lines[-1])
