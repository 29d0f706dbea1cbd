"""Find out from which policy to which a pod can change, if either policy has a rollout."""

from collections.abc import Iterator
from typing import NamedTuple

import msgspec
from msgspec import UNSET

from sidecar.core.rules.policy_body import PERCENT_MAX, PolicyBody

OTHERS = "the other pods"
JOINING = "the pods that join the rollout"
LEAVING = "the pods that leave the rollout"


class Move(NamedTuple):
    """Two policies without rollouts. `pods` is empty for the pods within both rollouts."""

    pods: str
    old: PolicyBody
    new: PolicyBody

    def place(self, where: str) -> str:
        """Return the place of a difference, with the pods that it concerns before it."""
        return f"{self.pods}: {where}" if self.pods else where


def moves(old: PolicyBody, new: PolicyBody) -> Iterator[Move]:
    """Yield each different pair of policies that some pod can have before and after a change."""
    before, after = within(old), within(new)
    found = [Move("", before, after)]
    if old.rollout is not UNSET and new.rollout is not UNSET:
        # The name of the policy decides which pods are within a percentage.
        had, has, is_mixed = old.rollout.percent, new.rollout.percent, old.name != new.name
        found.append(Move(OTHERS, old.rollout.otherwise, new.rollout.otherwise))
        if has > had or (is_mixed and has and had < PERCENT_MAX):
            found.append(Move(JOINING, old.rollout.otherwise, after))
        if has < had or (is_mixed and had and has < PERCENT_MAX):
            found.append(Move(LEAVING, before, new.rollout.otherwise))
    elif new.rollout is not UNSET:
        found.append(Move(OTHERS, before, new.rollout.otherwise))
    elif old.rollout is not UNSET:
        found.append(Move(OTHERS, old.rollout.otherwise, after))
    yield from (move for move in found if move.old != move.new)


def within(policy: PolicyBody) -> PolicyBody:
    """Return what a policy says for the pods within its rollout."""
    return msgspec.structs.replace(policy, rollout=UNSET)


def split_place(where: str) -> tuple[str, str]:
    """Return the pods that `Move.place` has put before a place, or nothing, and the place."""
    pods, _, rest = where.partition(": ")
    return (pods, rest) if pods in (OTHERS, JOINING, LEAVING) else ("", where)
