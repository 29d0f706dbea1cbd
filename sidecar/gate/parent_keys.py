"""Loads the keys of parent decisions at start, and again when their file changes.

A replaced file needs no restart. Other pods may read their file a minute earlier or later. A new
key is therefore first added as the second line, then moved to the first, and only then is the old
one removed.

Only keys for connections and tokens are read again. The key of the digests in records
(`audit.digestKeyFile`) is not, because records with digests under two keys cannot be searched
together. Signing keys are not, because signed documents contain their public halves.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from sidecar.core.reason import ProtocolError
from sidecar.core.request.parent_decision import DecisionTokens
from sidecar.core.rules import audit_policy
from sidecar.runtime.config.sections import SidecarConfig
from sidecar.runtime.host import bounded_read, credentials, saved_text
from sidecar.runtime.process.start_error import StartError, system_message

KEYS_MAX = 2  # the current key, and the previous or next one

_HINT = "see spec.parent.keyFile; `openssl rand -hex 32` makes one"


@dataclass(frozen=True, slots=True)
class ParentKeyFile:
    """The file `spec.parent.keyFile` with one or two keys, one per line."""

    path: Path

    @property
    def files(self) -> tuple[Path, ...]:
        """Return the files that the keys are read from."""
        return (self.path,)

    def load(self) -> tuple[bytes, ...]:
        """Return the keys. New tokens are made with the first one.

        Raises:
            ValueError: the file cannot be read or is invalid.
        """
        try:
            lines = saved_text.filled_lines(bounded_read.SECRET.read(self.path)) or [b""]
            if len(lines) <= KEYS_MAX:
                return tuple(audit_policy.parse_key(line) for line in lines)
            problem = f"holds more than {KEYS_MAX} keys"
        except OSError as error:
            problem = system_message(error)
        except ProtocolError as error:
            problem = error.detail
        raise ValueError(f"keys of parent decisions: {self.path}: {problem}; {_HINT}")


class RenewedTokens(DecisionTokens):
    """Parent decision tokens whose keys follow their file."""

    __slots__ = ("_credential",)

    def __init__(self, keys: Sequence[bytes], ahead_ms: int, file: ParentKeyFile) -> None:
        super().__init__(keys, ahead_ms)
        self._credential = credentials.shared(file)
        self._credential.subscribe(self.replace_keys)

    def replace_keys(self, keys: Sequence[bytes]) -> None:
        """Make tokens with the first of these keys from now on, and accept tokens of each."""
        super().__init__(keys, self._ahead_ms)


def load_parent_keys(path: Path | None) -> tuple[bytes, ...]:
    """Return the keys, or none without a file. New tokens are made with the first one.

    Args:
        path: `spec.parent.keyFile`.

    Raises:
        StartError: the file cannot be read or is invalid.
    """
    if path is None:
        return ()
    try:
        return ParentKeyFile(path).load()
    except ValueError as error:
        raise StartError(str(error)) from None


def make_tokens(keys: Sequence[bytes], config: SidecarConfig) -> DecisionTokens | None:
    """Return the object that makes and verifies tokens, or None without a key.

    Two clocks that are each accurate to `sync.skew` can differ by twice that value.
    """
    if not keys:
        return None
    ahead_ms, path = 2 * config.sync.skew_ms, config.parent_key_file
    if path is None:
        return DecisionTokens(keys, ahead_ms)
    return RenewedTokens(keys, ahead_ms, ParentKeyFile(path))
