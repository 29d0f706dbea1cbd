"""Calculates the hashes for many inclusion proofs in one pass over a log.

Only the roots that these proofs need are kept, so the memory does not grow with the log.
"""

from collections.abc import Collection, Iterable

from sidecar.audit.format.log_start import LogStart
from sidecar.core.log import merkle
from sidecar.core.log.proof import Run, perfect_roots, perfect_runs
from sidecar.core.reason import ProtocolError, Reason


class SubtreeRoots:
    """The roots of the perfect subtrees beside some records.

    Args:
        start: Where the records begin.
        lines: The records from there on, without newlines.
        indexes: The records to prove.
        sizes: The sizes of the checkpoints that proofs may lead to.
    """

    def __init__(
        self,
        start: LogStart,
        lines: Iterable[bytes],
        indexes: Collection[int],
        sizes: Collection[int],
    ) -> None:
        levels = range(max(sizes, default=0).bit_length())
        wanted = {run for size in sizes for run in perfect_runs((0, size))}
        for index in indexes:
            siblings = (((index >> level) ^ 1, level) for level in levels)
            wanted.update((at << level, (at + 1) << level) for at, level in siblings)
        size, stack = start.pruned, list(start.boundary.subtrees)
        self._roots = perfect_roots(size, stack)
        for line in lines:
            root, width = merkle.leaf_hash(line), 1
            size += 1
            while True:
                if (size - width, size) in wanted:
                    self._roots[size - width, size] = root
                if size & width:
                    break
                root, width = merkle.node_hash(stack.pop(), root), 2 * width
            stack.append(root)

    def run_root(self, _: LogStart, run: Run) -> bytes:
        """Return the root over a run of records; this is the `RunRoot` of `prove_from_roots`.

        Raises:
            ProtocolError: the log lacks some of these records.
        """
        try:
            subtrees = [self._roots[part] for part in perfect_runs(run)]
        except KeyError:
            detail = "the log has fewer records than its checkpoint says"
            raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, detail) from None
        return merkle.Tree(run[1] - run[0], subtrees).root()
