"""The signed envelopes that a decision was based on. They are not verified here."""

from msgspec import UNSET, UnsetType

from sidecar.core.canonical import Strict


class Provenance(Strict, frozen=True):
    """The envelopes in a proof bundle.

    Attributes:
        beat: The beat that the lease was based on; None if the log does not have it.
        epoch: The epoch in force; None if the log does not have it.
        trust: The chain of trust documents, the oldest first.
        services: The service index of the epoch and the part with the entry of the service; absent
            if the epoch has no index.
        policy: The signed bytes of the policy; absent unless the proof was made with them.
        routes: The signed bytes of the route table, likewise.
    """

    beat: str | None
    epoch: str | None
    trust: tuple[str, ...]
    services: tuple[str, ...] | UnsetType = UNSET
    policy: str | UnsetType = UNSET
    routes: str | UnsetType = UNSET


NO_PROVENANCE = Provenance(beat=None, epoch=None, trust=())
