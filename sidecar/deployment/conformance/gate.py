"""A sidecar of the tested deployment, with the files that checks damage."""

import asyncio
import contextlib
import signal
from collections.abc import AsyncIterator, Iterator, Sequence
from pathlib import Path

from sidecar.deployment.conformance.view import View
from sidecar.deployment.conformance.watched_disk import WatchedDisk
from sidecar.deployment.local_fleet.configuration import Spec, merge
from sidecar.deployment.local_fleet.sidecar import Sidecar

WEIGHTS = b"weights of a model\n" * 64


class Gate:
    """One sidecar and what can be seen of it from outside.

    Args:
        sidecar: The sidecar; it measures a file with model weights.
        limit_s: How long a check waits for anything.

    Attributes:
        process: Process of the sidecar.
        view: The sidecar as a client and an operator see it.
        marks: File with the highest numbers that the sidecar has seen.
        weights: The measured file.
        is_up: Whether it was started and not ended.
    """

    def __init__(self, sidecar: Sidecar, limit_s: float) -> None:
        self.sidecar, self.name = sidecar, sidecar.name
        self.process = sidecar
        self.marks = sidecar.state / "marks.json"
        self.weights = sidecar.file.with_suffix(".weights")
        self.view = View("", "", sidecar.state / "audit", limit_s)
        self.is_up = False

    def launch(self) -> None:
        """Start the sidecar without waiting for it."""
        self.is_up = True
        self.process.start()

    async def start(self) -> None:
        """Start the sidecar and wait until it listens."""
        self.launch()
        await self.wait_until_listening()

    async def wait_until_listening(self) -> None:
        """Wait until the sidecar listens; its ports are others after each start."""
        await asyncio.to_thread(self.sidecar.wait_until_listening)
        self.view.inbound, self.view.status = self.sidecar.url, self.sidecar.status_url

    async def restart(self, number: signal.Signals = signal.SIGTERM) -> None:
        """End the sidecar with a signal and start it again."""
        await self.end(number)
        await self.start()

    @contextlib.asynccontextmanager
    async def replaced(
        self, changes: Spec, program: Sequence[str | Path] = ()
    ) -> AsyncIterator[None]:
        """Run the sidecar with other settings during the block. It keeps its state.

        Args:
            changes: Values to add to its configuration, or to replace.
            program: Command line of the `epochgate` to run.
        """
        await self.end()
        usual = self.sidecar
        other = Sidecar(self.name, usual.file.parent, merge(usual.spec, changes), program)
        self.sidecar = self.process = other
        try:
            other.configure()
            await self.start()
            yield
        finally:
            await self.end()
            self.sidecar = self.process = usual
            usual.configure()
        await self.start()

    @contextlib.asynccontextmanager
    async def on_watched_disk(self, **audit: str) -> AsyncIterator[WatchedDisk]:
        """Run the sidecar on a watched disk during the block, with other settings of `audit`."""
        assert self.view.journal is not None
        disk = WatchedDisk(self.sidecar.file.with_suffix(".flushes"), self.view.journal)
        async with self.replaced({"audit": audit}, disk.program):
            yield disk

    async def end(self, number: signal.Signals = signal.SIGTERM) -> None:
        """End the sidecar with a signal."""
        self.is_up = False
        await asyncio.to_thread(self.process.end, number)


@contextlib.contextmanager
def changed(path: Path, content: bytes) -> Iterator[None]:
    """Replace the content of a file during the block."""
    before = path.read_bytes()
    path.write_bytes(content)
    try:
        yield
    finally:
        path.write_bytes(before)
