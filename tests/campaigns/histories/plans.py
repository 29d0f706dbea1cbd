"""Draws the steps of a history from a seed."""

import random

# Nothing is wrong in this history.
ROUTINE = ("restart", "renew", "restrict", "restart-authority", "keep-longer", "renew-trust")
KINDS = (
    *ROUTINE, "loosen", "observe", "enforce", "drop-digest", "swap", "approve", "halt",
    "keep-shorter", "record-less", "remove-log", "swap-refused", "lower-threshold", "rollout",
    "drafted-clear",
)  # fmt: skip
LENGTH = 7
# A step is possible only in the state that another one leaves, until a third one ends this state.
_STATES = {"observe": "enforce", "drop-digest": "approve"}
_NEEDS = {"enforce": "observe", "swap": "drop-digest", "approve": "drop-digest"}


def draw(seed):
    """Return the kinds of the steps of a history, in their order."""
    choose, plan, states = random.Random(seed), [], set()
    while len(plan) < LENGTH:
        possible = [
            kind
            for kind in KINDS
            if kind not in states
            and (kind not in _NEEDS or _NEEDS[kind] in states)
            and not (kind == "swap-refused" and "drop-digest" in states)
            and plan.count(kind) < (2 if kind in ("halt", "swap", "restart") else 1)
        ]
        # Steps that need a state would otherwise be rare.
        weights = [3 if kind in (*_NEEDS, "drop-digest") else 1 for kind in possible]
        plan += choose.choices(possible, weights)
        states = {one for one in states if _STATES[one] != plan[-1]} | _STATES.keys() & {plan[-1]}
    return tuple(plan)
