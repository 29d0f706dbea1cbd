"""Check the options that become values of a trust document. Errors name the option and a fix."""

import re

import msgspec

from sidecar import terminal
from sidecar.core.canonical import Name
from sidecar.core.objects.trust import Limits, Quorum
from sidecar.runtime.config import units
from sidecar.terminal import CliError

_LIMIT_RANGES = {
    "ttl_max_ms": "--ttl-max: must be from 100ms to 24h",
    "skew_max_ms": "--skew-max: must be at most 60s",
    "drift_ppm": "--drift: must be at most 100000ppm",
}


def check_domain(name: str) -> None:
    """Check the value of --domain.

    Raises:
        CliError: the name is not valid.
    """
    try:
        msgspec.convert(name, Name)
    except msgspec.ValidationError:
        similar = re.sub(r"[^a-z0-9._-]+", "-", name.lower()).strip("._-")[:63] or "prod"
        raise CliError(
            f"--domain {name!r}: a domain has at most 63 lower-case letters, digits, dots, hyphens "
            f"and underscores, and begins with a letter or digit; try --domain {similar}",
            terminal.USAGE,
        ) from None


def choose_quorum(
    peers: int,
    read: int | None,
    write: int | None,
    before: tuple[int, int] = (2, 2),
    exit_code: int = terminal.USAGE,
) -> Quorum:
    """Return the quorum for --peers, --read-quorum and --write-quorum.

    Args:
        peers: Number of peers.
        read: The read quorum, or None if the option was left out.
        write: The write quorum, likewise.
        before: Values for options that were left out. If they don't fit, a majority is used.
        exit_code: Exit status of the error.

    Raises:
        CliError: the numbers don't fit together.
    """
    majority = peers // 2 + 1
    r, w = read or before[0], write or before[1]
    if not max(r, w) <= peers < r + w:
        r, w = read or majority, write or majority
    if max(r, w) <= peers < r + w:
        return Quorum(n=peers, r=r, w=w)
    problem = "a quorum cannot be larger than the number of peers"
    if max(r, w) <= peers:
        problem = "the quorums must add up to more than the peers, or a read can miss a write"
    raise CliError(
        f"--peers {peers} --read-quorum {r} --write-quorum {w}: {problem}; use --read-quorum "
        f"{majority} --write-quorum {majority}",
        exit_code,
    )


def check_limits(limits: Limits, exit_code: int = terminal.USAGE) -> Limits:
    """Return the limits if each is within its range.

    Raises:
        CliError: one is not.
    """
    try:
        return msgspec.convert(msgspec.to_builtins(limits), Limits)
    except msgspec.ValidationError as error:
        message = next(text for name, text in _LIMIT_RANGES.items() if name in str(error))
        raise CliError(message, exit_code) from None


def parse_drift(text: str) -> int:
    """Return the value of --drift in parts per million.

    Raises:
        CliError: the text is no such value.
    """
    try:
        return units.ppm(text)
    except ValueError as error:
        raise CliError(f"--drift {text}: {error}", terminal.USAGE) from None
