"""Find out which kind of service listens on a port, with requests that change nothing."""

import contextlib
import http.client
import json
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from http import HTTPStatus

from sidecar.cli.scaffold.policies import MCP_HEADERS, MCP_INITIALIZE
from sidecar.config.traffic import Address

TIMEOUT_S = 3
MAX_BYTES = 1024 * 1024
_EVENT_LINES_MAX = 20
# Some servers answer all paths alike. A status counts only if it differs from that of this path.
_NO_SUCH_PATH = "/epochgate-probe"
_PATHS = (
    "/v1/models", "/api/tags", "/v2/health/ready", "/v2", "/info", "/health/liveliness",
    "/schema.json", _NO_SUCH_PATH,
)  # fmt: skip
_BY_MODEL_OWNER = {"vllm": "vllm", "sglang": "sglang", "llamacpp": "llama-cpp"}
_SERVER_NAMES = ("triton", "kserve", "mlserver")  # in the answer to /v2; also names of policies


@dataclass(frozen=True, slots=True)
class _Response:
    status: int = 0
    headers: Mapping[str, str] = field(default_factory=dict)
    body: Mapping[str, object] = field(default_factory=dict)


def recognise(service: Address) -> str | None:
    """Return the name of the ready-made policy for a service, or None if none fits."""
    with ThreadPoolExecutor(len(_PATHS)) as pool:
        models, tags, ready, server, info, alive, schema, other = pool.map(
            lambda path: _send(service, "GET", path, {}), _PATHS
        )
    listed = models.body.get("data")
    first = listed[0] if isinstance(listed, list) and listed else None
    owner = str(first.get("owned_by")) if isinstance(first, dict) else ""
    name = str(server.body.get("name"))
    # The first sign counts, because many servers imitate the paths of Ollama and OpenAI.
    signs = (
        (_BY_MODEL_OWNER.get(owner), owner in _BY_MODEL_OWNER),
        ("ollama", isinstance(tags.body.get("models"), list)),
        ("tgi", "router" in info.body and "model_id" in info.body),
        ("litellm", alive.status == HTTPStatus.OK != other.status),
        ("openai", isinstance(listed, list)),
        (
            name if name in _SERVER_NAMES else "kserve-v2",
            ready.status == HTTPStatus.OK != other.status or "extensions" in server.body,
        ),
        ("bentoml", schema.body.get("type") == "service" and "routes" in schema.body),
        ("openai", models.status == HTTPStatus.UNAUTHORIZED != other.status),  # wants an API key
    )
    found = next((policy for policy, is_shown in signs if is_shown), None)
    return found or ("mcp" if _is_mcp(service) else None)


def _is_mcp(service: Address) -> bool:
    response = _send(service, "POST", "/mcp", MCP_HEADERS, MCP_INITIALIZE)
    if session := response.headers.get("mcp-session-id"):
        _send(service, "DELETE", "/mcp", {"mcp-session-id": session})
    wants_login = "resource_metadata=" in response.headers.get("www-authenticate", "")
    is_reply = "jsonrpc" in response.body and "method" not in response.body
    return is_reply or wants_login


def _send(
    service: Address, method: str, path: str, headers: Mapping[str, str], body: str | None = None
) -> _Response:
    connection = http.client.HTTPConnection(service.host, service.port, timeout=TIMEOUT_S)
    try:
        connection.request(method, path, body, headers)
        with connection.getresponse() as reply:
            received = {name.lower(): value for name, value in reply.getheaders()}
            return _Response(reply.status, received, _read_object(reply))
    except (OSError, ValueError, http.client.HTTPException):
        return _Response()
    finally:
        connection.close()


def _read_object(reply: http.client.HTTPResponse) -> Mapping[str, object]:
    """Return the JSON object in a body or in its first event; an empty one if there is none."""
    if reply.headers.get_content_type() == "text/event-stream":
        lines = (reply.readline(MAX_BYTES) for _ in range(_EVENT_LINES_MAX))
        events = (line.removeprefix(b"data:") for line in lines if line.startswith(b"data:"))
        raw = next((event for event in events if event.strip()), b"")
    else:
        raw = reply.read(MAX_BYTES)
    with contextlib.suppress(ValueError, RecursionError):
        if isinstance(value := json.loads(raw), dict):
            return value
    return {}
