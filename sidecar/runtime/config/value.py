"""Convert the texts of a configuration to values.

Each function returns the value, or raises ValueError with a description of valid values.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from sidecar.runtime.config import sink_headers, units
from sidecar.runtime.config.as_written import spellings
from sidecar.runtime.config.field import AUTO, WORDS, Field, Unit
from sidecar.runtime.config.sections import (
    SINK_TIMEOUT_MS,
    MeasuredFile,
    PeerAddress,
    Sink,
    WitnessAddress,
)
from sidecar.runtime.config.sink_kinds import EVERY_SINK, SINK_KINDS

_NAME = re.compile(r"[a-z0-9][a-z0-9._-]{0,62}", re.ASCII)  # as core.canonical.Name
_PLAIN_DURATION = re.compile("[1-9][0-9]*(ms|s|m|h)")
_READERS: Mapping[Unit, Callable[[str], object]] = {
    Unit.ADDRESS: units.address,
    Unit.FLAG: units.flag,
    Unit.PORTS: units.port_range,
    Unit.URL: units.peer_url,
    Unit.HTTP: units.witness_url,
    Unit.HOST: units.host_name,
    Unit.NETWORK: units.network,
}
_NUMBERS = {
    Unit.DURATION: units.duration,
    Unit.SIZE: units.size,
    Unit.PPM: units.ppm,
    Unit.COUNT: units.count,
    Unit.WORKERS: units.count,
}


def read(field: Field, text: str, folder: Path) -> object:
    """Return the value of a key.

    Args:
        field: The key, with its type and range.
        text: The value as written.
        folder: The folder at which relative paths start.
    """
    if field.unit in _NUMBERS:
        return _number(field, text)
    if not text.isprintable():
        raise ValueError("must be printable text")
    if field.unit in _READERS:
        return _READERS[field.unit](text)
    if field.unit in WORDS:
        word = spellings.word(text, WORDS[field.unit])
        if word is None:
            raise ValueError(f"must be one of {', '.join(WORDS[field.unit])}")
        return word
    match field.unit:
        case Unit.NAME if not _NAME.fullmatch(text):
            raise ValueError(
                "must have 1 to 63 characters from a-z 0-9 . _ - and start with a letter or digit"
            )
        case Unit.FILE:
            return folder / text
        case Unit.LISTEN:
            return units.listening(text, folder)
        case _:
            return text


def show_entry(field: Field, text: str, read: object) -> str:
    """Return a value in a list entry as `config show` prints it and the digest covers it."""
    # `60s` must not become `1m`, because epochs contain digests that were calculated with `60s`.
    respelt = field.unit in (*_NUMBERS, *WORDS, Unit.FLAG) and not _PLAIN_DURATION.fullmatch(text)
    return field.show(read) if respelt else text


def _number(field: Field, text: str) -> int:
    if field.unit is Unit.WORKERS and spellings.word(text, [AUTO]):
        return 0
    number = _NUMBERS[field.unit](text)
    if not field.low <= number <= field.high:
        raise ValueError(f"must be {field.show(field.low)} to {field.show(field.high)}")
    return number


def peer(values: Mapping[str, Any]) -> PeerAddress:
    """Return a peer, given the values of its keys. No file is opened."""
    url: units.PeerUrl = values["url"]
    username = values.get("username")
    if username and url.username and username != url.username:
        raise ValueError("username differs from the user in url; remove one of them")
    _check_tls(values, "rediss://", tls=url.tls)
    return PeerAddress(
        id=values["id"],
        host=url.host,
        port=url.port,
        db=url.db,
        username=username or url.username,
        tls=url.tls,
        ca_file=values.get("caFile"),
        cert_file=values.get("certFile"),
        key_file=values.get("keyFile"),
        password_file=values.get("passwordFile"),
    )


def check_files(server: PeerAddress | Sink) -> PeerAddress | Sink:
    """Return the server with its password, after checking that all its files can be used.

    Raises:
        ValueError: A file cannot be used. The message names the file and the cause.
    """
    secret = None if server.secret_file is None else server.secret_file.load()
    if server.tls_files is not None:
        server.tls_files.check()
    for header in server.headers if isinstance(server, Sink) else ():
        if header.secret_file is not None:
            header.secret_file.load()
    return replace(server, password=secret) if isinstance(server, PeerAddress) else server


def _check_tls(values: Mapping[str, Any], schemes: str, *, tls: bool) -> None:
    for key in ("caFile", "certFile", "keyFile"):
        if values.get(key) and not tls:
            raise ValueError(f"{key} has no effect without TLS: use {schemes}")
    if values.get("keyFile") and not values.get("certFile"):
        raise ValueError("keyFile has no effect without certFile")


def _witness(values: Mapping[str, Any]) -> WitnessAddress:
    files = (values.get(key) for key in ("caFile", "certFile", "keyFile"))
    witness = WitnessAddress(values["url"], *files)
    _check_tls(values, "https://", tls=witness.tls_files is not None)
    return witness


def sink(values: Mapping[str, Any]) -> Sink:
    """Return a sink, given the values of its keys. No file is opened."""
    kind, url = values["kind"], values.get("url")
    for key in values:
        if key not in (*EVERY_SINK, *SINK_KINDS[kind].keys):
            raise ValueError(f"{key} has no effect for kind {kind}; remove it")
    if values.get("required") and "maxLag" not in values:
        raise ValueError(
            "required: true needs maxLag, the time that a record may wait, such as maxLag: 30s"
        )
    if "maxLag" in values and not values.get("required"):
        raise ValueError("maxLag has no effect without required: true")
    user, tls = _sink_url(kind, url)
    if user and values.get("username", user) != user:
        raise ValueError("username differs from the user in url; remove one of them")
    _check_tls(values, "rediss:// or https://", tls=tls)
    if kind != "redis":
        sink_headers.check_together(values)
    return Sink(
        name=values["name"],
        kind=kind,
        url=url,
        required=values.get("required", False),
        max_lag_ms=values.get("maxLag", 0),
        timeout_ms=values.get("timeout", SINK_TIMEOUT_MS),
        username=values.get("username") or user,
        ca_file=values.get("caFile"),
        cert_file=values.get("certFile"),
        key_file=values.get("keyFile"),
        max_len=values.get("maxLen", 0),
        password_file=values.get("passwordFile"),
        token_file=values.get("tokenFile"),
        headers=values.get("headers", ()),
    )


def _sink_url(kind: str, url: str | None) -> tuple[str | None, bool]:
    """Return the user in the URL, and whether the URL uses TLS."""
    if kind == "stdout":
        return None, False
    if url is None:
        raise ValueError(f"url is required for kind {kind}")
    try:
        if kind == "redis":
            parts = units.peer_url(url)
            return parts.username, parts.tls
        return None, units.http_url(url)
    except ValueError as error:
        raise ValueError(f"url {error}") from None


# What makes an entry of a list from the values of its keys.
MAKERS: Mapping[Unit, Callable[[Mapping[str, Any]], object]] = {
    Unit.PEERS: peer,
    Unit.FILES: lambda values: MeasuredFile(**values),
    Unit.SINKS: sink,
    Unit.HEADERS: sink_headers.header,
    Unit.WITNESSES: _witness,
}
