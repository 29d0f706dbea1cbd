"""What all pages need: whether the sources answer, and the trust documents."""

from collections.abc import Mapping

from aiohttp import web

from sidecar.console.server.answers import json_answer
from sidecar.console.server.context import Context, Part
from sidecar.console.server.events import Topic

PERIOD_S = 0.25


def build(context: Context) -> Part:
    """Return the topic `sources` and the route /api/trust."""

    async def sources() -> Mapping[str, object]:
        return _describe_sources(context)

    async def trust(_: web.Request) -> web.Response:
        hidden = context.hidden
        chain = [
            {"version": one.version, "sha256": one.sha256, "envelope": hidden.trust_bytes(one)}
            for one in context.peers.view.trust_chain
        ]
        is_whole = all(one["envelope"] for one in chain)
        withheld = None if is_whole else hidden.why_withheld("reasons")
        return json_answer({"chain": chain, "withheld": withheld})

    return Part([web.get("/api/trust", trust)], [Topic("sources", sources, PERIOD_S)])


def _describe_sources(context: Context) -> dict[str, object]:
    peers, trust = context.peers, context.peers.view.trust
    return {
        "domain": trust.domain,
        "now_ms": context.now().wall,
        "heard_ms": peers.heard_ms,
        "ttl_ms": peers.ttl_ms,
        "quorum": trust.body.quorum.r,
        "trust_version": trust.version,
        "peers": [
            {"id": one.id, "up": one.is_up, "problem": one.problem, "heard_ms": one.heard_ms}
            for one in peers.statuses
        ],
        "authorities": [
            {"url": one.url, "up": one.is_up, "problem": one.problem, "heard_ms": one.heard_ms}
            for one in context.authorities.statuses
        ],
        "hidden": context.hidden.words,
        "demo_url": context.config.demo_url,
    }
