"""The phases of an exchange. It passes them in this order, and can end in each.

It goes back to CONNECTING if its connection closes before the service has got the request, and from
there to READING if it has no recorded decision yet.
"""

from enum import Enum, auto
from typing import Final


class Phase(Enum):
    """What an exchange is doing."""

    NEW = auto()  # its clocks have not started
    READING = auto()  # it reads what the policy needs of the body, and decides
    CONNECTING = auto()  # it waits for a connection or a stream to the service
    WRITING = auto()  # its head is being written, and must not drain until that was checked
    RELAYING = auto()  # it passes on the rest of the request, and the response
    ENDED = auto()


# Names of the module, because looking up a member of an enum takes several times as long.
NEW: Final = Phase.NEW
READING: Final = Phase.READING
CONNECTING: Final = Phase.CONNECTING
WRITING: Final = Phase.WRITING
RELAYING: Final = Phase.RELAYING
ENDED: Final = Phase.ENDED
