"""The configuration of the web console, and its keys."""

from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network
from pathlib import Path

from sidecar.config.credential_files import SecretFile, ServerTlsFiles
from sidecar.config.sections import PeerAddress
from sidecar.config.traffic import Address

CONSOLE = "ConsoleConfig"
DEFAULT_ADDRESS = Address("127.0.0.1", 17020)


@dataclass(frozen=True, slots=True)
class ConsoleConfig:
    """The settings of `epochgate run console`. `CONSOLE_FIELDS` describes them."""

    trust_file: Path
    peers: tuple[PeerAddress, ...]
    authorities: tuple[str, ...] = ()
    logs: tuple[Path, ...] = ()
    state_dir: Path | None = None
    public: Address = DEFAULT_ADDRESS
    hosts: tuple[str, ...] = ()
    tls: ServerTlsFiles | None = None
    token_file: SecretFile | None = None
    user_header: str | None = None
    proxies: tuple[IPv4Network | IPv6Network, ...] = ()
    hide: tuple[str, ...] = ()
    demo_url: str | None = None
    log_level: str = "info"
