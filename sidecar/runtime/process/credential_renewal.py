"""Checks the files of credentials every minute and logs whether new ones can be used.

Connections read these files when they are opened, but some connections last for weeks. This check
reports an unusable new file within a minute, not only when a connection is lost.
"""

import asyncio
import ssl

from sidecar.runtime.config.credential_files import SecretFile, ServerTlsFiles
from sidecar.runtime.config.problem import ConfigError, Problem
from sidecar.runtime.host import credentials
from sidecar.runtime.host.credentials import Change
from sidecar.runtime.process.start_error import StartError
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.logs import Log

PERIOD_S = 60.0


def watch(log: Log) -> None:
    """Start the periodic check in the running event loop.

    Args:
        log: Gets a line for each change; no line contains a secret.
    """

    def log_change(change: Change) -> None:
        files = [str(path) for path in change.files]
        if change.why is None:
            log.info(logs.CREDENTIALS_READ, files=files)
        else:
            log.warning(logs.CREDENTIALS_KEPT, files=files, why=change.why)

    loop = asyncio.get_running_loop()

    def read_again() -> None:
        credentials.reload_all()
        loop.call_later(PERIOD_S, read_again)

    credentials.set_listener(log_change)
    loop.call_later(PERIOD_S, read_again)


class RenewedToken:
    """The token that clients of a server need. It follows the changes of its file.

    Args:
        file: The file.
        key: The configuration key that names the file, for the error.

    Raises:
        ConfigError: the file is unusable.
    """

    def __init__(self, file: SecretFile, key: str) -> None:
        try:
            self.text = file.load()
        except ValueError as error:
            raise ConfigError([Problem(key, str(error), "")]) from None
        self._credential = credentials.shared(file)
        self._credential.subscribe(self._use)

    def _use(self, text: str) -> None:
        self.text = text


async def renewing_context(files: ServerTlsFiles) -> ssl.SSLContext:
    """Return TLS settings that give each new connection the newest usable certificate."""
    certificate = credentials.shared(files)
    try:
        first = newest = await certificate.current()
    except credentials.CredentialError as error:
        raise StartError(f"spec.tls: {error}") from None

    def use(context: ssl.SSLContext) -> None:
        nonlocal newest
        newest = context

    def on_handshake(connection: ssl.SSLObject, _name: str | None, _first: object) -> None:
        connection.context = newest
        certificate.reload()  # in a thread; a new certificate is for the connections after this one

    certificate.subscribe(use)
    first.sni_callback = on_handshake
    return first
