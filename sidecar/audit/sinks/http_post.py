"""Sends a batch as one HTTP request and interprets the response.

| response | meaning |
|---|---|
| 2xx | acknowledged |
| 413 | send fewer records at once |
| 408, 425, 429, 5xx, none | try again later, after `Retry-After` |
| anything else | refused: the configuration has to change; retried nevertheless |

Redirects are not followed, so that records go only to the configured address.
"""

import base64
import email.utils
import gzip
import os
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from http import HTTPStatus

import aiohttp

from sidecar import __version__
from sidecar.audit.sinks.exporter import (
    RefusedError,
    SinkError,
    Thread,
    TooLargeError,
    credential_failure,
)
from sidecar.runtime.config import sections
from sidecar.runtime.host import credentials

ANSWER_BYTES = 64 * 1024  # of a response body; the rest is ignored
CONNECTIONS = 4
GZIP_LEVEL = 1  # a third of the size for a tenth of the time of level 9
TOO_LARGE = 413
_LATER = frozenset({408, 425, 429})


@dataclass(frozen=True, slots=True)
class _Answer:
    status: int
    headers: Mapping[str, str]
    body: bytes


class HttpPost:
    """Sends requests to one receiver.

    Args:
        settings: Settings of the sink.
        content_type: Media type of the body.
        thread: Runs blocking work.
        check_answer: Gets status and body of each response first. It may raise a SinkError that
            says more than the status does.
    """

    def __init__(
        self,
        settings: sections.Sink,
        content_type: str,
        thread: Thread,
        check_answer: Callable[[int, bytes], None] | None = None,
    ) -> None:
        assert settings.url is not None, "the configuration requires a URL for this kind"
        self._url = settings.url
        self._headers = {
            "Content-Type": content_type,
            "Content-Encoding": "gzip",
            "User-Agent": f"epochgate/{__version__}",
        }
        self._header_files: dict[str, credentials.Credential[str]] = {}
        for header in settings.headers:
            if header.secret_file is None:
                self._headers[header.name] = header.value or ""
            else:
                self._header_files[header.name] = credentials.shared(header.secret_file)
        self._username = settings.username
        self._login = credentials.Login(settings)
        self._thread = thread
        self._check_answer = check_answer
        self._session: aiohttp.ClientSession | None = None

    async def send(self, encode: Callable[[], bytes]) -> bytes:
        """Encode and compress a batch in the thread, send it, and wait for the response.

        Returns:
            The response body, up to `ANSWER_BYTES`.

        Raises:
            SinkError: the batch was not acknowledged.
        """
        body = await self._thread(lambda: gzip.compress(encode(), GZIP_LEVEL, mtime=0))
        try:
            # Read for each request, because the token is part of it. A new TLS context needs a new
            # connection.
            access = await self._login.current()
            secrets = {name: await file.current() for name, file in self._header_files.items()}
        except credentials.CredentialError as error:
            raise SinkError(str(error)) from None
        answer = await self._post(body, access, secrets)
        if answer.status == HTTPStatus.UNAUTHORIZED and (trimmed := access.trimmed()):
            answer = await self._post(body, trimmed, secrets)
        if self._check_answer is not None:
            self._check_answer(answer.status, answer.body)
        _check_status(answer.status, answer.headers)
        return answer.body

    def _authorization(self, secret: str) -> str:
        if self._username is None:
            return f"Bearer {secret}"
        return f"Basic {base64.b64encode(f'{self._username}:{secret}'.encode()).decode()}"

    async def _post(
        self, body: bytes, access: credentials.Access, secrets: Mapping[str, str]
    ) -> _Answer:
        if access.secret is not None:
            secrets = {**secrets, "Authorization": self._authorization(access.secret)}
        headers = {**self._headers, **secrets}
        try:
            async with self._open_session().post(
                self._url, data=body, headers=headers, allow_redirects=False, ssl=access.tls or True
            ) as answer:
                response_body = await _read_limited(answer.content)
                if answer.status >= HTTPStatus.BAD_REQUEST:
                    response_body = _hide(response_body, [access.secret or "", *secrets.values()])
                return _Answer(answer.status, answer.headers, response_body)
        except aiohttp.ClientSSLError as error:
            why = (
                credential_failure(error, tls=access.tls is not None)
                or "TLS failed: certificate, name or version"
            )
            raise SinkError(why) from None
        except aiohttp.ClientConnectorError as error:
            # The error text of aiohttp contains the address. A DNS error has no positive number.
            number = error.os_error.errno or 0
            problem = os.strerror(number) if number > 0 else "unknown name"
            raise SinkError(f"cannot be reached: {problem}") from None
        except aiohttp.ClientError as error:
            why = (
                credential_failure(error, tls=access.tls is not None)
                or f"{type(error).__name__} before the response was complete"
            )
            raise SinkError(why) from None

    def _open_session(self) -> aiohttp.ClientSession:
        if self._session is None:
            # The shipper sets the timeout. Proxies from environment variables are not used.
            self._session = aiohttp.ClientSession(
                connector=aiohttp.TCPConnector(limit=CONNECTIONS),
                timeout=aiohttp.ClientTimeout(total=None),
                cookie_jar=aiohttp.DummyCookieJar(),
            )
        return self._session

    async def close(self) -> None:
        """Close the connections."""
        if self._session is not None:
            await self._session.close()


async def _read_limited(content: aiohttp.StreamReader) -> bytes:
    body = b""
    while len(body) < ANSWER_BYTES and (piece := await content.read(ANSWER_BYTES - len(body))):
        body += piece
    return body


def _hide(body: bytes, secrets: Iterable[str]) -> bytes:
    """Return an error of the receiver without the secrets that it repeats, because it is logged."""
    # The last word of a header such as `Basic abc` may be repeated alone.
    texts = {text for secret in secrets for text in (secret.strip(), *secret.split()[-1:]) if text}
    for text in sorted(texts, key=len, reverse=True):
        body = body.replace(text.encode(), b"*" * len(text.encode()))  # protobuf has lengths
    return body


def _check_status(status: int, headers: Mapping[str, str]) -> None:
    answer = f"answered {status}"
    if 200 <= status < 300:  # noqa: PLR2004
        return
    if status == TOO_LARGE:
        raise TooLargeError(answer)
    if status in _LATER or status >= 500:  # noqa: PLR2004
        raise SinkError(answer, _retry_after_s(headers))
    raise RefusedError(answer)


def _retry_after_s(headers: Mapping[str, str]) -> float:
    """Return the header Retry-After in seconds, or 0. A date counts from the receiver's `Date`."""
    text = headers.get("Retry-After", "")
    if text.isascii() and text.isdigit():
        return float(text)
    try:
        retry, now = map(email.utils.parsedate_to_datetime, (text, headers.get("Date", "")))
        return max(0.0, (retry.replace(tzinfo=None) - now.replace(tzinfo=None)).total_seconds())
    except (ValueError, OverflowError):
        return 0.0
