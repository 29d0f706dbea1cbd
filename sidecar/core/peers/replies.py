"""What a peer can answer to one command of a batch (`Peer.run` in `runtime/sync/redis_client.py`).

Nothing here is verified. A peer can send any of these types in reply to any command.
"""

from dataclasses import dataclass
from typing import TypeAlias

from sidecar.core.peers.fault import PeerFault


@dataclass(frozen=True, slots=True)
class Refusal:
    """The peer answered one command with an error, and ran the others.

    Attributes:
        fault: DENIED if the account lacks the permission, WRONG_TYPE if the key holds another type,
            and REFUSED for all other errors, such as a full memory.
        detail: One line of text, which quotes the peer.
    """

    fault: PeerFault
    detail: str = ""


@dataclass(frozen=True, slots=True)
class TooLong:
    """Stands for a value that was longer than permitted. It was dropped while it arrived."""

    size_bytes: int


@dataclass(frozen=True, slots=True)
class LeftOut:
    """Ends an array whose last `count` elements were dropped, because the batch was full."""

    count: int


# A status is a str, and a value is bytes. An array can contain arrays, but these contain none.
BatchReply: TypeAlias = "bytes | str | int | Refusal | TooLong | LeftOut | list[BatchReply] | None"
