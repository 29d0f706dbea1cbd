"""Cache the results of pure functions during a run, to make the simulation faster.

All sidecars and authorities verify the same beat, and the result depends on its bytes alone. Errors
are not cached. The caches of the code under test are filled and emptied as usual.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from sidecar.core import canonical, envelope
from sidecar.core.issuer import peer_view
from sidecar.core.objects import halt, report

# Each takes hashable arguments and gives a value that cannot be changed.
REMEMBERED = (
    (envelope, "verify"),
    (envelope, "parse"),
    (canonical, "load"),
    (canonical, "digest"),
    (peer_view, "open_own_beat"),
    (halt, "parse_unverified"),
    (report, "open_report"),
)


@contextmanager
def remembering() -> Iterator[None]:
    """Cache results while the context is open. Planted bugs stay in effect."""
    computed = [(module, name, getattr(module, name)) for module, name in REMEMBERED]
    for module, name, function in computed:
        setattr(module, name, once(function))
    try:
        yield
    finally:
        for module, name, function in computed:
            setattr(module, name, function)


def once(function: Callable[..., Any]) -> Callable[..., Any]:
    """Return the function with a cache."""
    known: dict[tuple[Any, ...], Any] = {}

    def remembered(*inputs: Any) -> Any:
        try:
            return known[inputs]
        except KeyError:
            answer = known[inputs] = function(*inputs)
            return answer

    return remembered
