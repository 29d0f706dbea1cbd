"""Learn the keys that earlier trust documents had, if orders were signed with them.

A sidecar that follows the chain remembers each key that may have signed a halt or a clear. One that
starts with a later `trust.file` lacks these keys, and would wait for such an order without end.

Rules:

* Earlier documents are read only after a peer has served an order of unknown keys, and one version
  in each round.
* A document counts if its successor names its digest. Only its keys are used, and only for orders
  that are dated before the keys were replaced.
"""

from collections.abc import Mapping

from sidecar.core import canonical
from sidecar.core.instant import WallMs
from sidecar.core.objects import trust
from sidecar.core.objects.trust import Trust
from sidecar.core.peers import redis_keys
from sidecar.core.reason import ProtocolError


class EarlierKeys:
    """Walks backwards from a trust document.

    Attributes:
        trust: That document, with the former keys that were found so far.
    """

    def __init__(self, newest: Trust) -> None:
        self.trust = newest
        self._oldest = newest.body

    @property
    def keys_to_read(self) -> tuple[str, ...]:
        """The Redis key of the next earlier document; none if the first one was reached."""
        version = self._oldest.version - 1
        return (redis_keys.trust_key(self.trust.domain, version),) if version else ()

    def take(self, values: Mapping[str, tuple[bytes, ...]]) -> None:
        """Take the next earlier document from the untrusted reply of a peer, if it is there."""
        for raw in (raw for key in self.keys_to_read for raw in values.get(key, ())):
            try:
                sealed, body = trust.parse_envelope(raw)
                if canonical.digest(sealed.unverified_payload) != self._oldest.prev_sha256:
                    continue
                earlier = trust.build_unsigned(body)
            except ProtocolError:
                continue
            self.trust = self.trust.with_former_keys_of(earlier, WallMs(self._oldest.issued_at))
            self._oldest = body
