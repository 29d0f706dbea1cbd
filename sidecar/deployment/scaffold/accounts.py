"""Create the passwords and accounts with which sidecars and authorities log in to the peers.

Each service has an account of its own, whose password is derived from one master secret. A
deployment has an account if its folder has the password. The key with which all sidecars hash the
names of callers lies beside the passwords.
"""

import hmac
import re
from collections.abc import Iterable, Mapping
from pathlib import Path

from sidecar.core import canonical
from sidecar.runtime.host import atomic_file, bounded_read, bundled_files, saved_text
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.terminal import CliError

READER, WRITER, VIEWER, OPERATOR = "reader", "writer", "viewer", "operator"
ACCOUNTS = (READER, WRITER, VIEWER, OPERATOR)
FOLDER = "passwords"
DIGEST_KEY_FILE = f"{FOLDER}/digest-key"
MASTER_FILE = f"{FOLDER}/master"
SERVICES_FOLDER = f"{FOLDER}/services"
ACL_FILE, SCRIPT_FILE = "peers/users.acl", "peers/accounts.txt"
NAME_RULE = (
    "use up to 63 lowercase letters, digits, '.', '_' and '-', and begin with a letter or digit"
)
_SUFFIX = ".password"
_PASSWORD_BYTES = 32
# As core.canonical.Name. Such a name has no character with a meaning in a path or an ACL rule.
_NAME = re.compile(r"[a-z0-9][a-z0-9._-]{0,62}")


def password_file(account: str) -> str:
    """Return the path of a password, relative to the folder of the deployment."""
    return f"{FOLDER}/{account}"


def username(domain: str, account: str) -> str:
    """Return the name of an account. It contains the domain, so that domains can share servers."""
    return f"{domain}-{account}"


def service_password_file(service: str) -> str:
    """Return the path of the password of a service, relative to the folder of the deployment."""
    return f"{SERVICES_FOLDER}/{_checked(service)}{_SUFFIX}"


def service_username(domain: str, service: str) -> str:
    """Return the name of the account of a service. The names of other accounts have no slash."""
    return f"{_checked(domain)}/{_checked(service)}"


def service_password(master: str, domain: str, service: str) -> str:
    """Return the password of a service: HMAC-SHA256 of `DOMAIN/SERVICE`, in hex."""
    return hmac.digest(master.encode(), service_username(domain, service).encode(), "sha256").hex()


def is_name(text: str) -> bool:
    """Return whether a text can be the name of a domain or a service."""
    return _NAME.fullmatch(text) is not None


def _checked(name: str) -> str:
    if not is_name(name):
        raise CliError(f"{name!r} cannot be part of the name of an account; {NAME_RULE}")
    return name


def read_password(file: Path) -> str:
    """Return the password in a file, which may have any encoding and line ending."""
    try:
        lines = saved_text.filled_lines(bounded_read.SECRET.read(file))
        password = lines[0].decode() if len(lines) == 1 else ""
    except OSError as error:
        raise CliError(f"{file}: cannot read the password: {error.strerror}") from None
    except ValueError:
        password = ""
    if not password:
        raise CliError(f"{file}: the file must contain one line of text, the password")
    return password


def create_passwords(folder: Path, accounts: Iterable[str] = (WRITER, VIEWER, OPERATOR)) -> None:
    """Write a random password for each of these accounts that has none."""
    for account in accounts:
        _create_secret(folder / password_file(account))


def create_service_passwords(folder: Path, domain: str, services: Iterable[str]) -> None:
    """Write the master secret and the password of each service, unless they exist."""
    files = {service: folder / service_password_file(service) for service in services}
    _create_secret(folder / MASTER_FILE)
    master = read_password(folder / MASTER_FILE)
    for service, file in files.items():
        _create_secret(file, service_password(master, domain, service))


def create_digest_key(folder: Path) -> None:
    """Write a random key for the digests of callers and tenants, unless there is one."""
    _create_secret(folder / DIGEST_KEY_FILE)


def _create_secret(file: Path, secret: str = "") -> None:
    file.parent.mkdir(mode=0o700, exist_ok=True)
    if not file.exists():
        atomic_file.replace(file, f"{secret or fresh_bytes(_PASSWORD_BYTES).hex()}\n".encode())


def services_of(folder: Path) -> list[str]:
    """Return the services whose passwords are in the folder of a deployment."""
    files = (folder / SERVICES_FOLDER).glob(f"*{_SUFFIX}")
    names = (file.name.removesuffix(_SUFFIX) for file in files)
    return sorted(filter(is_name, names))


def template_rules(domain: str, account: str, digests: Iterable[str], service: str = "") -> str:
    """Return the rules of an account in `deploy/redis/users.acl`, without its name.

    Args:
        domain: Domain of the fleet.
        account: One of `ACCOUNTS`. It is ignored for a service.
        digests: SHA-256 of each password of the account.
        service: Name of the service, for the account of a service.
    """
    template = bundled_files.path("deploy/redis/users.acl").read_text()
    lines: dict[str, str] = dict(re.findall(r"^user (\S+) (.*)", template, re.MULTILINE))
    rules = lines["@DOMAIN@/@SERVICE@" if service else account]
    rules = re.sub(r"#@[A-Z]+@", " ".join(f"#{digest}" for digest in digests), rules)
    rules = rules.replace("@DOMAIN@", _checked(domain))
    return rules.replace("@SERVICE@", _checked(service)) if service else rules


def account_rule(domain: str, account: str, password: str, name: str = "") -> str:
    """Return name and rules of one of `ACCOUNTS`; `name` replaces the usual name."""
    rules = template_rules(domain, account, [canonical.digest(password.encode())])
    return f"{name or username(domain, account)} {rules}"


def service_rule(domain: str, service: str, password: str) -> str:
    """Return name and rules of the account of a service."""
    name = service_username(domain, service)
    return f"{name} {template_rules(domain, '', [canonical.digest(password.encode())], service)}"


def acl_rules(folder: Path, domain: str, accounts: Iterable[str] = ACCOUNTS) -> list[str]:
    """Return name and rules of each service, and of each of `accounts` that has a password."""
    files = {account: folder / password_file(account) for account in accounts}
    lines = [
        account_rule(domain, account, read_password(file))
        for account, file in files.items()
        if file.exists()
    ]
    return lines + [
        service_rule(domain, service, read_password(folder / service_password_file(service)))
        for service in services_of(folder)
    ]


def acl_file(rules: Iterable[str]) -> str:
    """Return the file of accounts of a server that has only these accounts."""
    return "".join(f"user {line}\n" for line in ("default reset", *rules))


def script(folder: Path, domain: str) -> str:
    """Return input for `redis-cli` that adds the accounts to a server with other accounts.

    It has no operator, because ACL LOAD could discard accounts that others have added.
    """
    rules = acl_rules(folder, domain, (READER, WRITER, VIEWER))
    return "".join(f"ACL SETUSER {line}\n" for line in rules)


def server_configuration() -> str:
    """Return the configuration of a server that reads `ACL_FILE`."""
    shipped = bundled_files.path("deploy/redis/redis.conf").read_text()
    lines = (
        f"# The file {ACL_FILE}. If it is elsewhere, start the server with --aclfile FILE.\n"
        f"aclfile /etc/epochgate/{ACL_FILE}\n"
    )
    text, count = re.subn(r"^(#.*\n)*aclfile .*\n", lines, shipped, flags=re.MULTILINE)
    assert count == 1, "without accounts, everybody could write to the server"
    return text


def login(domain: str, account: str) -> Mapping[str, str]:
    """Return the keys with which a configuration logs in to a peer as one of `ACCOUNTS`."""
    return {"username": username(domain, account), "passwordFile": password_file(account)}


def service_login(domain: str, service: str) -> Mapping[str, str]:
    """Return the keys with which a configuration logs in to a peer as a service."""
    return {
        "username": service_username(domain, service),
        "passwordFile": service_password_file(service),
    }
