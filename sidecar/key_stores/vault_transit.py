"""`epochgate-sign-vault`: sign with an Ed25519 key of Vault's Transit engine.

Rules:

* Each request names one version of the key. Vault would otherwise use its newest, so that a
  rotation would change the public key, even between the two calls of one command.
* The token goes only to VAULT_ADDR, in a header. No redirect is followed, no proxy is used, and
  the token is removed from whatever the server says.
"""

import base64
import http.client
import json
import os
import re
import ssl
from contextlib import closing, suppress
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from urllib.parse import quote, urlsplit

import click

from sidecar import terminal
from sidecar.key_stores import program
from sidecar.runtime.host import bounded_read, saved_text
from sidecar.terminal import CliError

_HEADER_VALUE = re.compile(r"[!-~]+")
_SAID_MAX = 300  # characters of the server's message

EXAMPLE = """\b
Example:
  export VAULT_ADDR=https://vault.example.com:8200
  vault write transit/keys/on-call type=ed25519
  epochgate-sign-vault on-call --public
  epochgate halt --reason "model misbehaves" \\
    --key 'exec:epochgate-sign-vault on-call'
"""


@dataclass(frozen=True, slots=True)
class TransitKey:
    """One version of a key; without a version, the first."""

    name: str
    mount: str
    version: int | None

    def public(self) -> bytes:
        """Return the public key of this version."""
        data, version = self._ask("keys", None), self.version or 1
        if data.get("type") != "ed25519" or data.get("derived"):
            kind = "is derived" if data.get("derived") else f"has the type {data.get('type')}"
            raise CliError(
                f"Vault: the key {self.name} {kind}; create another with: vault write "
                f"{self.mount}/keys/NAME type=ed25519",
                terminal.BAD_DATA,
            )
        newest = data.get("latest_version")
        if (entry := _member(data.get("keys"), str(version))) is None:
            raise CliError(
                f"Vault: the key {self.name} has no version {version}, and its newest is {newest}; "
                "give the version that is in the trust document with --key-version",
                terminal.BAD_DATA,
            )
        if self.version is None and newest != version:
            terminal.print_text(
                f"note: Vault: the key {self.name} was rotated to version {newest}, but version 1 "
                "is used; choose one with --key-version",
                err=True,
            )
        return _decode(_member(entry, "public_key"), "", 32, "public key")

    def sign(self, message: bytes) -> bytes:
        """Return the signature of this version over the message."""
        version = self.version or 1
        body = {"input": base64.b64encode(message).decode(), "key_version": version}
        signature = self._ask("sign", json.dumps(body)).get("signature")
        return _decode(signature, f"vault:v{version}:", 64, f"signature of version {version}")

    def _ask(self, action: str, body: str | None) -> dict[str, object]:
        path, token = f"{self.mount}/{action}/{self.name}", _read_token()
        status, raw = _request(path, body, token)
        reply: object = None
        with suppress(ValueError, RecursionError):
            reply = json.loads(raw)
        if status == HTTPStatus.OK and isinstance(data := _member(reply, "data"), dict):
            return data
        errors = _member(reply, "errors")
        said = " ".join(" ".join(map(str, errors)).split()) if isinstance(errors, list) else ""
        said = said.replace(token, "TOKEN")[:_SAID_MAX]
        advice, exit_code = _advise(status, path, "read" if body is None else "update")
        raise CliError(
            f"Vault: {path}: status {status}{f' ({said})' if said else ''}; {advice}", exit_code
        )


def _advise(status: int, path: str, capability: str) -> tuple[str, int]:
    match status:
        case 301 | 302 | 303 | 307 | 308:
            advice = "the token is not sent after a redirect, so set VAULT_ADDR to the active node"
        case 400:
            advice = "check --key-version, the key's type, and http or https in VAULT_ADDR"
            return advice, terminal.BAD_DATA
        case 401 | 403:
            advice = f"run `vault login` for a token with the capability {capability} on {path}"
            return advice, terminal.PERMISSION
        case 500:  # also the answer for a version below min_encryption_version
            advice = "check --key-version, and the server's log"
        case 404:
            return "check the name of the key, --mount and VAULT_NAMESPACE", terminal.BAD_DATA
        case _:
            advice = "check that VAULT_ADDR names an unsealed Vault with: vault status"
    return advice, terminal.UNAVAILABLE


def _member(value: object, name: str) -> object:
    return value.get(name) if isinstance(value, dict) else None


def _decode(text: object, prefix: str, size_bytes: int, what: str) -> bytes:
    if isinstance(text, str) and text.startswith(prefix):
        with suppress(ValueError):
            if len(raw := base64.b64decode(text[len(prefix) :], validate=True)) == size_bytes:
                return raw
    raise CliError(
        f"Vault: its answer holds no {what} in the format of Ed25519; check the key's type",
        terminal.BAD_DATA,
    )


def _read_token() -> str:
    place, token = "VAULT_TOKEN", os.environ.get("VAULT_TOKEN", "").strip()
    if not token:
        place = "~/.vault-token"
        try:
            token = saved_text.decode(bounded_read.SECRET.read(Path(place).expanduser())).strip()
        except (OSError, RuntimeError, ValueError) as error:
            why = error.strerror if isinstance(error, OSError) else "no text"
            raise CliError(
                f"Vault: VAULT_TOKEN is not set, and {place} cannot be read ({why}); run: vault "
                "login",
                terminal.CONFIGURATION,
            ) from None
    if not _HEADER_VALUE.fullmatch(token):  # the error of http.client would quote it
        raise CliError(f"Vault: {place} holds no token; run: vault login", terminal.CONFIGURATION)
    return token


def _request(path: str, body: str | None, token: str) -> tuple[int, bytes]:
    headers = {"X-Vault-Token": token, "X-Vault-Request": "true"}
    if namespace := os.environ.get("VAULT_NAMESPACE", "").strip():
        if not _HEADER_VALUE.fullmatch(namespace):
            message = "Vault: VAULT_NAMESPACE is no namespace; give a path such as team/ai"
            raise CliError(message, terminal.CONFIGURATION)
        headers["X-Vault-Namespace"] = namespace
    connection, prefix = _connection()
    advice = "check VAULT_ADDR, and that Vault runs"
    try:
        with closing(connection):
            method = "GET" if body is None else "POST"
            connection.request(method, f"{prefix}/v1/{quote(path)}", body, headers)
            with connection.getresponse() as reply:
                return reply.status, bounded_read.PUBLIC_KEYS.read_stream(reply, "the answer")
    except ssl.SSLCertVerificationError as error:
        why, advice = error.verify_message, "check VAULT_ADDR, or name the CA in VAULT_CACERT"
    except OSError as error:
        why = error.strerror or str(error)
    except http.client.HTTPException:  # its text quotes the server
        why = "the answer is not HTTP"
    message = f"Vault at {connection.host}:{connection.port}: {why}; {advice}"
    raise CliError(message, terminal.UNAVAILABLE)


def _connection() -> tuple[http.client.HTTPConnection, str]:
    """Return a connection that is not open yet, and the path that VAULT_ADDR ends with."""
    address, timeout_s = os.environ.get("VAULT_ADDR", "").strip(), program.TIMEOUT_S
    with suppress(ValueError, http.client.InvalidURL):
        url = urlsplit(address)
        host, prefix = (url.hostname or "").encode("idna").decode(), quote(url.path.rstrip("/"))
        if host and url.scheme == "http":
            return http.client.HTTPConnection(host, url.port or 80, timeout=timeout_s), prefix
        if host and url.scheme == "https":
            port = url.port or 443
            secure = http.client.HTTPSConnection(host, port, timeout=timeout_s, context=_tls())
            return secure, prefix
    raise CliError(
        f"Vault: VAULT_ADDR is {'no URL of HTTP' if address else 'not set'}; set it to an address "
        "such as https://vault.example.com:8200",
        terminal.CONFIGURATION,
    )


def _tls() -> ssl.SSLContext:
    place = os.environ.get("VAULT_CACERT")
    try:
        text = saved_text.decode(bounded_read.CREDENTIALS.read(Path(place))) if place else None
        if text is None:
            return ssl.create_default_context()
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(cadata=text.encode("ascii", "ignore").decode())
    except (OSError, ValueError) as error:
        why = "holds no certificate"
        if isinstance(error, OSError) and not isinstance(error, ssl.SSLError):
            why = f"cannot be read: {error.strerror}"
        message = f"Vault: VAULT_CACERT: {place}: {why}; give the PEM file of the CA"
        raise CliError(message, terminal.CONFIGURATION) from None
    return context


@click.command("epochgate-sign-vault", epilog=EXAMPLE, context_settings=program.SETTINGS)
@click.argument("key")
@click.option(
    "--mount",
    default="transit",
    show_default=True,
    metavar="PATH",
    help="Path at which the Transit engine is enabled.",
)
@click.option(
    "--key-version",
    type=click.IntRange(min=1),
    metavar="NUMBER",
    help="Version of the key. Each version has its own public key, so the program never "
    "follows a rotation by itself.  [default: 1]",
)
@program.public_option
def main(*, key: str, mount: str, key_version: int | None, public: bool) -> None:
    """Sign standard input with an Ed25519 key of Vault's Transit engine.

    KEY is the name of the key. Epochgate runs this program for --key 'exec:epochgate-sign-vault
    KEY'.

    The program reads VAULT_ADDR, VAULT_TOKEN or else ~/.vault-token, VAULT_CACERT and
    VAULT_NAMESPACE. The token needs the capability read on MOUNT/keys/KEY, and update on
    MOUNT/sign/KEY.
    """
    mount = mount.strip("/")
    if "/" in key or {"", ".", ".."} & {key, *mount.split("/")}:
        raise CliError(
            f"Vault: {mount}/keys/{key} is no path of a key; give only the key's name, and the "
            "path of the engine with --mount",
            terminal.USAGE,
        )
    program.answer(TransitKey(key, mount, key_version), public=public)
