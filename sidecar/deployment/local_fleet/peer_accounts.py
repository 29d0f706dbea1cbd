"""Write the passwords and the file of accounts for the peers of a fleet on this machine."""

from pathlib import Path

from sidecar.core import canonical
from sidecar.deployment.scaffold import accounts
from sidecar.runtime.host import atomic_file
from sidecar.runtime.host.randomness import fresh_bytes


class PeerAccounts:
    """The shipped accounts, and an administrator with which the fleet inspects its peers.

    Args:
        folder: Folder of the fleet. It gets the same password files as a folder of `init`.
        domain: Domain of the fleet.

    Attributes:
        file: The file of accounts.
        administrator: Name and password of an account that may run every command.
    """

    def __init__(self, folder: Path, domain: str) -> None:
        self._folder, self._domain = folder, domain
        self.file = folder / "peers/users.acl"
        self.administrator = ("administrator", fresh_bytes(32).hex())
        self.file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        accounts.create_passwords(folder, (accounts.WRITER, accounts.VIEWER, accounts.OPERATOR))
        self._write()

    def add(self, service: str | None) -> str:
        """Add the account of a service, or the shared one for None. Return its name and rules."""
        if service is None:
            accounts.create_passwords(self._folder, [accounts.READER])
            name = accounts.username(self._domain, accounts.READER)
        else:
            accounts.create_service_passwords(self._folder, self._domain, [service])
            name = accounts.service_username(self._domain, service)
        return next(rule for rule in self._write() if rule.startswith(f"{name} "))

    def _write(self) -> list[str]:
        name, password = self.administrator
        rules = accounts.acl_rules(self._folder, self._domain)
        rules.append(f"{name} on #{canonical.digest(password.encode())} ~* &* +@all")
        atomic_file.replace(self.file, accounts.acl_file(rules).encode())
        return rules
