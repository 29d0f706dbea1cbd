"""What each request passes through: the checks of `access.py`, and errors as JSON."""

from collections.abc import Awaitable, Callable
from traceback import format_exception

from aiohttp import web

from sidecar.console.server import pages
from sidecar.console.server.access import Access, is_from_other_site
from sidecar.console.server.answers import ApiError, json_answer
from sidecar.console.server.connections import Connections
from sidecar.console.server.context import Context
from sidecar.console.server.headers import security_headers
from sidecar.runtime.telemetry import logs

PROBES = ("/healthz", "/livez", "/readyz", "/metrics", "/v1/state")
LOG_PERIOD_MS = 60_000

_Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]
_OTHER_HOST = (
    "The console does not answer to this host name. Use its address, or add the name to "
    "spec.listen.hosts."
)
_ENTER = "Enter the token. The operator of this console has it in the file of auth.tokenFile."
_PROXY = "Open the console through the proxy at which you sign in. Its operator knows the address."


class Guard:
    """Refuses requests, or passes them to their routes.

    Attributes:
        connections: Knows which connections have a request that was let through.
        refused: Number of refused requests by reason.
    """

    def __init__(self, context: Context, access: Access) -> None:
        self._context, self._access = context, access
        self._headers = security_headers(context.config.demo_url)
        self._logged_ms: dict[str, int] = {}
        self.connections = Connections()
        self.refused = dict.fromkeys(("host", "cross_site", "no_token", "wrong_token", "busy"), 0)

    def install(self, app: web.Application) -> None:
        """Put all routes of an application behind the guard."""

        @web.middleware
        async def guard(request: web.Request, handler: _Handler) -> web.StreamResponse:
            try:
                return await self._answer(request, handler)
            except (ConnectionError, web.RequestPayloadError):
                raise  # the client has gone, or its request is malformed
            except Exception as error:  # noqa: BLE001 (each error gets an answer)
                return self._explain(request, error)

        app.middlewares.append(guard)
        app.on_response_prepare.append(self._add_headers)

    async def _answer(self, request: web.Request, handler: _Handler) -> web.StreamResponse:
        if not self._access.is_own_host(request):
            self._count(request, "host")
            raise ApiError(421, _OTHER_HOST)
        if is_from_other_site(request):
            self._count(request, "cross_site")
            raise ApiError(403, "The console does not answer requests of other web sites.")
        is_page = request.path in ("/", pages.REPORT, *pages.PAGES)
        has_token = self._context.config.token_file is not None
        if is_page and has_token and request.method == "POST":
            return await self._sign_in(request)
        # The files are those of the public package, and the probes say nothing about the fleet.
        is_public = request.path in PROBES or request.path.startswith("/static/")
        if is_public or self._access.is_signed_in(request):
            with self.connections.answering(request):
                return await handler(request)
        self._count(request, "wrong_token" if "Authorization" in request.headers else "no_token")
        if is_page:
            return pages.sign_in_page(_ENTER if has_token else _PROXY, has_form=has_token)
        how = "Reload the page to sign in, or send the token in `Authorization: Bearer`."
        raise ApiError(401, f"You are not signed in. {how if has_token else _PROXY}")

    async def _sign_in(self, request: web.Request) -> web.Response:
        if not self._access.is_token(await pages.read_token(request)):
            self._count(request, "wrong_token")
            return pages.sign_in_page(f"This is not the token. {_ENTER}", has_form=True)
        query = request.rel_url.raw_query_string
        address = f".{request.path}{'?' if query else ''}{query}"
        response = web.Response(status=303, headers={"Location": address})
        self._access.start_session(request, response)
        return response

    def _explain(self, request: web.Request, error: Exception) -> web.Response:
        if isinstance(error, ApiError):
            if error.status == web.HTTPTooManyRequests.status_code:
                self._count(request, "busy")
            return json_answer({"error": str(error)}, error.status)
        if isinstance(error, web.HTTPNotFound):
            return json_answer({"error": "The console has nothing at this address."}, error.status)
        if isinstance(error, web.HTTPMethodNotAllowed):
            answer = json_answer({"error": "The console changes nothing. Use GET."}, error.status)
            answer.headers["Allow"] = error.headers["Allow"]
            return answer
        if isinstance(error, web.HTTPException):
            return json_answer({"error": f"{error.reason}."}, error.status)
        # Without the query, which contains what the visitor has searched for.
        traceback = "".join(format_exception(error))
        self._context.log.error(logs.INTERNAL_ERROR, path=request.path[:200], traceback=traceback)
        return json_answer({"error": "The console has failed. Its log says why."}, 500)

    def _count(self, request: web.Request, reason: str) -> None:
        self.refused[reason] += 1
        now_ms = self._context.now().wall
        if reason != "no_token" and abs(now_ms - self._logged_ms.get(reason, 0)) >= LOG_PERIOD_MS:
            self._logged_ms[reason] = now_ms
            self._context.log.warning(
                logs.CONSOLE,
                what="refused",
                reason=reason,
                client=request.remote,
                host=request.headers.get("Host", "")[:100],
            )

    async def _add_headers(self, _: web.Request, response: web.StreamResponse) -> None:
        for name, value in self._headers.items():
            response.headers.setdefault(name, value)
        response.headers["Server"] = "epochgate"  # instead of the versions of aiohttp and Python
        if response.status == web.HTTPUnauthorized.status_code:
            response.headers["WWW-Authenticate"] = 'Bearer realm="epochgate"'
