"""Divide a limited number of places between services, without ever taking a place back."""

from collections import Counter


class ServiceShares:
    """Gives a service another place as long as it holds fewer than are free.

    So a service that invents entries gets at most half of the places that the others have left.

    Args:
        service_max: The places that a single service can get. There are twice as many in all.
    """

    def __init__(self, service_max: int) -> None:
        self._free = 2 * service_max
        self._held: Counter[str] = Counter()

    def take(self, service: str) -> bool:
        """Give a service one place if it may have it, and return whether it got it."""
        if self._held[service] >= self._free:
            return False
        self.add(service, 1)
        return True

    def add(self, service: str, count: int) -> None:
        """Count places whatever the limit says; a negative count frees them."""
        self._held[service] += count
        self._free -= count

    def is_exceeded(self, service: str) -> bool:
        """Return whether `take` would have refused the last place of a service."""
        return self._held[service] > self._free + 1
