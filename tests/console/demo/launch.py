"""Run `epochgate demo --stay` as a child process."""

import contextlib
import re
import signal
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import yaml

from sidecar.deployment.demo.serving import LAST_LINE
from sidecar.deployment.demo.stay import ENV
from sidecar.deployment.local_fleet.processes import Process, epochgate


@dataclass(frozen=True, slots=True)
class RunningDemo:
    """A demo with its console and its controls.

    Attributes:
        process: The command.
        folder: Folder of the fleet.
        address: The printed address of the page, with the token.
        console_url: URL of the console, without a path.
        controls_url: URL of the controls.
        token: The bearer token for the controls.
        gate_url: URL of the first sidecar for clients.
        status_url: URL of its status port.
    """

    process: Process
    folder: Path
    address: str
    console_url: str
    controls_url: str
    token: str
    gate_url: str
    status_url: str


@contextlib.contextmanager
def launched(folder: Path, sidecars: int = 1) -> Iterator[RunningDemo]:
    """Run a demo in a new folder during the block.

    Raises:
        CliError: it did not start.
    """
    folder.mkdir(parents=True, exist_ok=True)
    command = epochgate("demo", "--stay", "--sidecars", str(sidecars), "--dir", folder)
    process = Process("demo", command, folder / "demo.log")
    process.start()
    try:
        process.wait_for("its address", lambda: LAST_LINE in process.lines())
        printed = re.search(r"(http://\S+)/demo#token=(\w+)", "\n".join(process.lines()))
        assert printed is not None
        spec = yaml.safe_load((folder / "console.yaml").read_text())["spec"]
        urls = dict(line.split("=") for line in (folder / ENV).read_text().split())
        yield RunningDemo(
            process, folder, printed[0], printed[1], spec["demo"]["url"], printed[2],
            urls["GATE"], urls["STATUS"],
        )  # fmt: skip
    finally:
        process.end(signal.SIGTERM)  # it then ends its own children
