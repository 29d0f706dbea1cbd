"""Leave out the parts of a recorded request that cannot change its decision.

Paths often contain an ID. Without this step, no two such requests are equal,
and a replay must decide each of them.
"""

import re

from msgspec import UNSET

from sidecar.core.log.record import PATH_MAX_BYTES, DecisionRecord
from sidecar.core.rules.policy import Policy
from sidecar.core.rules.routes import RouteTable

_WORD = re.compile(r"[A-Za-z0-9_-]+")
_MODEL_PATH_WORDS = ("v1", "v2", "models")  # the recorder takes the model from such paths


class RequestShape:
    """Knows what one policy and one route table can tell apart."""

    def __init__(self, policy: Policy, table: RouteTable) -> None:
        # A segment that occurs nowhere in the two files can match only a wildcard.
        self._words = {*_WORD.findall((policy.raw + table.raw).decode()), *_MODEL_PATH_WORDS}
        self._reads_path = b"request.path" in policy.raw

    def path(self, record: DecisionRecord) -> object:
        """Return a value that is equal for paths with the same decision."""
        if self._reads_path or len(record.path) >= PATH_MAX_BYTES:
            return record.path
        words, is_word = self._words, _WORD.fullmatch
        segments = record.path.split("/")
        return tuple([one if one in words or not is_word(one) else None for one in segments])


def headers_of(record: DecisionRecord) -> object:
    """Return the recorded headers as a key for a dictionary."""
    return None if record.headers is UNSET else tuple(record.headers.items())
