"""Record which test produces which reason, for `test_every_reason`."""

from collections.abc import Callable
from typing import TypeVar

from sidecar.core.reason import Reason

PRODUCED: dict[Reason, str] = {}

F = TypeVar("F", bound=Callable[..., object])


def produces(*reasons: Reason) -> Callable[[F], F]:
    """Mark a test that makes the real sidecar give these reasons."""

    def note(test: F) -> F:
        PRODUCED.update(dict.fromkeys(reasons, test.__name__))
        return test

    return note
