"""The batches of commands that readers send, and how their replies are taken apart."""

from collections.abc import Generator, Sequence
from dataclasses import dataclass

from sidecar.core.follower.events import WriteCommand
from sidecar.core.peers.fault import PeerFault
from sidecar.core.peers.replies import BatchReply, Refusal

REPORTS_MAX_BYTES = 32 * 1024 * 1024  # of the reply to one batch; a report has up to 8 KiB
VALUE_MAX_BYTES = 16 * 1024  # of one value; the client drops longer ones while they arrive


@dataclass(frozen=True, slots=True)
class Batch:
    """Commands for one round trip, and the limits of their replies together and of each value."""

    commands: Sequence[WriteCommand]
    max_bytes: int = REPORTS_MAX_BYTES
    value_max_bytes: int = VALUE_MAX_BYTES


PAUSE = Batch(())  # lets other work run; the driver answers it without asking the peer

Replies = Sequence[BatchReply] | None  # one for each command; None if the batch has failed

# Yields a batch and receives its replies, or yields None to wait for the next read.
Steps = Generator[Batch | None, Replies, None]


def is_denied(reply: BatchReply) -> bool:
    """Return whether the account lacks the permission for a command."""
    return isinstance(reply, Refusal) and reply.fault is PeerFault.DENIED


def values_in(reply: BatchReply) -> list[bytes]:
    """Return the strings in an array, or none if the reply is no array."""
    return [item for item in reply if isinstance(item, bytes)] if isinstance(reply, list) else []
