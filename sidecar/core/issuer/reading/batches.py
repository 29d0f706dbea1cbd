"""The batches of commands that readers send, and the order in which services share a budget."""

from collections.abc import Generator, Iterable, Sequence
from dataclasses import dataclass
from typing import TypeVar

from sidecar.core.follower.events import WriteCommand
from sidecar.core.peers.fault import PeerFault
from sidecar.core.peers.replies import BatchReply, Refusal

T = TypeVar("T")

REPORTS_MAX_BYTES = 32 * 1024 * 1024  # of the reply to one batch; a report has up to 8 KiB
VALUE_MAX_BYTES = 16 * 1024  # of one value; the client drops longer ones while they arrive


@dataclass(frozen=True, slots=True)
class Batch:
    """Commands for one round trip, and the limits of their replies together and of each value."""

    commands: Sequence[WriteCommand]
    max_bytes: int = REPORTS_MAX_BYTES
    value_max_bytes: int = VALUE_MAX_BYTES


Replies = Sequence[BatchReply] | None  # one for each command; None if the batch has failed

# Yields a batch and receives its replies, or yields None to wait for the next read.
Steps = Generator[Batch | None, Replies, None]


def in_turn(groups: Iterable[Sequence[T]]) -> list[T]:
    """Return the first item of each group, then the second of each, and so on."""
    left = [group for group in groups if group]
    ordered: list[T] = []
    start = 0
    while left:  # groups that have ended are dropped, so that many short ones cost little
        end = min(map(len, left))
        ordered += (group[at] for at in range(start, end) for group in left)
        left, start = [group for group in left if len(group) > end], end
    return ordered


def rotated(items: Sequence[T], by: int) -> list[T]:
    """Return the items from another start, so that the end of a long list gets its turn."""
    start = by % len(items) if items else 0
    return [*items[start:], *items[:start]]


def is_denied(reply: BatchReply) -> bool:
    """Return whether the account lacks the permission for a command."""
    return isinstance(reply, Refusal) and reply.fault is PeerFault.DENIED


def values_in(reply: BatchReply) -> list[bytes]:
    """Return the strings in an array, or none if the reply is no array."""
    return [item for item in reply if isinstance(item, bytes)] if isinstance(reply, list) else []
