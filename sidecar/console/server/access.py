"""Decides who may see the console.

* The Host header must be a name of the console. Otherwise any web site could point its own name at
  the console's address, and read the answers in a visitor's browser (DNS rebinding).
* Other sites, also those on another port of the same host, may link to the console. They may not
  send it requests, or show it in a frame.
* If `auth` is set, a request needs the token, the cookie of a session, or the header of a proxy.
  A browser needs the cookie because it sends no headers with a stream of events. The cookie does
  not contain the token, and ends when the token changes.
"""

import hashlib
import hmac
import re
from collections.abc import Callable
from ipaddress import ip_address

from aiohttp import web

from sidecar.runtime.config.roles.console import ConsoleConfig, is_loopback
from sidecar.runtime.host.clock import Clock

SESSION_S = 12 * 3600

_HOST = re.compile(r"(?:\[([0-9a-f:.]+)\]|([a-z0-9._-]+?)\.?)(?::([0-9]{1,5}))?")


class Access:
    """Checks requests.

    Args:
        config: The settings.
        token: Returns the current token, or None if `auth.tokenFile` is not set.
        now: Reads the clocks.
    """

    def __init__(self, config: ConsoleConfig, token: Callable[[], str | None], now: Clock) -> None:
        self._config, self._token, self._now = config, token, now

    def is_own_host(self, request: web.Request) -> bool:
        """Return whether the Host header names this console."""
        found = _HOST.fullmatch(request.headers.get("Host", "").lower())
        if found is None:
            return False
        host, own = found[1] or found[2], self._config.public.host.lower()
        if is_loopback(host) or host in (own, *self._config.hosts):
            return True
        try:
            ip_address(host)
        except ValueError:
            return False
        return not is_loopback(own)  # no DNS server can change what an IP address means

    def is_signed_in(self, request: web.Request) -> bool:
        """Return whether the sender may see the fleet."""
        config = self._config
        if config.token_file is None and config.user_header is None:
            return True
        scheme, _, bearer = request.headers.get("Authorization", "").partition(" ")
        return (
            (scheme.lower() == "bearer" and self.is_token(bearer.strip()))
            or self._has_session(request)
            or self._is_named_by_proxy(request)
        )

    def is_token(self, text: str) -> bool:
        """Return whether a text is the token. The time that this takes does not depend on it."""
        token = self._token()
        return token is not None and hmac.compare_digest(_digest(text), _digest(token))

    def start_session(self, request: web.Request, response: web.StreamResponse) -> None:
        """Add the cookie of a new session to a response."""
        ends = str(self._now().wall + SESSION_S * 1000)
        response.set_cookie(
            _cookie_name(request),
            f"{ends}.{_seal(self._token() or '', ends)}",
            max_age=SESSION_S,
            httponly=True,
            samesite="Lax",
            secure=request.secure,
        )

    def _has_session(self, request: web.Request) -> bool:
        cookie = request.cookies.get(_cookie_name(request), "")
        found, token = re.fullmatch(r"([0-9]{1,15})\.([0-9a-f]{64})", cookie), self._token()
        if found is None or token is None or int(found[1]) <= self._now().wall:
            return False
        return hmac.compare_digest(found[2], _seal(token, found[1]))

    def _is_named_by_proxy(self, request: web.Request) -> bool:
        header = self._config.user_header
        if header is None or request.remote is None or not request.headers.get(header, "").strip():
            return False
        return any(ip_address(request.remote) in network for network in self._config.proxies)


def is_from_other_site(request: web.Request) -> bool:
    """Return whether a page of another origin has caused a request, except by a link."""
    headers = request.headers
    if (site := headers.get("Sec-Fetch-Site")) is not None:
        is_link = request.method == "GET" and headers.get("Sec-Fetch-Dest") == "document"
        return site not in ("same-origin", "none") and not is_link
    origin = headers.get("Origin")
    return origin is not None and origin.partition("://")[2] != headers.get("Host")


def _cookie_name(request: web.Request) -> str:
    # Browsers share cookies among the ports of a host, and two consoles may run on one.
    found = _HOST.fullmatch(request.headers.get("Host", "").lower())
    port = found[3] if found and found[3] else "default"
    return f"{'__Host-' * request.secure}epochgate-{port}"


def _digest(text: str) -> bytes:
    return hashlib.sha256(text.encode(errors="surrogatepass")).digest()


def _seal(token: str, ends: str) -> str:
    return hmac.new(_digest(token), f"session until {ends}".encode(), "sha256").hexdigest()
