"""Derives the token of a service from the master secret of a log store, and checks tokens.

The token of a service is `SERVICE:DIGEST`, so the store knows the sender before it reads the body.
It is not derived from the shared token, because every pod that has had this one could do the same.
"""

import hmac
from collections.abc import Callable
from dataclasses import dataclass

SHARED = ""  # stands for the service of a sender that has the shared token


def service_token(master: str, service: str) -> str:
    """Return the token of a service. Its digest is HMAC-SHA256 of `log-store:SERVICE`, in hex."""
    digest = hmac.digest(master.strip().encode(), f"log-store:{service}".encode(), "sha256")
    return f"{service}:{digest.hex()}"


@dataclass(frozen=True, slots=True)
class Tokens:
    """The secrets of a store. Each function returns the present value, or "" if there is none.

    Attributes:
        shared: The token with which a sender can act as any service.
        master: The secret from which the tokens of the services are derived.
    """

    shared: Callable[[], str]
    master: Callable[[], str]

    def service_of(self, authorization: str) -> str | None:
        """Return the service whose token this header has, `SHARED`, or None for a wrong token."""
        sent, shared, master = authorization.encode(errors="replace"), self.shared(), self.master()
        service = sent.decode().removeprefix("Bearer ").partition(":")[0]
        if master.strip() and service and _is_bearer(sent, service_token(master, service)):
            return service
        return SHARED if shared and _is_bearer(sent, shared) else None


def _is_bearer(sent: bytes, token: str) -> bool:
    return hmac.compare_digest(sent, f"Bearer {token}".encode())
