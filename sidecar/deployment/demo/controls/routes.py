"""The HTTP routes of the controls, and who may call them.

Rules:

* The Host header must be the loopback address of the controls, so that a page of another site
  cannot reach them by changing the address of its own name (DNS rebinding).
* A request with an Origin header must come from the console of this demo.
* Each request needs the token. Only a CORS preflight has none, and it does nothing.
* Only POST causes or repairs a fault.
"""

import hmac
from collections.abc import Awaitable, Callable

from aiohttp import web

from sidecar.deployment.demo.controls.actions import BUTTONS, Actions
from sidecar.deployment.demo.controls.channel import Plan
from sidecar.deployment.demo.controls.observer import Observer
from sidecar.deployment.demo.controls.view import describe
from sidecar.deployment.local_fleet.processes import HOST

_Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]
_PREFLIGHT = {
    "Access-Control-Allow-Methods": "GET, POST",
    "Access-Control-Allow-Headers": "Authorization",
    "Access-Control-Max-Age": "600",
}


def build(plan: Plan, observer: Observer, actions: Actions) -> web.Application:
    """Return the application with `GET /state` and `POST /actions/NAME`."""
    origins = {f"http://{name}:{plan.console_port}" for name in (HOST, "localhost")}

    @web.middleware
    async def guard(request: web.Request, handler: _Handler) -> web.StreamResponse:
        if (answer := _check_access(plan, origins, request)) is not None:
            return answer
        try:
            return await handler(request)
        except web.HTTPException as error:
            headers = {"Allow": error.headers["Allow"]} if "Allow" in error.headers else {}
            return _error(error.status, "Use GET /state or POST /actions/NAME.", headers)

    async def show_state(_: web.Request) -> web.Response:
        await observer.visit()
        return web.json_response(describe(plan, observer, actions))

    async def act(request: web.Request) -> web.Response:
        name = request.match_info["name"]
        if name not in BUTTONS:
            return _error(404, f"There is no such action. Use one of: {', '.join(BUTTONS)}.")
        await actions.press(name)
        return await show_state(request)

    async def set_headers(request: web.Request, response: web.StreamResponse) -> None:
        response.headers.update(
            {
                "Cache-Control": "no-store",
                "X-Content-Type-Options": "nosniff",
                "Server": "epochgate",
            }
        )
        if request.headers.get("Origin") in origins:
            response.headers["Access-Control-Allow-Origin"] = request.headers["Origin"]

    app = web.Application(middlewares=[guard])
    app.router.add_get("/state", show_state)
    app.router.add_post("/actions/{name}", act)
    app.on_response_prepare.append(set_headers)
    return app


def _check_access(plan: Plan, origins: set[str], request: web.Request) -> web.Response | None:
    """Return the response to a request that must not reach a route, or None."""
    if request.headers.get("Host") != f"{HOST}:{plan.port}":
        return _error(421, f"The controls answer only at {HOST}:{plan.port}.")
    if not origins.issuperset(request.headers.getall("Origin", ())):
        return _error(403, "Only the console of this demo may call the controls.")
    if request.method == "OPTIONS":
        return web.Response(status=204, headers=_PREFLIGHT)
    given = request.headers.get("Authorization", "").encode(errors="replace")
    if not hmac.compare_digest(given, f"Bearer {plan.token}".encode()):
        message = "The token is missing or wrong. Open the address that the demo has printed."
        return _error(401, message, {"WWW-Authenticate": "Bearer"})
    return None


def _error(status: int, message: str, headers: dict[str, str] | None = None) -> web.Response:
    return web.json_response({"error": message}, status=status, headers=headers)
