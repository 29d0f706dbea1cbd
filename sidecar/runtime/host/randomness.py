"""The only source of random bytes, so that tests and simulations can replace it."""

import os


def fresh_bytes(count: int) -> bytes:
    """Return random bytes for keys, nonces and ids."""
    return os.urandom(count)
