"""Lets msgspec analyse all its types before a second thread uses one of them.

msgspec analyses a Struct at its first use, and stores the result before it is complete. A thread
that decodes the same type at this moment reads a null pointer, and the process crashes.
"""

import contextlib

import msgspec


def prepare(base: type[msgspec.Struct] = msgspec.Struct) -> None:
    """Analyse each Struct that has been imported. This takes a few milliseconds."""
    for kind in base.__subclasses__():
        # Some Structs are never decoded, and have fields that msgspec could not decode.
        with contextlib.suppress(TypeError, NameError):
            msgspec.json.Decoder(kind)
        prepare(kind)
