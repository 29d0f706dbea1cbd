"""Decide which commands an account may run, by the rules of the file that is shipped.

The simulation reads `deploy/redis/users.acl` itself. So it notices if a sidecar or an authority
needs a command that its account lacks, and a hostile pod can do exactly what a real one can.

Source: the documentation of the Redis command ACL SETUSER.
"""

import re
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import cache, lru_cache

from tests.support.builders import DOMAIN
from tests.support.paths import ROOT

SHARED, WRITER = "reader", "writer"
# The accounts of version 0.1.0, which a fleet keeps until somebody loads the new file.
FIRST_FILE = """
user reader %R~eg:{@DOMAIN@}:* +get +hget +hvals \
(%RW~eg:{@DOMAIN@}:reports %RW~eg:{@DOMAIN@}:heads +hset)
user writer %RW~eg:{@DOMAIN@}:* +get +hget +hvals +set +hset +publish \
(%RW~eg:{@DOMAIN@}:reports +hdel) (%RW~eg:{@DOMAIN@}:proof:* +hdel +del)
"""
WITHOUT_KEYS = ("SCAN", "PUBLISH")
WITH_MANY_KEYS = ("MGET", "DEL", "UNLINK")
WRITING = ("SET", "PSETEX", "HSET", "HDEL", "DEL", "UNLINK")

_IN_PARENTHESES = re.compile(r"\(([^)]*)\)")


@dataclass(frozen=True, slots=True)
class Selector:
    """Commands, and the patterns of the keys that they may read and write."""

    commands: frozenset[str]
    readable: tuple[str, ...]
    writable: tuple[str, ...]


class Account:
    """An account, made from its line in the file."""

    def __init__(self, rule: str) -> None:
        parts = (_IN_PARENTHESES.sub("", rule), *_IN_PARENTHESES.findall(rule))
        self._selectors = [_selector(part.split()) for part in parts]

    def permits(self, name: str, keys: tuple[str, ...]) -> bool:
        """Return whether one selector permits a command for all of its keys."""
        for selector in self._selectors:
            patterns = selector.writable if name in WRITING else selector.readable
            if name in selector.commands and all(_matches(key, patterns) for key in keys):
                return True
        return False


def service_user(service: str) -> str:
    """Return the name of the account of a service."""
    return f"{DOMAIN}/{service}"


@cache
def first_accounts() -> dict[str, Account]:
    """Return the accounts of version 0.1.0 by name."""
    return _accounts(FIRST_FILE)


@cache
def shipped_accounts(services: tuple[str, ...], *, has_shared: bool) -> dict[str, Account]:
    """Return today's accounts by name, with one for each of the services."""
    text = (ROOT / "deploy/redis/users.acl").read_text()
    accounts = _accounts("\n".join(text.replace("@SERVICE@", name) for name in services))
    return {name: item for name, item in accounts.items() if has_shared or name != SHARED}


def _accounts(text: str) -> dict[str, Account]:
    lines = text.replace("@DOMAIN@", DOMAIN).splitlines()
    return {line.split()[1]: Account(line) for line in lines if line.startswith("user ")}


def _selector(words: list[str]) -> Selector:
    patterns = [word.partition("~") for word in words if "~" in word]
    return Selector(
        frozenset(word[1:].upper() for word in words if word.startswith("+")),
        tuple(pattern for access, _, pattern in patterns if access != "%W"),
        tuple(pattern for access, _, pattern in patterns if access != "%R"),
    )


@lru_cache(maxsize=4096)
def _matches(key: str, patterns: tuple[str, ...]) -> bool:
    return any(fnmatchcase(key, pattern) for pattern in patterns)
