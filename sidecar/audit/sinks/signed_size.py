"""Reads how many records of a log its newest signed checkpoint covers.

The number comes from the checkpoint file, because other processes write the logs of workers.

While the file is being read or cannot be read, it is unknown whether new records wait. `unknown_ms`
returns for how long; a required sink counts this time as lag.
"""

from pathlib import Path
from typing import TYPE_CHECKING

from sidecar.audit.format import checkpoints
from sidecar.core.instant import NS_PER_MS, BootNs, Now
from sidecar.core.log.note import NoteKey
from sidecar.core.reason import ProtocolError
from sidecar.runtime.host.clock import Clock

if TYPE_CHECKING:
    from collections.abc import Callable


class SignedSize:
    """The signed size of one log.

    Args:
        folder: Folder of the journal.
        key: Verifies the checkpoints; has the name of the log.
        clock: Both clocks.

    Attributes:
        size: Number of records under the newest checkpoint that was read.
        on_growth: Called with the new size; one callback per sink.
        problem: Why the file cannot be read at present; empty if it can.
    """

    def __init__(self, folder: Path, key: NoteKey, clock: Clock) -> None:
        self.folder = folder
        self.log = key.name
        self.size = 0
        self.on_growth: list[Callable[[int], None]] = []
        self.problem = ""
        self._key = key
        self._clock = clock
        self._raw: bytes | None = None
        self._unknown_since: BootNs | None = None

    def unknown_ms(self, now: Now) -> int:
        """Return for how long the size has been unknown; 0 after a successful read."""
        return 0 if self._unknown_since is None else (now.boot - self._unknown_since) // NS_PER_MS

    def begin_reading(self) -> None:
        """Note that the file is being read, from now on."""
        if self._unknown_since is None:
            self._unknown_since = self._clock().boot

    def read(self) -> int | str:
        """Read the checkpoint. Blocks: run it in a thread, one call at a time.

        Returns:
            The number of records under it, or the error as text.
        """
        try:
            raw = checkpoints.read_raw(self.folder)
            if raw is None or raw == self._raw:
                return self.size
            size = checkpoints.verify(raw, self._key).size
        except (OSError, ProtocolError) as error:
            return str(error)
        self._raw = raw
        return size

    def update(self, result: int | str) -> None:
        """Take over the result of `read`, in the event loop."""
        if isinstance(result, str):
            self.problem = result
            return
        self._unknown_since, self.problem = None, ""
        if result > self.size:
            self.size = result
            for callback in self.on_growth:
                callback(result)
