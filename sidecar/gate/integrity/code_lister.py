"""Lists the thousand files of the code only when they may have changed, and once in each period.

A watch is created for the result of one listing, and counts only if the next listing has the same
result. No file can therefore appear unnoticed between the two.
"""

from contextlib import suppress

from sidecar.core.instant import BootNs
from sidecar.gate.integrity.change_watch import ChangeWatch
from sidecar.gate.integrity.measured_tree import MeasuredTree


class CodeLister:
    """Keeps the list of the files of one tree up to date.

    Args:
        tree: The code.
        period_ns: Longest time between two listings, even if the watch reports nothing.
    """

    def __init__(self, tree: MeasuredTree, period_ns: int) -> None:
        self._tree = tree
        self._period_ns = period_ns
        self._watch: ChangeWatch | None = None
        self._listed_at = self._next_attempt = 0

    def refresh(self, now: BootNs) -> None:
        """List the files again, unless it is known that nothing has happened to them."""
        tree = self._tree
        if self._watch is None or not self._watch.is_quiet():
            self.close()
            # There is no watch before the first digest, because the first lease may wait for that.
            if tree.sha256 is not None and now >= self._next_attempt:
                self._start_watch(now)
        elif tree.sha256 is not None and now - self._listed_at < self._period_ns:
            return
        folders, self._listed_at = tree.folders, now
        tree.refresh()
        if tree.sha256 is None or tree.folders != folders:  # a file or a folder has no watch yet
            self.close()

    def close(self) -> None:
        """End the watch."""
        if self._watch is not None:
            self._watch.close()
            self._watch = None

    def _start_watch(self, now: BootNs) -> None:
        tree, root = self._tree, self._tree.files.root
        with suppress(OSError):
            self._watch = ChangeWatch(
                root, (f"{root}/{name}" for name in (*tree.folders, *tree.stamps))
            )
        if self._watch is None:
            self._next_attempt = now + self._period_ns
