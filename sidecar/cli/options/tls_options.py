"""The options with which a command reads from a URL that begins with https://."""

import functools
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

import click

from sidecar.cli.options.common_options import EXISTING_FILE
from sidecar.runtime.config.credential_files import TlsFiles
from sidecar.terminal import BAD_DATA, CliError

F = TypeVar("F", bound=Callable[..., object])

_OPTIONS = (
    click.option(
        "--tls-ca",
        type=EXISTING_FILE,
        help="PEM file with the CAs of https:// URLs.  [default: those of the system]",
    ),
    click.option(
        "--tls-cert",
        type=EXISTING_FILE,
        help="PEM file with a client certificate, for a server that asks for one.",
    ),
    click.option(
        "--tls-key",
        type=EXISTING_FILE,
        help="PEM file with the key of that certificate.  [default: --tls-cert]",
    ),
)


def tls_options(command: F) -> F:
    """Add the options to a command, which gets them as `tls`, or None if none is given."""

    @functools.wraps(command)
    def call(
        *arguments: object,
        tls_ca: Path | None,
        tls_cert: Path | None,
        tls_key: Path | None,
        **options: Any,  # noqa: ANN401, click's
    ) -> object:
        if tls_key is not None and tls_cert is None:
            raise click.UsageError("--tls-key needs --tls-cert")
        files = TlsFiles(tls_ca, tls_cert, tls_key) if tls_ca or tls_cert else None
        try:
            if files is not None:
                files.load()
        except ValueError as error:
            message = str(error)
            for name in ("ca", "cert", "key"):
                message = message.replace(f"{name}File", f"--tls-{name}")
            raise CliError(message, BAD_DATA) from None
        return command(*arguments, tls=files, **options)

    for option in reversed(_OPTIONS):
        call = option(call)
    return call  # type: ignore[return-value]
