"""Find the names under which pods write on one peer, and remove keys that no sidecar writes.

Rules:

* A pass of SCAN asks only for the keys of reports, so the peer skips whatever else a pod invents.
  A long pass continues over several reads. A short pass is made in each read; the reader
  decides when a longer one begins.
* New names wait until their reports are read. Each service has a limited queue of its own, and the
  shortest queues come first. So a service that invents names delays only its own new pods.
* While a service floods the peer with invalid reports, its queue is short, and its other new
  reports are removed unread. That is much cheaper than verifying them, so they can't pile up. Known
  pods are not affected, and a real new pod of that service writes its report again later.
* In each read with a pass, one page of a second SCAN looks at all keys of pods, to find junk.
"""

import re
from collections.abc import Callable, Container, Iterable, Sequence
from itertools import islice

from sidecar.core.follower.events import WriteCommand
from sidecar.core.instant import BootNs
from sidecar.core.issuer.instances.turns import in_turn
from sidecar.core.issuer.reading.batches import Batch, Replies, is_denied, values_in
from sidecar.core.peers import pod_keys
from sidecar.core.peers.pod_keys import Kind, PodKeys
from sidecar.core.peers.replies import BatchReply

SCAN_COUNT = 4096  # keys that the peer looks at for one SCAN
JUNK_PART = 4  # and it looks at this many times fewer for junk
SHORT_PASS = 256  # names
SHORT_QUEUE = 64  # new names of a service that writes invalid reports
SCAN_MAX_BYTES = 2 * 1024 * 1024
REFUSED_READS = 4  # a refused SCAN is tried again after this many reads
REMEMBERED_MAX = 40_000  # names that wait for their turn, and keys that wait for their removal

_CURSOR = re.compile(rb"[0-9]{1,20}")


class PodSearch:
    """The search on one peer.

    Args:
        domain: Domain of the fleet.
        services: The services to search, or none for all of them.
        known: The keys of the reports of known pods.
        is_new: Tells whether the report under a name should be read.
        finds_junk: Whether keys that no sidecar writes are searched too.

    Attributes:
        is_refused: Whether the account may not use SCAN.
        searched_from: Boot time at which the last complete pass began, or None.
        junk: Number of invalid keys that were seen.
        found: Number of new names in the current pass, or else in the last one.
        is_long: Whether that pass has more than one page, or more than `SHORT_PASS` names.
    """

    def __init__(
        self,
        domain: str,
        services: frozenset[str],
        known: Container[bytes],
        is_new: Callable[[PodKeys], bool],
        *,
        finds_junk: bool,
    ) -> None:
        self._domain, self._is_new, self._finds_junk = domain, is_new, finds_junk
        self._prefix = pod_keys.prefix(domain).encode()
        self._pattern = f"{pod_keys.prefix(domain)}{_match_services(services)}*"
        self._cursor = self._junk_cursor = b"0"
        self._count = SCAN_COUNT
        self._queues: dict[str, dict[PodKeys, None]] = {}
        self._flooding: Container[str] = ()
        self._removable: list[str | bytes] = []
        self._queue_max = self._queued = self._dropped = self.junk = 0
        self._read_began = self._pass_began = BootNs(0)
        self._may_write = self._is_junk_due = self._has_asked_for_junk = self.is_refused = False
        self.searched_from: BootNs | None = None
        self._known = known
        self._is_pass_wanted = self.is_long = False
        self._pause_reads = self.found = 0

    @property
    def is_pass_over(self) -> bool:
        """Whether the next batch would begin a new pass."""
        return self._cursor == b"0"

    @property
    def is_due(self) -> bool:
        """Whether there is a next batch."""
        return not self._pause_reads and (self._is_pass_wanted or not self.is_pass_over)

    @property
    def unread(self) -> int:
        """The number of new names that wait, or that this read had no room for."""
        return self._queued + self._dropped

    def begin(
        self, queue_max: int, flooding: Container[str], now: BootNs, *, may_write: bool
    ) -> None:
        """Begin a read.

        Args:
            queue_max: Number of new names of each service that can wait.
            flooding: The services that have lately flooded the peer.
            now: Boot time.
            may_write: Whether keys are removed from the peer.
        """
        self._flooding = flooding if may_write else ()
        self._queue_max, self._read_began, self._may_write = queue_max, now, may_write
        self._is_junk_due = self._finds_junk
        self._dropped = 0
        self._pause_reads = max(0, self._pause_reads - 1)

    def want_pass(self) -> None:
        """Begin a pass as soon as the current one is over."""
        self._is_pass_wanted = True

    def next_batch(self) -> Batch:
        """Return the commands for the next page. Its replies have to go to `on_replies`."""
        if self.is_pass_over:
            self._pass_began, self._is_pass_wanted = self._read_began, False
        keys, self._removable = self._removable, []
        commands: list[WriteCommand] = [("UNLINK", *keys)] if keys and self._may_write else []
        self._has_asked_for_junk, self._is_junk_due = self._is_junk_due, False
        if self._has_asked_for_junk:
            commands.append(_scan(self._junk_cursor, self._pattern, self._count // JUNK_PART))
        commands.append(_scan(self._cursor, f"{self._pattern}:{Kind.REPORT.value}", self._count))
        return Batch(commands, SCAN_MAX_BYTES)

    def on_replies(self, replies: Replies) -> None:
        """Queue the new names of a page."""
        self.is_refused = replies is not None and is_denied(replies[-1])
        if replies is None or (page := _page(replies[-1])) is None:
            self._count = self._count if self.is_refused else max(1, self._count // 4)
            self._pause_reads = REFUSED_READS if self.is_refused else 1
            self._is_pass_wanted |= self.is_pass_over
            return
        if self.is_pass_over:
            self.found, self.is_long = 0, page[0] != b"0" or len(page[1]) > SHORT_PASS
        self._cursor, self._count = page[0], min(SCAN_COUNT, self._count * 2)
        self._queue([key for key in page[1] if key not in self._known])
        if self._has_asked_for_junk and (junk_page := _page(replies[-2])):
            self._junk_cursor, keys = junk_page
            # Junk with the name of a report is counted by the other SCAN.
            for key in (key for key in keys if not key.endswith(b":report")):
                self._parse(key)
        if self.is_pass_over:
            self.searched_from = self._pass_began

    def take(self, count: int) -> list[PodKeys]:
        """Return up to `count` waiting names, in turn by service."""
        count = max(0, count)
        shortest = sorted(self._queues.values(), key=len)[:count]
        taken = in_turn([list(islice(queue, count)) for queue in shortest])[:count]
        for pod in taken:
            del self._queues[pod.service][pod]
            if not self._queues[pod.service]:
                del self._queues[pod.service]
        self._queued -= len(taken)
        return taken

    def remove(self, keys: Sequence[str | bytes]) -> None:
        """Remove keys from the peer with the next batch, if this process may write."""
        if self._may_write and len(self._removable) < REMEMBERED_MAX:
            self._removable += keys

    def _queue(self, keys: Iterable[bytes]) -> None:
        for key in keys:
            parsed = self._parse(key)
            if parsed is None or parsed.kind is not Kind.REPORT or not self._is_new(parsed.pod):
                continue
            self.found += 1
            queue = self._queues.get(parsed.pod.service, {})
            if parsed.pod in queue:
                continue
            # The first name of a service has room even if other services have taken all of it.
            room = REMEMBERED_MAX if queue else 2 * REMEMBERED_MAX
            if parsed.pod.service in self._flooding and len(queue) >= SHORT_QUEUE:
                self._dropped += 1
                self.remove((key,))
            elif len(queue) >= self._queue_max or self._queued >= room:
                self._dropped += 1
            else:
                self._queues.setdefault(parsed.pod.service, queue)[parsed.pod] = None
                self._queued += 1

    def _parse(self, key: bytes) -> pod_keys.ParsedKey | None:
        parsed = pod_keys.parse_key(self._domain, key)
        # The prefix is checked so that a peer can't have other keys removed.
        if parsed is None and key.startswith(self._prefix):
            self.junk += 1
            self.remove((key,))
        return parsed


def _scan(cursor: bytes, pattern: str, count: int) -> WriteCommand:
    return "SCAN", cursor, "MATCH", pattern, "COUNT", str(max(1, count))


def _match_services(services: Iterable[str]) -> str:
    """Return a pattern for the start of these names, so that a peer sends few names of others."""
    columns = zip(*(f"{service}:" for service in services), strict=False)
    return "".join("[\\" + "\\".join(sorted(set(letters))) + "]" for letters in columns)


def _page(reply: BatchReply) -> tuple[bytes, list[bytes]] | None:
    match reply:
        case [bytes(cursor), list(keys)] if _CURSOR.fullmatch(cursor):
            return cursor, values_in(keys)
        case _:
            return None
