"""Stores the marks: the highest numbers that this process has accepted. They survive restarts.

* The file is replaced atomically and durably. After `save` has returned, the new marks survive a
  power loss; if it fails, the old ones remain.
* The previous file is kept as a spare and takes the next marks. Saving therefore creates no file,
  and works even if the disk is full.
* Only a missing file means a first start. A file that can't be read is an error.
* Errors are raised and not retried here, because the follower decides what they mean.
"""

import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from queue import SimpleQueue

from sidecar.runtime.host import atomic_file

FILE = "marks.json"


class MarksStore:
    """The marks file in the state folder of this process.

    Args:
        folder: An existing folder that survives restarts.
    """

    def __init__(self, folder: Path) -> None:
        self._path = folder / FILE
        self._file = atomic_file.AlternatingFile(self._path)

    @property
    def path(self) -> Path:
        """The path of the file, for messages."""
        return self._path

    def load(self) -> bytes | None:
        """Return the stored bytes, or None at a first start.

        Raises:
            OSError: The file exists, but can't be read.
        """
        try:
            return self._path.read_bytes()
        except FileNotFoundError:
            return None

    def save(self, body: bytes) -> None:
        """Store the bytes durably. This blocks, so don't call it in the event loop.

        Raises:
            OSError: The new bytes may be stored or not. If not, the old ones remain.
        """
        self._file.replace(body)


# Gets None if the marks are durable, or else the error. Only an OSError is a fault of the disk.
OnSaved = Callable[[Exception | None], None]


class MarksWriter:
    """Saves marks in the order of their arrival, in a thread that does nothing else.

    Args:
        save: Stores bytes durably, as `MarksStore.save` does.
    """

    def __init__(self, save: Callable[[bytes], None]) -> None:
        self._save = save
        self._jobs: SimpleQueue[tuple[bytes | None, OnSaved, bool]] = SimpleQueue()
        self._is_running = False

    def submit(self, body: bytes, on_saved: OnSaved) -> None:
        """Save marks, and then call `on_saved` in the running event loop."""
        self._start()
        self._jobs.put((body, on_saved, False))

    async def close(self, last_body: bytes | None = None) -> None:
        """Wait for the submitted marks, save the last ones if there are any, and end the thread.

        Raises:
            OSError: The last marks may be stored or not.
        """
        ended: asyncio.Future[Exception | None] = asyncio.get_running_loop().create_future()
        self._start()
        self._jobs.put((last_body, ended.set_result, True))
        if (error := await asyncio.shield(ended)) is not None:
            raise error

    def _start(self) -> None:
        if not self._is_running:
            loop = asyncio.get_running_loop()
            threading.Thread(target=self._run, args=(loop,), name="marks", daemon=True).start()
            self._is_running = True

    def _run(self, loop: asyncio.AbstractEventLoop) -> None:
        is_last = False
        while not is_last:
            body, on_saved, is_last = self._jobs.get()
            result = None
            try:
                if body is not None:
                    self._save(body)
            except Exception as error:  # noqa: BLE001, handed to the event loop
                result = error
            with suppress(RuntimeError):  # the event loop is already closed
                loop.call_soon_threadsafe(on_saved, result)
