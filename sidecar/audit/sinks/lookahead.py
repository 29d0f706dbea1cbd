"""Decides which rejected records a sink leaves out, by sending later records ahead of the cursor.

A rejection alone does not show whether the record or the configuration is wrong. A record is
therefore left out only if the receiver accepts another record, and then rejects this one again.

* The search for an accepted record tries the next `SINGLES` records, and then one record of each
  batch. It does not begin with the newest record, because some receivers reject what is much older
  than the newest record that they have.
* In a long run, a rejected batch is left out as a whole if its last record is rejected too. One
  request for each record can be slower than the log grows.
* A receiver with an age limit rejects further records while the run is passed. If that happens, the
  search also delivers the batches after the accepted record, so the sink gets ahead of the limit.
* The cursor later moves over the records that were delivered ahead, without sending them again.
"""

from collections.abc import Awaitable, Callable, Sequence

from sidecar.audit.sinks.cursor import Cursor
from sidecar.audit.sinks.exporter import BadDataError, TooLargeError
from sidecar.audit.sinks.feed import BATCH_RECORDS, Batch, Entry
from sidecar.core.instant import NS_PER_MS
from sidecar.runtime.host.clock import Clock

SINGLES = 32  # records at the start of a run that are always tried one by one
SINGLES_MS = 1_000  # for this long, the further records of a run are tried one by one too
LEAD_BATCHES = 16


class Lookahead:
    """What one shipper knows about the records after its cursor.

    Args:
        read: Returns up to a number of records from a position on; none at the end of the log.
        send: Sends records, like `Exporter.send`.
        is_exported: Whether the receiver certainly gets something for a record.
        clock: Both clocks.
    """

    def __init__(
        self,
        read: Callable[[Cursor, int], Awaitable[Batch]],
        send: Callable[[Sequence[Entry]], Awaitable[int]],
        is_exported: Callable[[Entry], bool],
        clock: Clock,
    ) -> None:
        self._read = read
        self._send = send
        self._is_exported = is_exported
        self._clock = clock
        self._delivered: dict[int, Cursor] = {}  # the end of each range, by its first index
        self._passed_to = -1  # the end of the last such range that the cursor has passed
        self._last_accepted: Sequence[Entry] = ()
        self._run_end = 0  # index after the last record that the search saw rejected
        self._search_from: Cursor | None = None  # None outside a run
        self._has_proof = False  # whether the receiver has accepted a record since then
        self._left_out = 0
        self._left_out_since_ns = 0
        self._is_overtaken = False  # whether records after accepted ones were rejected

    def pass_delivered(self, position: Cursor) -> Cursor | None:
        """Return the end of the delivered records that begin at the cursor, if there are any."""
        # The log may have been pruned past a range.
        self._delivered = {at: end for at, end in self._delivered.items() if at >= position.seq}
        after = self._delivered.pop(position.seq, None)
        if after is not None:
            self._passed_to = after.seq
        return after

    def batch_size(self, position: Cursor, usual: int) -> int:
        """Return how many records the next batch at the cursor may have."""
        if self._is_in_run(position.seq) and self._is_long_run():
            usual = min(BATCH_RECORDS, self._run_end - position.seq)
        return self._before_delivered(position, usual)

    def on_acknowledged(self, batch: Batch, discarded: int) -> bool:
        """Take over that a batch at the cursor was acknowledged; return whether that ends a run.

        Outside a run, the result is always True.
        """
        tail = self._tail(batch)
        if not tail:
            return self._search_from is None
        self._last_accepted = () if discarded else tail
        self._search_from, self._run_end, self._left_out = None, 0, 0
        self._is_overtaken = self._is_overtaken and bool(self._delivered)
        return True

    def on_failure(self) -> None:
        """Forget that the receiver works, because it may change during the pause."""
        self._has_proof = False

    async def may_leave_out(self, batch: Batch, error: BadDataError) -> bool:
        """Return whether a rejected batch is left out. If not, its first records are sent again.

        Raises:
            BadDataError: the receiver accepts no record, so none is left out.
            SinkError: an attempt failed for another reason.
        """
        is_single = len(batch.entries) == 1
        if not self._is_in_run(batch.after.seq - 1):
            if is_single:
                self._has_proof = await self._search(batch) or await self._repeat_accepted(batch)
                if not self._has_proof:
                    why = f"{error} to all records that were tried; check url and the receiver"
                    raise BadDataError(why, error.answer)
            return False
        if not is_single and not (self._is_long_run() and await self._is_tail_refused(batch)):
            self._left_out = 0
            return False
        if not self._left_out:
            self._left_out_since_ns = self._clock().boot
        self._left_out += len(batch.entries)
        if not self._delivered:
            self._last_accepted = ()
        return True

    def _is_in_run(self, seq: int) -> bool:
        return self._has_proof and seq < self._run_end

    def _is_long_run(self) -> bool:
        took_ns = self._clock().boot - self._left_out_since_ns
        return self._left_out >= SINGLES and took_ns >= SINGLES_MS * NS_PER_MS

    async def _is_tail_refused(self, batch: Batch) -> bool:
        tail = self._tail(batch)
        return bool(tail) and not await self._deliver(tail, batch.after)

    async def _search(self, refused: Batch) -> bool:
        """Return whether the receiver accepts a later record. A failed search is continued."""
        first = refused.before.seq
        if self._search_from is None or first >= self._run_end:
            self._search_from, self._run_end = refused.after, refused.after.seq
            self._is_overtaken |= first == self._passed_to
        position = max(self._search_from, refused.after, key=lambda each: each.seq)
        while True:
            distance = position.seq - first
            step = await self._read_ahead(position, 1 if distance < SINGLES else distance)
            if not step.entries:
                return False
            position = step.after
            if tail := self._tail(step):
                self._search_from = step.before
                if await self._deliver(tail, position):
                    await self._deliver_lead(position)
                    return True
                self._run_end = max(self._run_end, position.seq)
                self._is_overtaken |= any(at < position.seq for at in self._delivered)

    async def _repeat_accepted(self, refused: Batch) -> bool:
        """Return whether the receiver accepts a record again, as a proof at the end of the log."""
        known = self._last_accepted
        # An earlier record counts only if a single record waits. More could be a new fault.
        if not known or (known[0].seq < refused.before.seq and self._run_end > refused.after.seq):
            return False
        return await self._accepts(known)

    async def _deliver_lead(self, position: Cursor) -> None:
        for _ in range(LEAD_BATCHES if self._is_overtaken else 0):
            batch = await self._read_ahead(position, BATCH_RECORDS)
            if not self._tail(batch) or not await self._deliver(batch.entries, batch.after):
                return
            position = batch.after

    async def _deliver(self, entries: Sequence[Entry], after: Cursor) -> bool:
        if not await self._accepts(entries):
            return False
        self._delivered[entries[0].seq] = after
        self._last_accepted = entries
        return True

    async def _accepts(self, entries: Sequence[Entry]) -> bool:
        try:
            return await self._send(entries) == 0
        except (BadDataError, TooLargeError):
            return False

    async def _read_ahead(self, position: Cursor, records: int) -> Batch:
        while position.seq in self._delivered:
            position = self._delivered[position.seq]
        records = self._before_delivered(position, min(records, BATCH_RECORDS))
        return await self._read(position, records)

    def _before_delivered(self, position: Cursor, records: int) -> int:
        return min([records, *(at - position.seq for at in self._delivered if at > position.seq)])

    def _tail(self, batch: Batch) -> Sequence[Entry]:
        """Return the end of a batch from its last exported record on; empty if it has none."""
        for index in reversed(range(len(batch.entries))):
            if self._is_exported(batch.entries[index]):
                return batch.entries[index:]
        return ()
