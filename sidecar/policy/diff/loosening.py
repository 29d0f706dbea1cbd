"""List in words what an epoch permits, or no longer requires, compared with the one before."""

from typing import NamedTuple

from sidecar.authority.signing.epoch_plan import EpochPlan
from sidecar.policy.diff.differences import Change
from sidecar.policy.diff.effect import Effect
from sidecar.policy.diff.epoch_differences import compare_epochs

VALUE_MAX = 120  # characters of a value, or of a list of services


class Loosening(NamedTuple):
    """One change that loosens, or that may loosen.

    Attributes:
        services: The services that it concerns; empty for the default and for shared fields.
        part: epoch, policy or routes.
        change: The change, as `epochgate policy diff` finds it.
    """

    services: tuple[str, ...]
    part: str
    change: Change

    @property
    def is_certain(self) -> bool:
        """Whether the change only loosens. Otherwise it can permit more, deny more, or both."""
        return self.change.effect is Effect.LOOSENS

    def __str__(self) -> str:
        """Return a text such as `policy of chat: mode added: observe`."""
        change = self.change
        owner = f" of {_cut(', '.join(self.services))}" if self.services else ""
        values = " -> ".join(_cut(value) for value in (change.before, change.after) if value)
        return f"{self.part}{owner}: {change.where} {change.what}: {values}".removesuffix(": ")


def list_loosening(before: EpochPlan, after: EpochPlan) -> list[Loosening]:
    """Return the changes that loosen or may loosen.

    Raises:
        ProtocolError: a policy, route table or profile is invalid.
    """
    return [
        Loosening(section.services, part, change)
        for section in compare_epochs(before, after)
        for part, change in section.changes
        if change.effect in (Effect.LOOSENS, Effect.EITHER)
    ]


def _cut(text: str) -> str:
    return text if len(text) <= VALUE_MAX else f"{text[: VALUE_MAX - 3]}..."
