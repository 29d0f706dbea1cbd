"""Send requests that every gate denies to the URL of a service, and see who answers them.

This shows what no reading of a configuration can: that the proxies really ask the gate. The
requests are denied whatever the policy says, and are harmless if they reach the service:

* No gate knows the method PROPFIND.
* No wildcard of a route table matches a path with a semicolon.
"""

import contextlib
import http.client
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from urllib.parse import SplitResult, quote, urlsplit

from sidecar.core.reason import BY_CODE, Reason
from sidecar.deployment.finding import Finding
from sidecar.deployment.http_client import check_url
from sidecar.terminal import USAGE, CliError

TIMEOUT_S = 5.0
UNROUTED = "/;epochgate-check"
_MARK = {"x-epochgate-test": "check"}
# Proxies give these answers themselves, and so can a service.
_REFUSALS = frozenset((*range(300, 402), 403, 407, 429, 502, 503, 504))
_UNREADABLE = frozenset((Reason.REQUEST_MALFORMED.code, Reason.METHOD_NOT_ALLOWED.code))
_OVERWRITE = (
    "Let the proxy overwrite X-Forwarded-Method, X-Forwarded-Uri and X-Forwarded-Host in each "
    "authorization request."
)


@dataclass(frozen=True, slots=True)
class _Probe:
    """A request that the gate must deny.

    Attributes:
        method: Its method.
        suffix: What is added to the path of the URL.
        about: Describes its forged headers, for the report.
        headers: The forged headers.
        wrong_reasons: A denial with one of these reasons was not about this request.
    """

    method: str
    suffix: str = ""
    about: str = ""
    headers: Mapping[str, str] = field(default_factory=dict)
    wrong_reasons: frozenset[str] = _UNREADABLE


_PROBES = (
    _Probe("PROPFIND"),
    _Probe("POST", UNROUTED),
    # A gate that believes these headers denies the request as malformed, and not as unrouted.
    _Probe(
        "POST",
        UNROUTED,
        " with forged X-Forwarded-* headers",
        {"x-forwarded-method": "TRACE", "x-forwarded-uri": "forged", "x-forwarded-host": "for ged"},
    ),
    _Probe(
        "POST",
        UNROUTED,
        " that claims to be a permitted health check",
        {
            "x-forwarded-method": "GET",
            "x-forwarded-uri": "/health",
            "x-forwarded-host": "forged",
            "x-original-method": "GET",
            "x-original-uri": "/health",
            "x-original-url": "/health",
            "x-envoy-original-path": "/health",
            "x-epochgate-decision": "permit",
        },
        wrong_reasons=frozenset(),
    ),
)


def parse_url(url: str) -> SplitResult:
    """Return the parts of the value of --url.

    Raises:
        CliError: The URL cannot be used.
    """
    check_url(url)
    with contextlib.suppress(ValueError):
        parts = urlsplit(url)
        if parts.hostname and parts.port != 0:
            return parts
    raise CliError(f"--url: {url[:80]!r} has no valid host and port", USAGE)


def denials(url: SplitResult) -> Iterator[Finding]:
    """The gate denies and records each request, also if the client forges headers."""
    path = quote(url.path, safe="/%:@!$&'()*+,;=") or "/"
    for probe in _PROBES:
        target = path.rstrip("/") + probe.suffix if probe.suffix else path
        try:
            status, headers = _send(url, probe, target)
        except (OSError, ValueError, http.client.HTTPException) as error:
            why = getattr(error, "strerror", None) or str(error) or type(error).__name__
            yield Finding(
                "failed",
                f"{url.scheme}://{url.netloc} gave no answer to {probe.method} {target}: {why}",
                "Check the URL. For a certificate of a private CA, set SSL_CERT_FILE.",
            )
            return
        yield _judge(probe, f"{probe.method} {url.netloc}{target}{probe.about}", status, headers)


def _send(url: SplitResult, probe: _Probe, target: str) -> tuple[int, dict[str, str]]:
    kind = http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
    with contextlib.closing(kind(url.netloc, timeout=TIMEOUT_S)) as connection:
        connection.request(probe.method, target, headers={**_MARK, **probe.headers})
        with connection.getresponse() as reply:
            return reply.status, {name.lower(): value for name, value in reply.getheaders()}


def _judge(probe: _Probe, request: str, status: int, headers: Mapping[str, str]) -> Finding:
    decision, reason = headers.get("x-epochgate-decision"), headers.get("x-epochgate-reason", "")
    if decision in ("permit", "exempt") or headers.get("x-epochgate-origin") == "upstream":
        advice = f"Enforce the policy if it is only observed. {_OVERWRITE}"
        return Finding("failed", f"the gate let {request} pass", advice)
    if reason not in BY_CODE or status < http.client.BAD_REQUEST:
        return _other_answer(request, status)
    if reason in probe.wrong_reasons:
        text = f"the gate got a wrong description of {request}, and denied it with {reason}"
        return Finding("failed", text, _OVERWRITE)
    if decision_id := headers.get("x-epochgate-decision-id"):
        text = f"the gate denied {request} with {reason}, and recorded it as {decision_id[:64]}"
        return Finding("ok", text)
    return Finding(
        "unknown",
        f"cannot tell whether the gate has recorded {request}, because its denial with {reason} "
        "has no decision ID",
        "Let the proxy pass on x-epochgate-decision-id, and see whether `epochgate audit stats` "
        "lists denials that were only counted.",
    )


def _other_answer(request: str, status: int) -> Finding:
    if status in _REFUSALS:
        return Finding(
            "unknown",
            f"cannot tell who has answered {request}, because status {status} came without the "
            "headers of the gate",
            "Use a URL that needs no login and does not redirect, and let the proxy pass on the "
            "x-epochgate-* headers of a denial.",
        )
    return Finding(
        "failed",
        f"{request} got status {status}, and not the denial of the gate",
        "Check that the URL leads to the service, and that each proxy asks the gate about all "
        "methods and paths.",
    )
