"""Create the passwords and accounts with which sidecars and authorities log in to the peers.

The key with which all sidecars hash the names of callers lies beside the passwords.
"""

import re
from pathlib import Path

from sidecar import atomic_file, saved_text
from sidecar.cli import bundled_files
from sidecar.core import canonical
from sidecar.randomness import fresh_bytes

READER, WRITER = "reader", "writer"
FOLDER = "passwords"
DIGEST_KEY_FILE = f"{FOLDER}/digest-key"
_PASSWORD_BYTES = 32


def password_file(account: str) -> str:
    """Return the path of a password, relative to the folder of the deployment."""
    return f"{FOLDER}/{account}"


def username(domain: str, account: str) -> str:
    """Return the name of an account. It contains the domain, so that domains can share servers."""
    return f"{domain}-{account}"


def create_passwords(folder: Path) -> None:
    """Write a random password for each account that has none."""
    for account in (READER, WRITER):
        _create_secret(folder / password_file(account))


def create_digest_key(folder: Path) -> None:
    """Write a random key for the digests of callers and tenants, unless there is one."""
    _create_secret(folder / DIGEST_KEY_FILE)


def _create_secret(file: Path) -> None:
    file.parent.mkdir(mode=0o700, exist_ok=True)
    if not file.exists():
        atomic_file.replace(file, fresh_bytes(_PASSWORD_BYTES).hex().encode() + b"\n")


def acl_rules(folder: Path, domain: str) -> list[str]:
    """Return the name and the rules of each account, with the digest of its password."""
    template = bundled_files.path("deploy/redis/users.acl").read_text().replace("@DOMAIN@", domain)
    rules = dict(re.findall(r"^user (\S+) (.*)", template, re.MULTILINE))
    lines = []
    for account in (READER, WRITER):
        password = saved_text.decode((folder / password_file(account)).read_bytes()).strip()
        filled = rules[account].replace(f"@{account.upper()}@", canonical.digest(password.encode()))
        lines.append(f"{username(domain, account)} {filled}")
    return lines


def server_configuration(folder: Path, domain: str) -> str:
    """Return the configuration of a server that has only the accounts of this domain."""
    users = "".join(f"user {line}\n" for line in ("default reset", *acl_rules(folder, domain)))
    shipped = bundled_files.path("deploy/redis/redis.conf").read_text()
    text, count = re.subn(r"^(#.*\n)*aclfile .*\n", users, shipped, flags=re.MULTILINE)
    assert count == 1, "without accounts, everybody could write to the server"
    return text
